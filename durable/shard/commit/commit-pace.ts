// Decides when the next batch may leave: how long it waits for more writes, and whether it may leave before the last
// one is committed. Platform-free.
//
// Each batch costs rows and a call. With one batch at a time, a write that has just missed a batch waits for two commits.
// So batches are pipelined while the shard gets less than one write in each commit time (a token bucket), because few
// writes would share a batch anyway. At higher rates, pipelining would double the rows, so batches grow instead. Far
// replicas always get several batches per round trip.

import { FAR_ROUND_TRIP_MS } from "../../raft/config.ts";

/**
 * How long clients may need after a commit to send their next writes. A busy isolate accepts all their requests before
 * it forwards the first.
 */
const RETURN_MS = 32;
/** A longer gap between a commit and the next batch means that the writers were idle. */
const IDLE_MS = 2 * RETURN_MS;

/**
 * How long a batch waits for more writes, counted from the last commit and again from each new write. It waits because
 * every batch costs each replica a flush and a call. It leaves earlier once it has as many writes as the larger of the
 * last two batches. A write that comes more than RETURN_MS after the last commit does not wait at all, nor does a
 * single writer.
 */
const LINGER_MS = 4;
/** Longest time that a batch waits for more writes, however many arrive. */
const LINGER_MAX_MS = 12;

/**
 * After this many commits, a batch waits for all writers. Writers that miss a batch wait while it is committed. They
 * can become a second group that takes turns with the first forever, with two small batches instead of a large one. So
 * this batch waits for both groups: the writes that already wait, and those that return. The number is odd, so that
 * these commits belong to the two groups in turn. If there is only one group, this changes nothing.
 */
const COMMITS_PER_MERGE = 5;

/**
 * How long a small batch waits on a busy machine, as a multiple of the mean excess. The excess is the time that a
 * commit takes beyond the network round trip. It shows that the machine is busy, with batches of this group or of other
 * groups on the same thread and disk. A small batch costs as much as a large one. So a batch of fewer than LARGE_BATCH_WRITES
 * writes leaves no earlier than this after the last commit (at most RETURN_MS). With no queue, that wait is short. A
 * larger batch does not wait: its cost per write is already low.
 */
const PACE_PER_EXCESS = 3;
const LARGE_BATCH_WRITES = 8;
/** Weight of the newest commit in the mean excess and the mean commit time. */
const MEAN_WEIGHT = 1 / 8;
/**
 * Share of the remembered number of writers that remains after each commit. Without it, batches would keep waiting for
 * writers who have left.
 */
const WRITERS_DECAY = 0.9;

/** Size of the token bucket, in writes. */
const BURST_WRITES = 8;
/**
 * Maximum debt of the token bucket, in writes. Without debt, a saturated shard would have a token after each commit.
 */
const DEBT_WRITES_MAX = 4;
/** The bucket gets one token in each commit time, but at most one in this time. Shorter commits are not worth overlapping. */
const TOKEN_MS_MIN = 20;

/**
 * Maximum number of batches in flight to near replicas. If more were needed, the first would be overdue. Further writes
 * stay in the queue, so they are certainly not applied, and can be sent to the next leader.
 */
export const NEAR_IN_FLIGHT_MAX = 3;

/** How many batches leave during one round trip to far replicas. */
const BATCHES_PER_ROUND_TRIP = 4;

export interface Commit {
  readonly writes: number;
  /** Number of writes in the queue at the time of the commit. */
  readonly waiting: number;
  /** Time from the proposal of the batch until its commit. */
  readonly tookMs: number;
  /** Network round trip to a majority, or Infinity if it is unknown. */
  readonly roundTripMs: number;
}

export class CommitPace {
  #roundTripMs = Number.POSITIVE_INFINITY;
  #commits = 0;
  #lastWrites = 0;
  #expectedWrites = 0;
  /** Number of active writers, estimated from recent batches. */
  #writersMax = 0;
  #excessMs = 0;
  #commitMs = TOKEN_MS_MIN;
  #proposedMs = Number.NEGATIVE_INFINITY;
  /** When the token bucket is full again. */
  #refilledMs = Number.NEGATIVE_INFINITY;
  /** Whether the last commit came within RETURN_MS of the one before. */
  #isSteady = false;
  #lastCommitMs = Number.NEGATIVE_INFINITY;
  /** Time until which a batch waits for more writes. */
  #lingerUntilMs = Number.NEGATIVE_INFINITY;
  /** When the current wait for more writes began. */
  #waitingSinceMs = Number.NEGATIVE_INFINITY;

  noteCommit({ writes, waiting, tookMs, roundTripMs }: Commit, nowMs: number): void {
    this.#excessMs += (Math.max(0, tookMs - roundTripMs) - this.#excessMs) * MEAN_WEIGHT;
    // A commit that has waited for a cold start or a failover counts as at most twice the mean.
    const sampleMs = Math.min(tookMs, 2 * this.commitMs);
    this.#commitMs = this.commitMs + (sampleMs - this.commitMs) * MEAN_WEIGHT;
    this.#isSteady = nowMs <= this.#lastCommitMs + RETURN_MS;
    // After an idle period, the earlier writers have left, so no batch should wait for them.
    if (nowMs - tookMs > this.#lastCommitMs + IDLE_MS) {
      this.#lastWrites = 0;
      this.#writersMax = 0;
    }
    const expected = Math.max(writes, this.#lastWrites);
    this.#expectedWrites = this.#commits === 0 ? Math.max(expected, writes + waiting) : expected;
    this.#writersMax = Math.max(this.#expectedWrites, this.#writersMax * WRITERS_DECAY);
    this.#lastWrites = writes;
    this.#lastCommitMs = nowMs;
    this.#waitingSinceMs = nowMs;
    this.#lingerUntilMs = nowMs + LINGER_MS;
    this.#roundTripMs = roundTripMs;
    this.#commits = (this.#commits + 1) % COMMITS_PER_MERGE;
  }

  /** Mean time from a proposal to its commit, at least TOKEN_MS_MIN. */
  get commitMs(): number {
    return Math.max(this.#commitMs, TOKEN_MS_MIN);
  }

  noteProposal(writes: number, nowMs: number): void {
    this.#proposedMs = nowMs;
    const { commitMs } = this;
    const refilledMs = Math.max(this.#refilledMs, nowMs) + writes * commitMs;
    this.#refilledMs = Math.min(refilledMs, nowMs + (BURST_WRITES + DEBT_WRITES_MAX) * commitMs);
  }

  /** Called when a write has arrived. `waiting`: number of writes that are now in the queue. */
  noteArrival(waiting: number, nowMs: number): void {
    if (waiting === 1) this.#waitingSinceMs = nowMs;
    if (nowMs > this.#lastCommitMs + RETURN_MS) return;
    const untilMs = Math.min(nowMs + LINGER_MS, this.#waitingSinceMs + LINGER_MAX_MS);
    this.#lingerUntilMs = Math.max(this.#lingerUntilMs, untilMs);
  }

  /**
   * When the next batch will probably have left. The leader tells the followers of a commit with that batch. Undefined
   * if no batch is expected, and the followers must be told at once. That includes the case of a single writer, which
   * may read from a follower next.
   */
  get nextExpectedMs(): number | undefined {
    return this.#isSteady && this.#writersMax > 1 ? this.#lastCommitMs + RETURN_MS : undefined;
  }

  /** How much longer a batch of `waiting` writes should wait for more, if no batch is in flight. 0: it may leave. */
  lingerMs(waiting: number, nowMs: number): number {
    if (waiting >= this.#writersMax || this.#isLight(nowMs)) return 0;
    const paceMs = waiting >= LARGE_BATCH_WRITES ? 0 : Math.min(PACE_PER_EXCESS * this.#excessMs, RETURN_MS);
    const lingerMs = waiting >= this.#expectedWrites ? 0 : this.#lingerUntilMs - nowMs;
    return Math.max(0, this.#lastCommitMs + paceMs - nowMs, lingerMs);
  }

  /**
   * Returns how much longer the next batch waits while other batches are in flight. The result is 0 if it may leave
   * now, and Infinity if it must wait for a commit.
   */
  overlapInMs(inFlight: number, nowMs: number): number {
    const isFar = Number.isFinite(this.#roundTripMs) && this.#roundTripMs >= FAR_ROUND_TRIP_MS;
    if (!isFar && (inFlight >= NEAR_IN_FLIGHT_MAX || !this.#isLight(nowMs))) return Number.POSITIVE_INFINITY;
    // Near batches leave half a commit time apart. That half is a durable write, during which the output gate would
    // hold the next append anyway.
    const intervalMs = isFar ? this.#roundTripMs / BATCHES_PER_ROUND_TRIP : this.commitMs / 2;
    return Math.max(0, this.#proposedMs + intervalMs - nowMs);
  }

  /** Whether batches are small, and the bucket has a token. */
  #isLight(nowMs: number): boolean {
    return this.#writersMax < LARGE_BATCH_WRITES && this.#refilledMs - nowMs <= (BURST_WRITES - 1) * this.commitMs;
  }
}
