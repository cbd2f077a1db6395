// Serves reads from the isolate's memory without waiting, for ../local-hits.ts.
//
// Invariant: it serves all keys or none. If it declines, it has counted no hit and started no renewal.

import { VALUE_BYTES_MAX } from "../../common/keys/limits.ts";
import { shownBytes } from "../../durable/wire/commands.ts";
import type { ReadEntry } from "../../durable/wire/protocol.ts";
import type { ShardClient } from "../shards/operations.ts";
import type { Found, NearRead, NearReads } from "./near-reads.ts";
import type { PopularValues } from "./popular-values.ts";
import { isMiss, type Lookup, type NearEntry } from "./serving.ts";

/** Whether the caller's own options might refresh the value at this time of its shard. */
export type MayRefresh = (entry: ReadEntry, clockMs: number) => boolean;

export interface IsolateClient extends ShardClient {
  /**
   * Answers reads below `strong` from memory, or returns undefined. With `mayRefresh`, `reads` is the single read of a
   * fill. This method checks no permissions, so the client of a request does not offer it. It is absent if there is no
   * near cache.
   */
  readonly local?: ((reads: readonly NearRead[], mayRefresh?: MayRefresh) => Found["result"][] | undefined) | undefined;
}

export function localReads(near: NearReads, popular: PopularValues): IsolateClient["local"] {
  return (reads, mayRefresh) => {
    const found: (readonly [NearEntry, Lookup])[] = [];
    let bytes = 0;
    for (const read of reads) {
      const lookup = near.lookupOf(read);
      const cached = near.servable(lookup);
      bytes += shownBytes(cached?.answer.entry ?? {});
      // A larger answer needs the memory budget of a request.
      if (cached === undefined || bytes > VALUE_BYTES_MAX) return undefined;
      if (mayRefresh !== undefined && !endsFill(popular, cached, lookup, mayRefresh)) return undefined;
      found.push([cached, lookup]);
    }
    return found.map(([cached, lookup]) => near.hit(cached, lookup).result);
  };
}

/** Whether the fill certainly needs no lease. Only such a fill counts here towards the value's popularity. */
function endsFill(popular: PopularValues, cached: NearEntry, { key, startedMs }: Lookup, mayRefresh: MayRefresh) {
  const { entry } = cached.answer;
  if (entry === undefined || isMiss(cached, startedMs)) return false;
  const clockMs = cached.answer.clockMs + Math.max(0, Math.round(startedMs - cached.startedMs));
  return !mayRefresh(entry, clockMs) && popular.noteHit(key, entry, clockMs, startedMs, "unless due") === 0;
}
