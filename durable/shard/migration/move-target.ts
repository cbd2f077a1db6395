// The target's side of moves: puts the steps that a source sends into its own log, if there is room for the slot.
// Platform-free.
//
// The room is checked once, before the copy begins. If there is none, only the source's log mentions the move, and the
// source cancels it there. Room that was promised to other copies counts as used.

import { accountedBytes } from "../../store/sizes.ts";
import type { ImportMutation, MoveId, MoveMutation, MoveStep } from "../../store/slots/slot-mutation.ts";
import {
  type ArrivalSize,
  MORE_STEPS_MAX,
  type MoveReply,
  type MoveRequest,
  PROTOCOL_VERSION,
  type StepReply,
  type TargetStep,
} from "../../wire/protocol.ts";
import type { ReplicaContext } from "../replica-context.ts";
import type { WritePath } from "../writes/write-path.ts";
import { withBootstrap } from "./move-steps.ts";

/** The steps that go into the target's log. All others go into the source's log. */
const TARGET_STEPS: ReadonlySet<MoveStep["step"]> = new Set(["import", "seal", "own", "drop"]);

function mutationsOf({ mutation, followedBy }: TargetStep): readonly (ImportMutation | MoveMutation)[] {
  return followedBy === undefined ? [mutation] : [mutation, followedBy];
}

function isTargets(mutation: ImportMutation | MoveMutation): boolean {
  return mutation.kind === "import" || (mutation.kind === "move" && TARGET_STEPS.has(mutation.step));
}

/** Whether writers wait for this step, at the source or at the target. */
function isAwaited(mutation: ImportMutation | MoveMutation): boolean {
  return mutation.kind === "move" && (mutation.step === "seal" || mutation.step === "own");
}

export class MoveTarget {
  readonly #context: ReplicaContext;
  readonly #writes: WritePath;
  /**
   * Room that was promised to copies, by slot: the bytes that are still to come. A new leader does not know the
   * promises of the last leader. So the copies that were under way then, a few slots of each source, may exceed the
   * budget.
   */
  readonly #promised = new Map<number, ArrivalSize & Pick<MoveId, "move" | "attempt">>();

  constructor(context: ReplicaContext, writes: WritePath) {
    this.#context = context;
    this.#writes = writes;
  }

  /** Number of unfinished copies that were promised room. */
  get promised(): number {
    this.#forgetArrived();
    return this.#promised.size;
  }

  leadershipChanged(): void {
    this.#promised.clear();
  }

  /** Puts the steps of one call into this shard's own log. */
  async take(request: MoveRequest): Promise<MoveReply> {
    const context = this.#context;
    const { core, options, ports } = context;
    if (request.v !== PROTOCOL_VERSION || request.to !== options.name) {
      return { status: "invalid", reason: `this is ${options.name} of version ${PROTOCOL_VERSION}, not ${request.to}` };
    }
    const { more = [] } = request;
    const steps: readonly TargetStep[] = [request, ...more];
    if (more.length > MORE_STEPS_MAX) {
      return { status: "invalid", reason: `more: expected at most ${MORE_STEPS_MAX} steps, got ${more.length}` };
    }
    if (!steps.every((step) => mutationsOf(step).every(isTargets))) {
      return { status: "invalid", reason: "mutation: expected rows, or a step of a move's target" };
    }
    if (!core.status.isVoter) return context.notLeader();
    const deadlineMs = ports.timers.now() + request.deadlineMs;
    const elsewhere = core.status.role === "leader" ? undefined : await context.awaitLeadership(deadlineMs);
    if (elsewhere !== undefined) return elsewhere;
    // All steps are queued in this turn, so that they share a log entry.
    const replies = steps.map((step) => this.#noCapacity(step) ?? this.#submit(step, deadlineMs));
    if (more.length > 0) return { status: "each", replies: await Promise.all(replies) };
    return replies[0] ?? context.unavailable("the step was not taken");
  }

  async #submit(step: TargetStep, deadlineMs: number): Promise<StepReply> {
    const context = this.#context;
    const { core } = context;
    const mutations = mutationsOf(step);
    const submitted = this.#writes.submit(withBootstrap(context, mutations), deadlineMs, {
      step: mutations.some(isAwaited) ? "urgent" : "bulk",
    });
    const result = (await Promise.all(submitted)).at(-1);
    if (result?.status === "applied") {
      // The outcome of the last mutation stands for all of them. It is a refusal if an earlier mutation was refused. If
      // the same mutations were applied before, it is a success again.
      const { outcome } = result;
      const isOwned = mutations.some((mutation) => mutation.kind === "move" && mutation.step === "own");
      if (isOwned && outcome.kind === "move" && outcome.isDone) context.counters.slots_taken++;
      return { status: "ok", outcome };
    }
    if (result?.status === "unknown") return { status: "unknown", reason: result.reason, term: core.status.term };
    return context.notApplied("the step was not taken");
  }

  /**
   * Refuses a copy for which there is no room. Race: two sources may ask at the same time. Nothing is awaited between
   * the check and the promise, so the second check counts what was promised to the first.
   */
  #noCapacity({ mutation, followedBy, size }: TargetStep): StepReply | undefined {
    const { slot } = mutation;
    this.#forgetArrived();
    if (mutation.kind === "import") {
      this.#noteArrival(mutation);
      return undefined;
    }
    if (mutation.step === "drop") this.#promised.delete(slot);
    if (mutation.step !== "import") return undefined;
    if (size === undefined) return { status: "invalid", reason: "size: required with the step import" };
    this.#promised.delete(slot);
    const reason = this.#context.admission.arrivalProblem(size, [...this.#promised.values()]);
    if (reason !== undefined) return { status: "full", reason };
    this.#promised.set(slot, { ...size, move: mutation.move, attempt: mutation.attempt });
    if (followedBy?.kind === "import") this.#noteArrival(followedBy);
    return undefined;
  }

  /**
   * Forgets promises to copies that are complete or were given up. Race: the log may still show an earlier attempt, or
   * an earlier move that was dropped, while the entry that begins this copy is on its way. The promise then stays.
   */
  #forgetArrived(): void {
    for (const [slot, { move, attempt }] of this.#promised) {
      const known = this.#context.store.shardMetadata.slots.record(slot);
      if (known === undefined || known.move < move) continue;
      const isThis = known.move === move && known.state !== "dropped";
      const isUnderWay = isThis && (known.state === "importing" || known.attempt < attempt);
      if (!isUnderWay) this.#promised.delete(slot);
    }
  }

  #noteArrival({ slot, rows }: ImportMutation): void {
    const promise = this.#promised.get(slot);
    if (promise === undefined) return;
    let { bytes, keptBytes } = promise;
    for (const row of rows) {
      const arrived = accountedBytes(row);
      bytes -= arrived;
      if (this.#context.admission.isKept(row.key)) keptBytes -= arrived;
    }
    this.#promised.set(slot, { ...promise, bytes: Math.max(0, bytes), keptBytes: Math.max(0, keptBytes) });
  }
}
