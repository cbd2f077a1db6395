// Pure. Decides whether a copy in NearCache may answer a read, so that every consistency level promises the same with NearCache as
// without it. All times are milliseconds on the clock of the isolate.

import type { ConsistencyLevel } from "../../common/keys/consistency-level.ts";
import type { LogPosition } from "../../durable/wire/protocol.ts";
import { NEAR_CACHE_AGE_MS_MAX } from "../../settings/near-cache-age.ts";
import { type Bookmark, epochOf } from "../http/bookmark.ts";

export interface NearCacheOrigin extends LogPosition {
  readonly shard: number;
  /** The start of the read that fetched the copy. */
  readonly startedMs: number;
  /** The copy includes every write that was acknowledged before this time. Minus infinity: the time is unknown. */
  readonly asOfMs: number;
  /** The time at which the entry expires or goes stale. Infinity: never. */
  readonly changesAtMs: number;
  /** Whether another isolate made the copy. Its times are then from another clock. */
  readonly isShared: boolean;
}

/** The read to answer, and what this isolate knows about the topology. */
export interface NearCacheRead {
  readonly level: ConsistencyLevel;
  readonly boundMs?: number | undefined;
  readonly after?: Bookmark | undefined;
  /** The shard that owns the key's slot. */
  readonly owner: number;
  readonly epoch: number;
  /** The start of the read that is to be answered. */
  readonly beganMs: number;
}

/**
 * The most by which the clocks of one data centre differ. It is added to the staleness of a copy from another isolate,
 * so that the copy is never staler than a `bounded` read allows.
 */
export const SHARED_SKEW_MS = 250;

/** Whether the copy may answer the read. `eventualMs`: the greatest age of a copy for `eventual` reads. */
export function mayServe(copy: NearCacheOrigin, wish: NearCacheRead, nowMs: number, eventualMs: number): boolean {
  const ageMs = nowMs - copy.startedMs;
  // A negative age means that the clock was set back, so the real age is unknown.
  if (ageMs < (copy.isShared ? -SHARED_SKEW_MS : 0) || ageMs > NEAR_CACHE_AGE_MS_MAX || nowMs >= copy.changesAtMs)
    return false;
  switch (wish.level) {
    case "strong":
      return false;
    case "session":
      return isSeenBy(copy, wish);
    case "bounded": {
      const staleMs = wish.beganMs - copy.asOfMs + (copy.isShared ? SHARED_SKEW_MS : 0);
      return staleMs <= (wish.boundMs ?? 0);
    }
    case "eventual":
      return ageMs <= eventualMs;
  }
}

/**
 * Whether the copy includes everything that the session has seen. If the session has seen a newer topology than this
 * isolate, the answer is no, because the slot may have another owner.
 */
function isSeenBy(copy: NearCacheOrigin, { after, owner, epoch }: NearCacheRead): boolean {
  if (copy.shard !== owner) return false;
  if (after === undefined) return true;
  return epochOf(after) <= epoch && copy.index >= (after.get(owner)?.index ?? 0);
}
