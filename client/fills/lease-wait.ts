// How long a caller waits for the loader of another, in `getOrSet` and in the response cache. The wait is a series of
// requests, because one long request could not be told from an outage. They do not reach the leader, since the edge
// shares one call among them (worker/shards/client/fills.ts).

import { nowMs } from "../requests/retry.ts";
import type { Lookup } from "./leases.ts";

/** How long a caller waits for a load if it has a stale value that may replace a failure. */
export const STALE_WAIT_MS = 1_000;
/** A caller waits for one load, and for the one that takes over from it. */
export const AWAITED_LOADS_MAX = 2;
/** The longest wait in all: two of the longest fill leases. */
export const WAIT_MS_MAX = 120_000;
/** The range of the wait in each request after the first, which doubles each time. */
const POLL_MS_MIN = 500;
const POLL_MS_MAX = 30_000;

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
    if (state !== "pending" && (state !== "held" || (value !== undefined && value.stale !== "accepted"))) return false;
    // The edge has ended the request early, because the leader is silent. Only a short request notices an outage in time.
    if (untilMs === 0) this.nextMs = 1;
    else this.#leases.add(untilMs);
    // A shard with too many waiting callers answers at once. Counting the whole wait limits the number of requests.
    this.#waitedMs = Math.max(this.#waitedMs + this.nextMs, nowMs() - this.#startMs);
    // Race: repeated purges revoke one lease after another, so that no load is ever stored.
    const isFutile = this.#leases.size > AWAITED_LOADS_MAX;
    const limitMs = this.#limitMs ?? (isFutile ? 0 : hasStaleValue ? STALE_WAIT_MS : WAIT_MS_MAX);
    const leftMs = Math.max(0, Math.min(limitMs, WAIT_MS_MAX) - this.#waitedMs);
    this.nextMs = Math.ceil(Math.min(Math.max(2 * this.nextMs, POLL_MS_MIN), POLL_MS_MAX, leftMs));
    // `pending` may be outdated, so no wait ends with it. A request that does not wait never gets it.
    return leftMs > 0 || state === "pending";
  }
}
