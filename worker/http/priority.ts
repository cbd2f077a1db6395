// Pure. The Priority header (RFC 9218): which requests an overloaded shard sheds first. Halo uses this standard header
// because it already fits: eight steps of urgency with a default, set by clients that know their traffic. It ignores
// `i` (incremental) and other parameters.

import { DEFAULT_URGENCY } from "../../durable/wire/protocol.ts";

/** Purges have the highest urgency. Otherwise, a flood of reads could keep outdated values from being removed. */
export const PURGE_URGENCY = 0;

const URGENCY = /(?:^|,)[ \t]*u=([0-7])(?=[ \t]*(?:;|,|$))/g;

/**
 * Returns the urgency, from 0 (first) to 7 (last). Ignores invalid values, as section 4 asks. If there are several, the
 * last one counts.
 */
export function parseUrgency(header: string | null): number {
  if (header === null) return DEFAULT_URGENCY;
  let urgency = DEFAULT_URGENCY;
  for (const [, digit] of header.matchAll(URGENCY)) urgency = Number(digit);
  return urgency;
}

/** Returns the urgency as a field of a request, or no field for the default, which most requests have. */
export function urgencyField(urgency: number | undefined): { readonly urgency?: number } {
  return urgency === undefined || urgency === DEFAULT_URGENCY ? {} : { urgency };
}
