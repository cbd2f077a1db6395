// How long a caller waits for the loader of another, in `getOrSet` and in the response cache. The wait is a series of
// requests, because one long request could not be told from an outage.

import { nowMs } from "../requests/retry.ts";
import type { Lookup } from "./leases.ts";

/** How long a caller waits for a load if it has a stale value that may replace a failure. */
export const STALE_WAIT_MS = 1_000;
/** A caller waits for one load, and for the one that takes over from it. */
export const AWAITED_LOADS_MAX = 2;
/** The longest wait in all: two of the longest fill leases. */
export const WAIT_MS_MAX = 120_000;
/**
 * The range of the wait in each request after the first, which doubles each time. A caller notices an outage only after
 * that wait, so the longest one is short.
 */
const POLL_MS_MIN = 500;
const POLL_MS_MAX = 4_000;

export class LeaseWait {
  /** How long the next request may wait. */
  nextMs: number;
  readonly #limitMs: number | undefined;
  readonly #startMs = nowMs();
  readonly #leases = new Set<number | undefined>();
  #waitedMs = 0;

  /** Without `limitMs`, the wait follows the leases, and is brief for a caller that has a stale value. */
  constructor(firstMs: number, limitMs?: number) {
    this.#limitMs = limitMs;
    this.nextMs = Math.ceil(Math.min(firstMs, limitMs ?? STALE_WAIT_MS, POLL_MS_MAX));
  }

  /** Whether to ask again after this answer. `hasStaleValue`: the caller can use its value if the load is slow. */
  continues({ state, value, untilMs }: Lookup, hasStaleValue: boolean): boolean {
    if (state !== "held" || (value !== undefined && value.stale !== "accepted")) return false;
    this.#leases.add(untilMs);
    // A shard with too many waiting callers answers at once. Counting the whole wait limits the number of requests.
    this.#waitedMs = Math.max(this.#waitedMs + this.nextMs, nowMs() - this.#startMs);
    // Race: repeated purges revoke one lease after another, so that no load is ever stored.
    const isFutile = this.#leases.size > AWAITED_LOADS_MAX;
    const limitMs = this.#limitMs ?? (isFutile ? 0 : hasStaleValue ? STALE_WAIT_MS : WAIT_MS_MAX);
    const leftMs = Math.max(0, Math.min(limitMs, WAIT_MS_MAX) - this.#waitedMs);
    this.nextMs = Math.ceil(Math.min(Math.max(2 * this.nextMs, POLL_MS_MIN), POLL_MS_MAX, leftMs));
    return leftMs > 0;
  }
}
