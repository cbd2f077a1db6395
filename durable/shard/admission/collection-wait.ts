// Lets a leader collect garbage before it says that a limit is reached, or asks for a split. The counters include dead
// rows, and only a pass of garbage collection finds them. Platform-free.
//
// Writes wait for such a pass. Its result then stands for a short pause, and for as long as no row can have died.

import { PART_BYTES_MAX } from "../../../common/keys/limits.ts";
import type { Store } from "../../store/store.ts";
import type { Ports } from "../host/replica-options.ts";
import { ByteSums } from "./byte-sums.ts";

/**
 * How long writes wait for the collection at most. A client pauses at least this long after the retryable refusal, so
 * its first retry gets the final answer. The rate limiter's overflow, Better Auth's revocation and the alert for
 * refused writes need that answer.
 */
export const COLLECTION_WAIT_MS = 1_000;

/** The pause between two waits, in which the writes that have waited in their requests get their answers. */
const PAUSE_MS = 100;
/** The pause after a wait that has sent clients away. Their retries must get the final answer, and not another wait. */
const RETRY_PAUSE_MS = 3 * COLLECTION_WAIT_MS;

/** What a whole pass of garbage collection has found. */
export interface Collected {
  /** When the next of the rows that it has left can be removed, at the earliest. */
  readonly nextDeadMs: number;
  readonly hasParts: boolean;
}

type CollectionWaitDeps = Ports<"timers"> & { readonly store: Store };

export class CollectionWait {
  readonly #deps: CollectionWaitDeps;
  /** The last pass of this leadership. */
  #last: Collected | undefined;
  /** When the next wait may begin. */
  #pausedUntilMs = Number.NEGATIVE_INFINITY;
  /** Whether anything was written since the last wait began. The revision cannot tell, because a touch leaves it. */
  hasWritten = true;
  /** Whether the last wait has made a client retry. */
  #hasSentAway = false;
  /** When the wait began whose pass has not ended yet. Undefined: there is none. */
  sinceMs: number | undefined;
  /** The kept bytes in parts that no value names any more. The garbage collector counts them during their grace time. */
  readonly orphans = new ByteSums();
  /** The space that a refused write needs of `orphans`, in its namespace or in the whole shard. */
  wantedOrphans: { readonly namespace: string | undefined; readonly bytes: number } | undefined;

  constructor(deps: CollectionWaitDeps) {
    this.#deps = deps;
  }

  leadershipChanged(): void {
    this.#last = undefined;
    this.#pausedUntilMs = Number.NEGATIVE_INFINITY;
    this.sinceMs = undefined;
  }

  /** Called when a refusal for lack of space goes to the client. */
  noteSentAway(): void {
    this.#hasSentAway ||= this.isPending;
  }

  /** Called for each purge, which may be the caller's answer to a refusal. Ends the pause, unless retries need it. */
  notePurge(): void {
    if (!this.#hasSentAway) this.#pausedUntilMs = Number.NEGATIVE_INFINITY;
  }

  /** Whether a wait has asked for a pass that has not ended. The pass goes on even if the writes have given up. */
  get isPending(): boolean {
    return this.sinceMs !== undefined;
  }

  get isWaiting(): boolean {
    return this.sinceMs !== undefined && Math.abs(this.#deps.ports.timers.now() - this.sinceMs) < COLLECTION_WAIT_MS;
  }

  /**
   * Begins a wait if the shard may hold dead rows. Returns whether writes must wait now. `mayHaveNewParts`: parts were
   * written since the last pass began.
   */
  maybeWait(mayHaveNewParts: boolean): boolean {
    const nowMs = this.#deps.ports.timers.now();
    if (!this.isPending && nowMs >= this.#pausedUntilMs && this.#mayHoldDead(nowMs, mayHaveNewParts)) {
      this.sinceMs = nowMs;
      this.#hasSentAway = false;
      this.hasWritten = false;
    }
    return this.isWaiting;
  }

  /** Called after a pass of garbage collection, which ends the wait. */
  passEnded(collected: Collected): void {
    this.#last = collected;
    if (this.sinceMs === undefined) return;
    this.#pausedUntilMs = this.#deps.ports.timers.now() + (this.#hasSentAway ? RETRY_PAUSE_MS : PAUSE_MS);
    this.sinceMs = undefined;
  }

  #mayHoldDead(nowMs: number, mayHaveNewParts: boolean): boolean {
    const { shardMetadata, usage } = this.#deps.store;
    const last = this.#last;
    if (last !== undefined && !this.hasWritten && nowMs < last.nextDeadMs) return false;
    // Parts without a value have no counter. The shard may hold some if it has the bytes of one full part, because each
    // upload begins with one.
    const mayHoldParts = (mayHaveNewParts || last?.hasParts !== false) && usage.bytes >= PART_BYTES_MAX;
    return usage.expiring + shardMetadata.purges > 0 || mayHoldParts;
  }
}
