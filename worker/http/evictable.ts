// Pure. Decides whether a write makes its value evictable. The edge decides that for fills too, and the store only reads
// the mutation's field, so that a log entry gives the same rows on every replica.

import { type Parsed, parsed, refused } from "../../common/http/problem.ts";

/** What a write says about eviction, in its headers or in JSON. */
export interface EvictionChoice {
  readonly evictable?: boolean | undefined;
  readonly fillToken?: number | undefined;
}

export function parseEvictable(header: string): Parsed<boolean> {
  if (header === "true" || header === "false") return parsed(header === "true");
  return refused("malformed-metadata", 'Halo-Evictable: expected "true" or "false"');
}

/**
 * Returns the mutation's `isEvictable`. A fill has another source, so it is always evictable. One that asks to be kept is
 * refused, because its caller would rely on a value that may disappear.
 */
export function evictableOf({ evictable, fillToken }: EvictionChoice): Parsed<true | undefined> {
  if (fillToken === undefined) return parsed(evictable || undefined);
  if (evictable !== false) return parsed(true);
  return refused("malformed-fill", "a fill is always evictable; to keep the value, write it without the fill token");
}
