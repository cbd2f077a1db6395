// Pure. The layout of what a pass of garbage collection has learnt, in the log and in snapshots.

import type { DeadRowsState, PassPace } from "../model/entry.ts";
import { count, flag, listOf, optional, Row, row, string } from "../schema/fields.ts";
import { UPLOADS_MAX } from "../state/dead-rows.ts";

export const DEAD_ROWS = new Row<DeadRowsState>({
  fromMs: optional(count()),
  hasRemovals: flag,
  hasMoved: flag,
  uploads: optional(listOf(string, UPLOADS_MAX)),
});

export const PASS_PACE = new Row<PassPace>({
  costMs: count(),
  paidMs: count(),
  spread: optional(row({ largestSlot: count(), otherBytes: count() })),
});
