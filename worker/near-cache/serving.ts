// Pure. Decides whether a near cache entry may answer a read, so that each consistency level gives the same guarantee
// with and without the near cache. All times are milliseconds on the clock of the isolate.

import type { ConsistencyLevel } from "../../common/keys/consistency-level.ts";
import { NEAR_CACHE_AGE_MS_MAX } from "../../settings/near-cache-age.ts";

export interface NearCacheOrigin {
  readonly shard: number;
  /** The entry reflects the log of `shard` up to this index. */
  readonly index: number;
  /** The start of the read that fetched the entry. */
  readonly startedMs: number;
  /** The entry includes every write that was acknowledged before this time. Minus infinity: the time is unknown. */
  readonly asOfMs: number;
  /** The time at which the value expires or goes stale. Infinity: never. */
  readonly changesAtMs: number;
  /** Whether another isolate made the entry. Its times are then from another clock. */
  readonly isShared: boolean;
}

/** The read to answer, and what this isolate knows about the topology. */
export interface NearCacheRead {
  readonly level: ConsistencyLevel;
  readonly boundMs?: number | undefined;
  /** The shard that owns the key's slot. */
  readonly owner: number;
  /** The start of the read that is to be answered. */
  readonly beganMs: number;
}

/**
 * The most by which the clocks of one data centre differ. It is added to the staleness of an entry from another
 * isolate, so that the entry is never staler than a `bounded` read allows.
 */
export const SHARED_SKEW_MS = 250;

/** Whether the entry may answer the read. `eventualMs`: the greatest age of an entry for `eventual` reads. */
export function mayServe(entry: NearCacheOrigin, read: NearCacheRead, nowMs: number, eventualMs: number): boolean {
  // Race: another isolate may still read from the slot's former owner, which lacks this isolate's writes at the new one.
  if (entry.shard !== read.owner) return false;
  const ageMs = nowMs - entry.startedMs;
  // A negative age means that the clock was set back, so the real age is unknown.
  if (ageMs < (entry.isShared ? -SHARED_SKEW_MS : 0) || ageMs > NEAR_CACHE_AGE_MS_MAX || nowMs >= entry.changesAtMs)
    return false;
  switch (read.level) {
    case "strong":
      return false;
    case "bounded": {
      const staleMs = read.beganMs - entry.asOfMs + (entry.isShared ? SHARED_SKEW_MS : 0);
      return staleMs <= (read.boundMs ?? 0);
    }
    case "eventual":
      return ageMs <= eventualMs;
  }
}
