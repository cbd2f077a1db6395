// The target's side of moves: puts the steps that a source sends into its own log, if there is capacity for the slot.
// Platform-free.
//
// Capacity is checked once, before the import starts. If there is none, only the source's log mentions the move, and
// the source cancels it there. Space that is reserved for other imports counts as used.

import type { ImportMutation, MoveId, MoveMutation, MoveStep } from "../../store/commands/slot-mutation.ts";
import {
  type ArrivalSize,
  MORE_STEPS_MAX,
  type MoveReply,
  type MoveRequest,
  type StepReply,
  type TargetStep,
} from "../../wire/move-protocol.ts";
import type { CommitPipeline } from "../commit/commit-pipeline.ts";
import type { Options, Ports } from "../host/replica-options.ts";
import type { Services } from "../mechanisms/services.ts";
import { ArrivalCounter } from "./arrival-counter.ts";
import { shareOfCall } from "./call-size.ts";
import { ImportGate } from "./import-gate.ts";
import { isAbandoned } from "./move-plan.ts";

/**
 * Minimum time between two calls with rows while eviction is behind. Imports slow down but do not stop, because rows
 * become evictable only once their whole slot has arrived.
 */
const EVICTION_WAIT_MS = 1_000;

/** The steps that a source sends to the target. */
const TARGET_STEPS: ReadonlySet<MoveStep["step"]> = new Set(["import", "seal", "own"]);

function mutationsOf({ mutation, followedBy }: TargetStep): readonly (ImportMutation | MoveMutation)[] {
  return followedBy === undefined ? [mutation] : [mutation, followedBy];
}

function isTargetStep(mutation: ImportMutation | MoveMutation): boolean {
  return mutation.kind === "import" || (mutation.kind === "move" && TARGET_STEPS.has(mutation.step));
}

/** Whether writers wait for this step, at the source or at the target. */
function isAwaited(mutation: ImportMutation | MoveMutation): boolean {
  return mutation.kind === "move" && (mutation.step === "seal" || mutation.step === "own");
}

interface MoveTargetDeps
  extends Options<"name" | "shard">,
    Ports<"ownership" | "timers">,
    Services<"core" | "store" | "guard" | "leadership" | "telemetry" | "admission"> {
  readonly commits: Pick<CommitPipeline, "submit">;
}

export class MoveTarget {
  readonly #deps: MoveTargetDeps;
  /**
   * Space reserved for imports, by slot: the bytes that are still to arrive. A new leader does not know its
   * predecessor's reservations. So the imports that were running then, one group of slots for each source, may exceed the
   * budget or a quota.
   */
  readonly #reservations = new Map<number, ArrivalSize & Pick<MoveId, "move" | "attempt">>();
  readonly #gate: ImportGate;
  /** The end of the log when a step last timed out in this leadership. */
  #overdueIndex = 0;
  #lastImportMs = Number.NEGATIVE_INFINITY;

  constructor(deps: MoveTargetDeps) {
    this.#deps = deps;
    this.#gate = new ImportGate(deps.ports.timers);
  }

  /** Number of unfinished imports with a reservation. */
  get promised(): number {
    this.#forgetArrived();
    return this.#reservations.size;
  }

  leadershipChanged(): void {
    this.#reservations.clear();
    this.#overdueIndex = 0;
  }

  /** Puts the steps of one call into this shard's own log. */
  async take(request: MoveRequest): Promise<MoveReply> {
    const { core, leadership, options, ports } = this.#deps;
    if (request.to !== options.name) {
      return { status: "invalid", reason: `this is ${options.name}, not ${request.to}` };
    }
    const { more = [] } = request;
    const steps: readonly TargetStep[] = [request, ...more];
    if (more.length > MORE_STEPS_MAX) {
      return { status: "invalid", reason: `more: expected at most ${MORE_STEPS_MAX} steps, got ${more.length}` };
    }
    if (!steps.every((step) => mutationsOf(step).every(isTargetStep))) {
      return { status: "invalid", reason: "mutation: expected rows, or a step of a move's target" };
    }
    if (!core.status.isVoter) return leadership.notLeader();
    const deadlineMs = ports.timers.now() + request.deadlineMs;
    const elsewhere = core.status.role === "leader" ? undefined : await leadership.require(deadlineMs);
    if (elsewhere !== undefined) return elsewhere;
    if (request.isUrgent === true) return this.#submitAll(steps, deadlineMs);
    const share = steps.reduce((sum, step) => sum + shareOfCall(step), 0);
    // Waits at the gate for at most half of the remaining time, and leaves the other half for the commit.
    const waitMs = Math.max(0, deadlineMs - ports.timers.now()) / 2;
    const reply = await this.#gate.run(share, waitMs, async () => {
      const { role, appliedIndex, lastIndex } = core.status;
      // The leadership may have ended while the call waited.
      if (role !== "leader") return leadership.notLeader();
      // Answers `busy` until the entries of a timed-out call are applied. That call has left the gate, but its rows are
      // still on their way to the followers.
      if (appliedIndex < Math.min(this.#overdueIndex, lastIndex)) return undefined;
      const nowMs = ports.timers.now();
      if (this.#deps.admission.occupancy.isEvictionBehind && Math.abs(nowMs - this.#lastImportMs) < EVICTION_WAIT_MS)
        return undefined;
      this.#lastImportMs = nowMs;
      return this.#submitAll(steps, deadlineMs);
    });
    return reply ?? { status: "busy" };
  }

  async #submitAll(steps: readonly TargetStep[], deadlineMs: number): Promise<MoveReply> {
    // All steps are queued in this turn, so that they share a log entry.
    const replies = steps.map((step) => this.#noCapacity(step) ?? this.#submit(step, deadlineMs));
    if (steps.length > 1) return { status: "each", replies: await Promise.all(replies) };
    return replies[0] ?? this.#deps.leadership.unavailable("the step was not taken");
  }

  async #submit(step: TargetStep, deadlineMs: number): Promise<StepReply> {
    const { commits, core, guard, leadership, telemetry } = this.#deps;
    const mutations = mutationsOf(step);
    const submitted = commits.submit(guard.withBootstrap(mutations), deadlineMs, {
      step: mutations.some(isAwaited) ? "urgent" : "bulk",
    });
    const result = (await Promise.all(submitted)).at(-1);
    if (result?.status === "applied") {
      // The outcome of the last mutation stands for all of them. It is a refusal if an earlier mutation was refused. If
      // the same mutations were applied before, it is a success again.
      const { outcome } = result;
      for (const mutation of mutations) if (mutation.kind === "import") this.#noteArrival(mutation);
      const isOwned = mutations.some((mutation) => mutation.kind === "move" && mutation.step === "own");
      if (isOwned && outcome.kind === "move" && outcome.isDone) telemetry.count("slots_taken");
      return { status: "ok", outcome };
    }
    if (result?.status !== "unknown") return leadership.notApplied("the step was not taken");
    this.#overdueIndex = core.status.lastIndex;
    return { status: "unknown", reason: result.reason, term: core.status.term };
  }

  /**
   * Reserves space for an import, or refuses it if it does not fit. Nothing is awaited between the check and the
   * reservation. So if two sources ask at the same time, the second check counts the first reservation.
   */
  #noCapacity({ mutation, size }: TargetStep): StepReply | undefined {
    const { slot } = mutation;
    this.#forgetArrived();
    if (mutation.kind === "import" || mutation.step !== "import") return undefined;
    if (size === undefined) return { status: "invalid", reason: "size: required with the step import" };
    this.#reservations.delete(slot);
    const { admission, options, ports } = this.#deps;
    const placement = ports.ownership.view.topology.shards.find(({ shard }) => shard === options.shard);
    const isNewShard = placement?.createdIn === mutation.move;
    const reason = admission.arrivals.problem(size, [...this.#reservations.values()], isNewShard);
    if (reason !== undefined) {
      // Asks for garbage collection. If dead rows hold the space, the next resize then finds it free.
      admission.requestCapacity();
      return { status: "full", reason };
    }
    this.#reservations.set(slot, { ...size, move: mutation.move, attempt: mutation.attempt });
    return undefined;
  }

  /**
   * Releases the reservations of finished or abandoned imports. A reservation stays if the log shows only an earlier
   * attempt or an earlier, dropped move, because the entry that starts its import may still be in flight.
   */
  #forgetArrived(): void {
    const { options, ports } = this.#deps;
    for (const [slot, { move, attempt }] of this.#reservations) {
      if (isAbandoned(ports.ownership.view, { slot, to: options.shard, epoch: move })) this.#reservations.delete(slot);
      const known = this.#deps.store.shardMetadata.slots.record(slot);
      if (known === undefined || known.move < move) continue;
      const isThis = known.move === move && known.state !== "dropped";
      const isUnderWay = isThis && (known.state === "importing" || known.attempt < attempt);
      if (!isUnderWay) this.#reservations.delete(slot);
    }
  }

  /**
   * Subtracts applied rows from their reservation. They stay reserved until then, because only applied rows count as
   * used.
   */
  #noteArrival({ slot, move, attempt, rows }: ImportMutation): void {
    const reservation = this.#reservations.get(slot);
    if (reservation?.move !== move || reservation.attempt !== attempt) return;
    const arrived = new ArrivalCounter(this.#deps.admission);
    for (const row of rows) arrived.add(row);
    this.#reservations.set(slot, { ...arrived.restOf(reservation), move, attempt });
  }
}
