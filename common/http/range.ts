// Pure. Range requests (RFC 9110 section 14) for one range of bytes. Several ranges, other units and malformed ranges
// are ignored, as section 14.2 allows: the reply then has the whole value.

import { wholeSeconds } from "../keys/conditions.ts";
import type { Validators } from "./conditional.ts";
import { entityTag } from "./entity-tag.ts";
import { parseHttpDateMs } from "./http-date.ts";

export interface ByteRange {
  readonly first: number;
  /** Position of the last byte, inclusive. */
  readonly last: number;
}

/**
 * Matches one range. The case of the unit is ignored (section 14.1). Any number of digits is allowed, because
 * `parseRange` handles ranges beyond the value.
 */
const BYTES = /^bytes=(?:([0-9]+)-([0-9]+)?|-([0-9]+))$/i;

/**
 * Evaluates If-Range (section 13.1.5). Returns false if the value has changed since the client got its first part. The
 * caller must then send the whole value.
 * `ifRange` is an entity tag or a date. A weak tag never matches. A date must equal Last-Modified. A client may send a
 * date only if the value cannot have changed twice in that second (section 8.8.2.2).
 */
export function isRangeWanted(ifRange: string, { version, modifiedMs }: Validators, nowMs: number): boolean {
  return ifRange.trim() === entityTag(version) || parseHttpDateMs(ifRange, nowMs) === wholeSeconds(modifiedMs);
}

/** Returns the range to send, undefined to send the whole value, or `unsatisfiable` to answer with 416. */
export function parseRange(header: string, size: number): ByteRange | "unsatisfiable" | undefined {
  const found = BYTES.exec(header.trim());
  if (found === null) return undefined;
  const [, from, to, suffix] = found;
  if (suffix !== undefined) {
    const length = Math.min(Number(suffix), size);
    return length === 0 ? "unsatisfiable" : { first: size - length, last: size - 1 };
  }
  const first = Number(from);
  const last = to === undefined ? size - 1 : Math.min(Number(to), size - 1);
  if (to !== undefined && Number(to) < first) return undefined;
  return first >= size ? "unsatisfiable" : { first, last };
}

export function contentRange({ first, last }: ByteRange, size: number): string {
  return `bytes ${first}-${last}/${size}`;
}
