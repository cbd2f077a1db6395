// Takes the steps that the leaders of other shards send, and writes them into this shard's log. Platform-free.

import { keysOf, targetsOf } from "../../store/commands/transaction.ts";
import type { PrepareMutation } from "../../store/commands/transaction-steps.ts";
import { CONFLICT, VOTE_NO } from "../../store/commands/two-phase-commit.ts";
import type { Outcome } from "../../store/model/outcomes.ts";
import { bytesReturned } from "../../store/model/sizes.ts";
import { mutationBytes, mutationProblem } from "../../store/mutations.ts";
import type { Refusal, WriteReply } from "../../wire/protocol.ts";
import { type StepRequest, slotOfStep } from "../../wire/transaction-step.ts";
import { type KeyAccess, STRONG } from "../access/key-access.ts";
import type { CommitPipeline } from "../commit/commit-pipeline.ts";
import type { Ports } from "../host/replica-options.ts";
import { failsNow, latchPart } from "../mechanisms/claims.ts";
import type { Services } from "../mechanisms/services.ts";
import type { WritePath } from "../writes/write-path.ts";
import type { PartReader } from "./part-reader.ts";
import type { Resolver } from "./resolver.ts";

interface Preparing {
  readonly reply: Promise<WriteReply>;
  /** Whether the attempt has ended while its `prepare` waited. */
  isCancelled: boolean;
}

export interface ParticipantDeps
  extends Ports<"timers">,
    Services<"core" | "driver" | "store" | "guard" | "leadership" | "admission" | "locks" | "expiry"> {
  readonly access: KeyAccess;
  readonly commits: Pick<CommitPipeline, "leadFor">;
  readonly writes: Pick<WritePath, "logStep">;
}

export class Participant {
  readonly #deps: ParticipantDeps;
  readonly #reader: PartReader;
  readonly #resolver: Resolver;
  /** The running `prepare` steps, by id of their attempt. */
  readonly #preparing = new Map<string, Preparing>();

  constructor(deps: ParticipantDeps, reader: PartReader, resolver: Resolver) {
    this.#reader = reader;
    this.#deps = deps;
    this.#resolver = resolver;
  }

  async take(request: StepRequest): Promise<WriteReply> {
    const { step, urgency } = request;
    const refusal = this.#deps.guard.shardRefusal(request) ?? this.#stepRefusal(step);
    if (refusal !== undefined) return refusal;
    if (step.kind === "read") return withinBytes(await this.#reader.read(step), request.voteBytesMax);
    const deadlineMs = this.#deps.ports.timers.now() + request.deadlineMs;
    // Only `prepare` needs capacity in the queue. The other steps free keys, so a full queue must not refuse them.
    const elsewhere = await (step.kind === "prepare"
      ? this.#deps.commits.leadFor(mutationBytes(step), deadlineMs, urgency)
      : this.#deps.leadership.require(deadlineMs));
    if (elsewhere !== undefined) return elsewhere;
    if (step.kind === "abort") return this.#deps.writes.logStep(step, deadlineMs);
    if (step.kind === "prepare") {
      return withinBytes(await this.#prepareOnce(step, request, deadlineMs), request.voteBytesMax);
    }
    const preparing = this.#preparing.get(step.id);
    if (preparing !== undefined) preparing.isCancelled = true;
    // A `finish` without a commit only frees keys early. If no intent exists or is on its way, it needs no log entry.
    const { core, store } = this.#deps;
    const mayHaveIntent =
      preparing !== undefined ||
      core.status.appliedIndex < core.status.lastIndex ||
      store.shardMetadata.transactions.intents.has(step.id);
    if (step.commit === undefined && !mayHaveIntent) return this.#answer({ kind: "finished", keys: [] });
    return this.#resolver.finish(step, deadlineMs);
  }

  #stepRefusal(step: StepRequest["step"]): Refusal | undefined {
    const problem = mutationProblem(step.kind === "read" ? step.transaction : step);
    if (problem !== undefined) return { status: "invalid", reason: problem };
    if (!("transaction" in step)) return this.#deps.guard.ownerRefusal(slotOfStep(step));
    return targetsOf(step.transaction)
      .map(({ slot, key }) => this.#deps.guard.slotRefusal(slot, key))
      .find((refusal) => refusal !== undefined);
  }

  /**
   * Prepares the step, unless its attempt is being prepared or still has an intent. A duplicate of the step would
   * otherwise wait for the locks of the original. A duplicate that arrives after the intent has ended is prepared again
   * (see `changesOf`).
   */
  async #prepareOnce(
    step: PrepareMutation,
    { mayWait = false, hints }: StepRequest,
    deadlineMs: number,
  ): Promise<WriteReply> {
    const { id } = step.attempt;
    if (this.#deps.store.shardMetadata.transactions.intents.has(id)) return this.#answer(CONFLICT);
    const first = this.#preparing.get(id);
    if (first !== undefined) return first.reply;
    const { admission } = this.#deps;
    const admitted = admission.admit(step.transaction, { isParticipant: true, hasLifetimes: hints?.hasLifetimes });
    if (admitted.status !== "admitted") return admitted;
    const release = admission.namespaceReserve.hold(step);
    const reply = this.#prepare({ ...step, transaction: admitted.mutation }, mayWait, deadlineMs);
    this.#preparing.set(id, { reply, isCancelled: false });
    return reply.finally(() => {
      this.#preparing.delete(id);
      release();
    });
  }

  async #prepare(step: PrepareMutation, mayWait: boolean, deadlineMs: number): Promise<WriteReply> {
    const latch = await latchPart(this.#deps, step.transaction, step.hasElse, mayWait ? deadlineMs : 0);
    if (latch === undefined) return this.#answer(CONFLICT);
    try {
      if (this.#preparing.get(step.attempt.id)?.isCancelled === true) return this.#answer(CONFLICT);
      if (latch.isFutile) return await this.#voteNo(step);
      // This check is only an estimate, because steps that are not applied yet may take the space. The store checks
      // again.
      if (!this.#deps.store.shardMetadata.transactions.hasCapacity(step.transaction.owner, mutationBytes(step))) {
        // Runs a turn, because only turns recover abandoned intents, which may be holding the space.
        this.#deps.driver.backgroundTurn();
        return this.#answer(CONFLICT);
      }
      return await this.#deps.writes.logStep(step, deadlineMs);
    } finally {
      latch.release();
    }
  }

  /**
   * Votes no after a failed comparison. Such a vote promises nothing, so it needs only a strong read, and no log entry.
   */
  async #voteNo(step: PrepareMutation): Promise<WriteReply> {
    const { expiry, locks } = this.#deps;
    const keys = keysOf(step.transaction);
    return this.#deps.access.read({ freshness: STRONG, keys: [] }, ({ level, clockMs }) => {
      // Checks everything again. While the leadership was being confirmed, keys may have been changed or locked, and
      // slots may have moved.
      const isKnown =
        locks.isFree({ keys, mode: "read" }) && !keys.some((key) => expiry.isUndecided(key, { level, clockMs }));
      const fails = isKnown && failsNow(this.#deps.locks, step.transaction, clockMs);
      return this.#stepRefusal(step) ?? this.#answer(fails ? VOTE_NO : CONFLICT);
    });
  }

  #answer(outcome: Outcome): WriteReply {
    const { clockMs } = this.#deps.store;
    return { status: "ok", outcome, from: this.#deps.access.servedBy(), clockMs };
  }
}

/**
 * If a vote's values exceed what the coordinator has reserved, returns only their size. The coordinator then aborts the
 * attempt.
 */
function withinBytes(reply: WriteReply, bytesMax = Number.POSITIVE_INFINITY): WriteReply {
  if (reply.status !== "ok") return reply;
  const bytes = bytesReturned(reply.outcome);
  return bytes > bytesMax ? { ...reply, outcome: { kind: "too_large", bytes } } : reply;
}
