// Pure. Limits an isolate's calls in flight to an overloaded replica, like TCP's congestion window (RFC 5681). Without
// it, the replica's queue grows until every answer comes too late, and retries keep it that long after the overload.
//
// There is no limit until a call is overdue while the replica has answered no call promptly. So a request that waits for
// a lock does not count. The window then shrinks to WINDOW_MIN. In each round trip, prompt answers double it, and slower
// ones add one. The limit ends with the backlog. Otherwise one slow answer, such as a cold start, would split a much later
// burst into small batches, each of which costs a whole commit.
//
// With hundreds of isolates, WINDOW_MIN calls from each are too many, and none has a backlog. But slow answers alone may
// come from a stall or from the network. So the window shrinks further only if the replica says that it is busy, and the
// call has waited in its queue. The replica then counts as congested, and the window halves in each round trip. With
// thousands of isolates, even one call from each is too much, so a pause then lets the queue drain.

import { InFlight } from "./in-flight.ts";

export const WINDOW_MIN = 16;

/** Four times the shortest timeout, and three times the longest round trip between two regions. */
export const OVERDUE_MS = 1_000;

/** The longest acceptable wait in a busy replica's queue. It is above that for hot keys, so that those yield first. */
export const CONGESTED_QUEUE_MS = 500;
/** How long a replica counts as congested. It spans a pause and the next call. */
export const CONGESTION_MEMORY_MS = 15_000;
/** A longer queue counts as this long. That limits the pause. */
const QUEUE_MS_MAX = 4_500;

export class CallWindow {
  readonly #inFlight = new InFlight(2 * OVERDUE_MS);
  readonly #promptMs: number;
  #size = Number.POSITIVE_INFINITY;
  /** When the window last shrank, or got a prompt answer. Calls from before are no reason to shrink it. */
  #decidedMs = Number.NEGATIVE_INFINITY;
  /** When a reply last showed a long queue. */
  #congestedMs = Number.NEGATIVE_INFINITY;
  #queueMs = 0;

  /** `promptMs`: an answer within this time has met no long queue. */
  constructor(promptMs: number) {
    this.#promptMs = promptMs;
  }

  /** `isSearch`: the call only looks for the leader. A few such calls find it for all, so they get the smallest window. */
  isFull(nowMs: number, isSearch = false): boolean {
    if (this.#size === 1 && Math.abs(nowMs - this.#congestedMs) < this.#queueMs - OVERDUE_MS) return true;
    const searchSize = this.isCongested(nowMs) ? Math.min(WINDOW_MIN, this.#size) : WINDOW_MIN;
    return this.#inFlight.count(nowMs) >= (isSearch ? searchSize : this.#size);
  }

  isCongested(nowMs: number): boolean {
    return Math.abs(nowMs - this.#congestedMs) < CONGESTION_MEMORY_MS;
  }

  /** How long a call probably waits in front of the replica. 0: it is not congested. */
  queueMs(nowMs: number): number {
    return this.isCongested(nowMs) ? this.#queueMs : 0;
  }

  /** Counts a call. Returns the function to call once the caller no longer waits for the reply. */
  begin(nowMs: number): () => void {
    return this.#inFlight.begin(nowMs);
  }

  /** Called when a request begins. `backlog`: the shard's other requests in progress, sent or held back. */
  onRequest(backlog: number, nowMs: number): void {
    if (backlog < WINDOW_MIN && !this.isCongested(nowMs)) this.#size = Number.POSITIVE_INFINITY;
  }

  /** Called before `onEnd` if the replica says that it is busy. `queuedMs`: how long the call has waited in front of it. */
  onQueued(startedMs: number, nowMs: number, queuedMs: number): void {
    if (queuedMs <= CONGESTED_QUEUE_MS) return;
    // Race: the calls that were in flight together have all met the same queue. They count once.
    if (startedMs >= this.#decidedMs || !this.isCongested(nowMs)) {
      this.#size = Math.max(1, Math.floor(Math.min(this.#size, this.#inFlight.count(nowMs)) / 2));
      this.#decidedMs = nowMs;
    }
    this.#congestedMs = nowMs;
    this.#queueMs = Math.min(queuedMs, QUEUE_MS_MAX);
  }

  /** Called when a call that began at `startedMs` gets its reply, or expires. */
  onEnd(startedMs: number, nowMs: number): void {
    const tookMs = nowMs - startedMs;
    this.#queueMs = Math.min(this.#queueMs, tookMs);
    if (tookMs < this.#promptMs) {
      this.#size += 1;
      this.#decidedMs = nowMs;
    } else if (tookMs < OVERDUE_MS) {
      if (startedMs >= this.#congestedMs) this.#size += 1 / this.#size;
    } else if (startedMs >= this.#decidedMs) {
      this.#size = Math.min(this.#size, WINDOW_MIN);
      this.#decidedMs = nowMs;
    }
  }
}
