// Pure. Invariant: after an import, every shard issues versions and fencing tokens above all those of the exporting
// cluster. That includes deleted keys, locks, and what that cluster has issued since the export.

import { REVISION_JUMP } from "../../../durable/wire/commands.ts";
import type { Segment } from "./file-reader.ts";

/**
 * More changes than a shard sustains. With the age of the file in the floor, a second restore of the same file also
 * continues above the first.
 */
const CHANGES_PER_MS_MAX = 10;
/**
 * Covers a shard repair since the export. It is far below INCARNATION_STRIDE, so that versions stay in the range of their
 * home and incarnation.
 */
const MARGIN = 2 * REVISION_JUMP;
/** Twice the highest range (first-revision.ts). A forged file must not make versions inexact. */
const FLOOR_MAX = 2 ** 49;

/** The revision to which the first segment of a file raises every shard. */
export function versionFloorOf({ header, lines }: Segment, nowMs: number): number {
  const exported = Math.max(header.revision ?? 0, ...lines.map(({ version }) => version));
  const ageMs = Math.max(0, Math.ceil(nowMs - header.startedMs));
  return Math.min(FLOOR_MAX, exported + MARGIN + ageMs * CHANGES_PER_MS_MAX);
}
