// Pure. The mutation that begins or ends the garbage collection of a periodic compaction (durable/COMPACTION.md). It
// changes no row, so no read can tell that it was applied.

import { count, flag, optional, union, variant } from "../schema/fields.ts";
import type { InternalMutation } from "./command.ts";

const STEP = union("step", {
  // `sinceMs`: since when the shard may hold removed data.
  0: variant("begin", { sinceMs: count() }),
  1: variant("end", {
    /** The log index of the entry that contains this mutation. */
    index: count(),
    /** The earliest expiry among the rows that stay. Absent if none of them expires. */
    expiryMs: optional(count()),
    /** Set if dead rows or purges have to wait for a grace time or a fill lease. */
    hasLeftovers: flag,
  }),
});

export const COMPACT = { name: "compact", layout: STEP } as const;
export type CompactMutation = InternalMutation<typeof COMPACT>;
