// Pure. The work that steps of moves cause at their target. Each replica decodes and applies a call without a pause.

import type { ImportMutation } from "../../store/commands/slot-mutation.ts";
import { mutationBytes } from "../../store/mutations.ts";
import type { TargetStep } from "../../wire/move-protocol.ts";
import { CHUNK_ITEMS_MAX } from "../host/move-limits.ts";

/** Maximum size of one call: as much as a log entry holds. */
const CALL_BYTES_MAX = 1024 * 1024;
/** Maximum number of rows, removals and records in one call. The time for small rows depends only on their number. */
export const CALL_ITEMS_MAX = CHUNK_ITEMS_MAX;

export function itemsOf({ rows, removals, records }: Pick<ImportMutation, "rows" | "removals" | "records">): number {
  return rows.length + removals.length + records.length;
}

/** The share of a full call that the step takes. A step with a share above 1 is sent in a call of its own. */
export function shareOfCall({ mutation, followedBy }: TargetStep): number {
  let [bytes, items] = [0, 0];
  for (const one of followedBy === undefined ? [mutation] : [mutation, followedBy]) {
    bytes += mutationBytes(one);
    if (one.kind === "import") items += itemsOf(one);
  }
  return Math.max(bytes / CALL_BYTES_MAX, items / CALL_ITEMS_MAX);
}
