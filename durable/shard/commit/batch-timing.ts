// Says when the writes in the queue may leave as a batch, and sets the timer for that. CommitPace has the rules for
// clients' writes. Platform-free.

import type { Batch, Mutation } from "../../store/command.ts";
import type { TransactionStep } from "../../store/commands/transaction-steps.ts";
import type { Options, Ports } from "../host/replica-options.ts";
import type { Services } from "../mechanisms/services.ts";
import { CommitPace } from "./commit-pace.ts";
import type { WriteQueue } from "./write-queue.ts";

/** Maximum number of batches in flight at once. CommitPace decides how soon one may follow another. */
const BATCHES_IN_FLIGHT_MAX = 8;

/** How long the end of a transaction waits for a log entry to share. An entry of its own would delay the next write. */
const LAZY_MS = 20;

type BatchTimingDeps = Options<"gathersWrites"> & Ports<"timers"> & Services<"core" | "driver" | "telemetry">;

export class BatchTiming {
  readonly #deps: BatchTimingDeps;
  readonly #queue: WriteQueue;
  readonly #pace = new CommitPace();
  #lazyUntilMs: number | undefined;
  /** The timer that ends the wait of all queued writes. */
  #timer: { readonly atMs: number; readonly cancel: () => void } | undefined;
  /** A recent commit that was slow. A faster one replaces it only after the difference has passed. Only for telemetry. */
  #slowest = { tookMs: 0, endedMs: 0 };
  /** Whether the queue contains a step of a move or transaction for which other requests wait. */
  hasUrgent = false;

  constructor(deps: BatchTimingDeps, queue: WriteQueue) {
    this.#deps = deps;
    this.#queue = queue;
  }

  get commitMs(): number {
    return this.#pace.commitMs;
  }

  /** How much of the slowest recent commit came after `sinceMs`. */
  slowestCommitMs(sinceMs: number): number {
    return Math.max(0, Math.min(this.#slowest.tookMs, this.#slowest.endedMs - sinceMs));
  }

  noteArrival(nowMs: number): void {
    this.#pace.noteArrival(this.#queue.waiting, nowMs);
  }

  noteProposal({ mutations }: Batch, nowMs: number): void {
    this.#pace.noteProposal(mutations.filter((one) => !isLazy(one)).length, nowMs);
    this.#lazyUntilMs = undefined;
    this.#timer?.cancel();
    this.#timer = undefined;
    if (this.#queue.waiting === 0) this.hasUrgent = false;
  }

  noteCommit({ mutations }: Batch, proposedMs: number): void {
    const { core, ports, telemetry } = this.#deps;
    const nowMs = ports.timers.now();
    const roundTripMs = core.leaderStatus(ports.timers.now())?.roundTripMs ?? Number.POSITIVE_INFINITY;
    const writes = mutations.filter((one) => !isLazy(one)).length;
    const tookMs = nowMs - proposedMs;
    this.#pace.noteCommit({ writes, waiting: this.#queue.waiting, tookMs, roundTripMs }, nowMs);
    telemetry.commitMs.note(tookMs);
    if (tookMs >= this.#slowest.tookMs - Math.abs(nowMs - this.#slowest.endedMs))
      this.#slowest = { tookMs, endedMs: nowMs };
    telemetry.batchSize.note(mutations.length);
    const { nextExpectedMs } = this.#pace;
    if (nextExpectedMs !== undefined) core.adjustTiming({ nextProposalMs: nextExpectedMs });
  }

  mayPropose(nowMs: number): boolean {
    const { inFlight, waiting } = this.#queue;
    if (this.hasUrgent) return inFlight < BATCHES_IN_FLIGHT_MAX;
    if (inFlight >= BATCHES_IN_FLIGHT_MAX) return false;
    const waitMs = this.#waitMs(nowMs);
    if (waitMs <= 0) return true;
    if (waiting > 0 && Number.isFinite(waitMs)) this.#turnAfter(waitMs, nowMs);
    return false;
  }

  #waitMs(nowMs: number): number {
    const { inFlight, waiting } = this.#queue;
    const hasClients = waiting === 0 || this.#queue.hasWaiting((one) => !isLazy(one));
    if (inFlight > 0) return hasClients ? this.#pace.overlapInMs(inFlight, nowMs) : Number.POSITIVE_INFINITY;
    if (this.#deps.options.gathersWrites === false) return 0;
    if (hasClients) return this.#pace.lingerMs(waiting, nowMs);
    this.#lazyUntilMs ??= nowMs + LAZY_MS;
    return this.#lazyUntilMs - nowMs;
  }

  /**
   * Schedules a turn after `ms`, unless one is due earlier. A later write completes the batch or leaves with it, so the
   * earliest timer is enough.
   */
  #turnAfter(ms: number, nowMs: number): void {
    const { driver, ports } = this.#deps;
    if (this.#timer !== undefined && this.#timer.atMs <= nowMs + ms) return;
    this.#timer?.cancel();
    const cancel = ports.timers.after(ms, () => {
      this.#timer = undefined;
      driver.backgroundTurn();
    });
    this.#timer = { atMs: nowMs + ms, cancel };
  }
}

/** Whether no client waits for the mutation. */
function isLazy(mutation: Mutation): boolean {
  return (mutation.kind === "finish" && mutation.commit !== undefined) || mutation.kind === "forget";
}

/** Whether keys stay locked until the step is applied. */
export function isUrgent(step: TransactionStep): boolean {
  return step.kind === "decide" ? (step.votes?.participants.length ?? 0) > 0 : !isLazy(step);
}
