// Finds dead rows for a leader that hibernates between its requests. Such a leader gets no further than the first slice
// of a pass, which has only rows in memory. So it checks a sample of its checkpoint, once after each start. Each start
// has a new term, and the term chooses the sample, so no position has to be stored. Platform-free.

import { SLOT_COUNT } from "../../../routing/slots.ts";
import type { EntryHead } from "../../store/model/entry.ts";
import type { Ports } from "../host/replica-options.ts";
import type { Services } from "../mechanisms/services.ts";
import { keepsOwner } from "./orphans.ts";
import { stateOfRow } from "./pass.ts";

/** Number of rows in a sample. */
const SAMPLE_ROWS = 128;
/**
 * In a turn without a write, a leader takes a sample only once in this many terms. The removals then need a log row of
 * their own, which is billed.
 */
const SAMPLE_EVERY_TERMS = 8;
/**
 * Spreads the samples over the slots. The multiples of this number, modulo 1, are evenly distributed, even if only
 * every second or eighth multiple is used.
 */
const GOLDEN_RATIO = (1 + Math.sqrt(5)) / 2;

type SampleDeps = Ports<"storage"> & Services<"core" | "store">;

/** Whether a sample could find dead rows, and costs little in this turn. */
export function isSampleDue({ core, store }: SampleDeps, nowMs: number): boolean {
  if (!core.status.quiescent || !store.deadRows.mayExist(nowMs)) return false;
  // A sample is cheap in the turn of a write, because the removals share the write's log row and call.
  return core.status.stableIndex < core.status.lastIndex || core.status.term % SAMPLE_EVERY_TERMS === 0;
}

/** The rows of this term's sample that are purged, or have expired by `clockMs`. */
export function deadOfSample({ core, ports, store }: SampleDeps, clockMs: number): readonly EntryHead[] {
  const { shardMetadata } = store;
  // Reduces the term first, because the terms of later incarnations are too large to leave a precise fraction.
  const slot = Math.floor((((core.status.term % 2 ** 20) * GOLDEN_RATIO) % 1) * SLOT_COUNT);
  const later = ports.storage.headsAfter({ slot, key: "" }, SAMPLE_ROWS);
  const left = SAMPLE_ROWS - later.length;
  const earlier = left === 0 ? [] : ports.storage.headsAfter({ slot: -1, key: "" }, left);
  return [...later, ...earlier.filter((row) => row.slot < slot)].filter((row) => {
    // Skips rows that have a newer form in memory.
    if (store.isUnwritten(row.key)) return false;
    return stateOfRow(shardMetadata, row, clockMs) === "ended" && !keepsOwner(shardMetadata, row, clockMs);
  });
}
