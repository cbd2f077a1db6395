// Lets a leader collect garbage before it says that a quota or the budget is full. The counters include dead rows, and a
// leader that has just woken has not searched for them. It waits at most once in a leadership. Platform-free.

import { PART_BYTES_MAX } from "../../../common/keys/limits.ts";
import type { Store } from "../../store/store.ts";
import type { Ports } from "../host/replica-options.ts";

/**
 * How long writes wait for the collection at most. A client pauses at least this long after the retryable refusal, so
 * its first retry gets the final answer. The rate limiter's overflow, Better Auth's revocation and the alert for
 * refused writes need that answer.
 */
export const COLLECTION_WAIT_MS = 1_000;

type CollectionWaitDeps = Ports<"timers"> & { readonly store: Store };

export class CollectionWait {
  readonly #deps: CollectionWaitDeps;
  #isCollected = false;
  /** When the wait of this leadership began. Undefined: no write has needed one. */
  sinceMs: number | undefined;

  constructor(deps: CollectionWaitDeps) {
    this.#deps = deps;
  }

  leadershipChanged(): void {
    this.#isCollected = false;
    this.sinceMs = undefined;
  }

  get isWaiting(): boolean {
    if (this.#isCollected || this.sinceMs === undefined) return false;
    return Math.abs(this.#deps.ports.timers.now() - this.sinceMs) < COLLECTION_WAIT_MS;
  }

  /** Begins the wait if the shard may hold dead rows. Returns whether writes must wait now. */
  maybeWait(): boolean {
    const { usage, shardMetadata } = this.#deps.store;
    // The parts of abandoned uploads have no counter. The shard may hold some if it has the bytes of one full part,
    // because each upload begins with one.
    const mayHoldDead = usage.expiring + shardMetadata.purges > 0 || usage.bytes >= PART_BYTES_MAX;
    if (mayHoldDead && !this.#isCollected) this.sinceMs ??= this.#deps.ports.timers.now();
    return this.isWaiting;
  }

  /**
   * Called after a pass of garbage collection, which ends the wait. A pass may also end just before the first refusal.
   * Such a pass makes the wait unnecessary only if it has left no dead rows.
   */
  passEnded(hasLeftDead: boolean): void {
    this.#isCollected ||= this.sinceMs !== undefined || !hasLeftDead;
  }
}
