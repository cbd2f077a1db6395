// Pure. Limits an isolate's calls in flight to an overloaded replica, like TCP's congestion window (RFC 5681). Without
// it, the replica's queue grows until every answer comes too late, and retries keep it that long after the overload.
//
// There is no limit until a call is overdue while the replica has answered no call promptly. So a request that waits for
// a lock does not count. The window then shrinks to WINDOW_MIN. In each round trip, prompt answers double it, and slower
// ones add one. The limit ends with the backlog. Otherwise one slow answer, such as a cold start, would split a much later
// burst into small batches, each of which costs a whole commit.

import { InFlight } from "./in-flight.ts";

export const WINDOW_MIN = 16;

/** Four times the shortest timeout, and three times the longest round trip between two regions. */
export const OVERDUE_MS = 1_000;

export class CallWindow {
  readonly #inFlight = new InFlight(OVERDUE_MS);
  readonly #promptMs: number;
  #size = Number.POSITIVE_INFINITY;
  /** When the window last shrank, or got a prompt answer. Calls from before are no reason to shrink it. */
  #decidedMs = Number.NEGATIVE_INFINITY;

  /** `promptMs`: an answer within this time has met no long queue. */
  constructor(promptMs: number) {
    this.#promptMs = promptMs;
  }

  /** `isSearch`: the call only looks for the leader. A few such calls find it for all, so they get the smallest window. */
  isFull(nowMs: number, isSearch = false): boolean {
    return this.#inFlight.count(nowMs) >= (isSearch ? WINDOW_MIN : this.#size);
  }

  /** Counts a call. Returns the function to call once the caller no longer waits for the reply. */
  begin(nowMs: number): () => void {
    return this.#inFlight.begin(nowMs);
  }

  /** Called when a request begins. `backlog`: the shard's other requests in progress, sent or held back. */
  onRequest(backlog: number): void {
    if (backlog < WINDOW_MIN) this.#size = Number.POSITIVE_INFINITY;
  }

  /** Called when a call that began at `startedMs` gets its reply, or expires. */
  onEnd(startedMs: number, nowMs: number): void {
    const tookMs = nowMs - startedMs;
    if (tookMs < this.#promptMs) {
      this.#size += 1;
      this.#decidedMs = nowMs;
    } else if (tookMs < OVERDUE_MS) this.#size += 1 / this.#size;
    else if (startedMs >= this.#decidedMs) {
      this.#size = WINDOW_MIN;
      this.#decidedMs = nowMs;
    }
  }
}
