// Pure. The Halo-Consistency header: how fresh the answer to a read must be. HALO_DEFAULT_CONSISTENCY has the same
// form.

import type { ConsistencyLevel } from "../keys/consistency-level.ts";
import { type Parsed, parsed, refused } from "./problem.ts";

export interface Consistency {
  readonly level: ConsistencyLevel;
  /** The greatest staleness that the reader accepts, in milliseconds. Present only with `bounded`. */
  readonly boundMs?: number | undefined;
}

/** The greatest bound: one day. For more staleness, use `eventual`. */
export const BOUND_MS_MAX = 86_400_000;

const BOUNDED = /^bounded=([0-9]{1,8})$/;

export function parseConsistency(header: string): Parsed<Consistency> {
  if (header === "strong" || header === "eventual") return parsed({ level: header });
  const boundMs = Number(BOUNDED.exec(header)?.[1] ?? Number.NaN);
  if (boundMs <= BOUND_MS_MAX) return parsed({ level: "bounded", boundMs });
  return refused(
    "malformed-consistency",
    `"${header.slice(0, 40)}" is not a consistency level; expected strong, bounded=<ms> (0 to ${BOUND_MS_MAX}) or eventual`,
  );
}

/** Writes the consistency as text, from which `parseConsistency` reads the same value. */
export function describeConsistency({ level, boundMs }: Consistency): string {
  return level === "bounded" ? `bounded=${boundMs}` : level;
}
