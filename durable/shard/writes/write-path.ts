// A single write: its checks, its admission, and its reply. The commit pipeline takes it through the log. Platform-free.

import { tryRead } from "../../persistence/port/damage.ts";
import { NUMBER_CHARS_MAX } from "../../store/commands/increment.ts";
import { isKeyMutation } from "../../store/commands/table.ts";
import type { TransactionStep } from "../../store/commands/transaction-steps.ts";
import { mutationBytes, mutationProblem } from "../../store/mutations.ts";
import type { WriteReply, WriteRequest } from "../../wire/protocol.ts";
import type { KeyAccess } from "../access/key-access.ts";
import { isUrgent } from "../commit/batch-timing.ts";
import type { CommitPipeline } from "../commit/commit-pipeline.ts";
import type { Ports } from "../host/replica-options.ts";
import type { Services } from "../mechanisms/services.ts";
import { shown } from "../reads/shown.ts";
import type { EvictionWait } from "./eviction-wait.ts";
import type { LimitPath } from "./limit-path.ts";

/**
 * How long a write waits for this shard to take ownership of its slot. A write may arrive before the `own` step, which
 * usually takes a call and a log entry. An edge would take a longer silence (250 ms) for a dead replica. The end of the
 * wait is noticed in the next turn.
 */
export const OWNER_WAIT_MS = 150;

interface WritePathDeps extends Ports<"timers">, Services<"store" | "damage" | "admission" | "fills" | "hotKeys"> {
  readonly access: KeyAccess;
  readonly commits: Pick<CommitPipeline, "leadFor" | "submitOne" | "watch">;
  readonly evictionWait: EvictionWait;
  readonly limits: Pick<LimitPath, "take">;
}

export class WritePath {
  readonly #deps: WritePathDeps;

  constructor(deps: WritePathDeps) {
    this.#deps = deps;
  }

  /** `hasWaited`: the write has waited for eviction, which it does only once. */
  async write(request: WriteRequest, hasWaited = false): Promise<WriteReply> {
    const { access, admission, commits, damage, evictionWait, fills, hotKeys, limits, ports, store } = this.#deps;
    const { mutation } = request;
    const refusal = access.refusal(request, [{ slot: request.slot, key: mutation.key }]);
    // The shard that gives a slot away sends its writers here as soon as the move is decided. This shard may learn of
    // the decision a moment later. So the write waits for that.
    const isAwaited = refusal?.status === "unavailable" && store.shardMetadata.slots.isSealed(mutation.slot);
    if (refusal !== undefined && !isAwaited) return refusal;
    const problem = !isKeyMutation(mutation) ? "kind: expected a client's command" : mutationProblem(mutation);
    if (problem !== undefined) return { status: "invalid", reason: problem };
    const unreadable = damage.writeRefusal([mutation]);
    if (unreadable !== undefined) return unreadable;
    const waitMs = isAwaited ? Math.min(request.deadlineMs, OWNER_WAIT_MS) : request.deadlineMs;
    const deadlineMs = ports.timers.now() + waitMs;
    const bytes = mutationBytes(mutation);
    const lead = commits.leadFor(bytes, deadlineMs, request.urgency);
    const elsewhere = lead instanceof Promise ? await lead : lead;
    if (elsewhere !== undefined) return this.firstAnswer(request) ?? elsewhere;
    const clockMs = access.clockAt(ports.timers.now());
    const filled = fills.admit(mutation, clockMs);
    // One of the callers that wait for the value may get the fill lease now.
    if (mutation.kind === "release_fill") commits.watch.wake(mutation.key);
    if ("outcome" in filled) return access.writeReply({ status: "known", clockMs, ...filled });
    hotKeys.noteWrite(mutation.key, ports.timers.now());
    const { isImport, hints } = request;
    const admitted = admission.admit(filled.mutation, { isImport, hasLifetimes: hints?.hasLifetimes, mayWait: true });
    const mayWait = admitted.status === "overloaded" && !hasWaited;
    if (mayWait && (await evictionWait.wait([mutation], bytes, deadlineMs))) {
      // All checks run again, because the leader, the slot's owner and the fill lease may have changed meanwhile.
      return this.write({ ...request, deadlineMs: Math.max(0, deadlineMs - ports.timers.now()) }, true);
    }
    if (admitted.status !== "admitted") return admitted;
    const { mutation: accepted } = admitted;
    const result = await (accepted.kind === "limit"
      ? limits.take(accepted, deadlineMs)
      : commits.submitOne(accepted, deadlineMs));
    if (result.status === "overloaded") return result;
    const reply = access.writeReply(result);
    if (reply.status !== "ok") return this.firstAnswer(request) ?? reply;
    return result.status === "applied" ? this.#withRow(request, reply) : reply;
  }

  /**
   * Adds the key's current row to the reply, if the edge has asked for it. The edge cannot derive the row, because the
   * write may be a repetition, or may have been overwritten within its own log entry.
   */
  #withRow(request: WriteRequest, reply: Extract<WriteReply, { status: "ok" }>): WriteReply {
    const { access, store } = this.#deps;
    const { slot, key } = request.mutation;
    const hasChanged = reply.outcome.kind === "stored" || store.isUnwritten(key);
    if (request.wantsRow !== true || !hasChanged || store.shardMetadata.transactions.locks.has(key)) return reply;
    if (access.refusal(request, [{ slot, key }]) !== undefined) return reply;
    const row = tryRead(() => {
      const stored = store.read(slot, key, reply.clockMs);
      const entry = stored && shown(stored, stored.value.length > NUMBER_CHARS_MAX, undefined, reply.clockMs);
      return { entry, from: access.servedBy() };
    });
    return "from" in row ? { ...reply, row } : reply;
  }

  /** Writes a step of a transaction into the log. */
  async logStep(step: TransactionStep, deadlineMs: number): Promise<WriteReply> {
    const result = this.#deps.commits.submitOne(step, deadlineMs, { step: isUrgent(step) ? "urgent" : "bulk" });
    return this.#deps.access.writeReply(await result);
  }

  /**
   * Returns the remembered outcome of a write that was done before and cannot be repeated now, or undefined if there is
   * none. A refusal would wrongly say that nothing was changed. Applied entries are committed, so the outcome is true
   * whichever replica leads.
   */
  firstAnswer(request: WriteRequest): Extract<WriteReply, { status: "ok" }> | undefined {
    const { access, store } = this.#deps;
    const { slot, mutation } = request;
    // Only the slot's owner remembers outcomes.
    if (mutation.idempotency === undefined || access.refusal(request, [{ slot, key: mutation.key }]) !== undefined)
      return;
    const outcome = store.answerBefore(mutation);
    if (outcome === undefined) return undefined;
    const from = access.servedBy();
    return { status: "ok", outcome, from, clockMs: store.clockMs };
  }
}
