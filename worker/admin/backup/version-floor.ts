// Pure. Invariant: after an import, every shard issues versions and fencing tokens above all those of the exporting
// cluster. That includes deleted keys, locks, and what that cluster has issued since the export.

import { REVISION_JUMP } from "../../../durable/wire/commands.ts";
import type { Segment } from "./file-reader.ts";

/**
 * A rate of changes that no shard sustains. The floor grows at this rate with the age of the file, so a second restore
 * of the same file also issues higher versions than the first.
 */
const CHANGES_PER_MS_MAX = 10;
/**
 * Added to the floor, because a shard repair since the export may have made versions jump. The margin is far below
 * INCARNATION_STRIDE, so that versions stay in the range of their home and incarnation.
 */
const MARGIN = 2 * REVISION_JUMP;
/**
 * Caps the floor, so that a forged file cannot push versions beyond the safe integers. The cap is twice the highest
 * range of versions (first-revision.ts).
 */
const FLOOR_MAX = 2 ** 49;

/** The revision to which the first segment of a file raises every shard. */
export function versionFloorOf({ header, lines }: Segment, nowMs: number): number {
  const exported = Math.max(header.revision ?? 0, ...lines.map(({ version }) => version));
  const ageMs = Math.max(0, Math.ceil(nowMs - header.startedMs));
  return Math.min(FLOOR_MAX, exported + MARGIN + ageMs * CHANGES_PER_MS_MAX);
}
