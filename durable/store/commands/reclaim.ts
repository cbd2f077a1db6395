// Pure. Deletes rows that the leader found dead or worth evicting. Also writes the effect of soft purges into rows.

import { isRecordKey, parsePartKey } from "../../../common/keys/keyspace.ts";
import { RECLAIM_ROWS_MAX } from "../../../common/keys/limits.ts";
import { DEAD_ROWS, PASS_PACE } from "../codec/pass-layout.ts";
import type { StoredRow } from "../model/entry.ts";
import type { Outcome } from "../model/outcomes.ts";
import { count, flag, listOf, optional, row, string, variant } from "../schema/fields.ts";
import type { Workspace } from "../state/workspace.ts";
import type { InternalMutation } from "./command.ts";
import { aliveAt } from "./target.ts";

/** Number of bytes for a row's slot and version, and for length fields. */
const ROW_OVERHEAD_BYTES = 24;

/**
 * Deletes dead rows that the leader found. A row is deleted only if it still has the given version and is still dead.
 * The version alone would not be enough, because a concurrent touch may extend the lifetime without a new version. The
 * parts of an upload are dead while no entry refers to them.
 */
export const RECLAIM = variant("reclaim", {
  rows: listOf(row({ slot: count(), key: string, version: count() }), RECLAIM_ROWS_MAX, ROW_OVERHEAD_BYTES),
  /** Also deletes live rows, to evict them. Parts are still deleted only if no entry refers to them. */
  evicts: flag,
  /** Deletes nothing, but writes the effect of soft purges into the rows, so that their tombstones can be dropped. */
  softens: flag,
});
export type ReclaimMutation = InternalMutation<typeof RECLAIM>;

/**
 * Stores what a whole pass has left behind, for later leaders. It replaces the store's notes, so a leader proposes it only
 * while no other entry is in flight.
 */
export const RECORD_PASS = variant("record_pass", { deadRows: DEAD_ROWS, pace: PASS_PACE });

/** Drops idempotency records until at most `bytesMax` are left in `namespace`, or without one in the whole shard. */
export const FORGET_OUTCOMES = variant("forget_outcomes", { bytesMax: count(), namespace: optional(string) });
export type ForgetOutcomesMutation = InternalMutation<typeof FORGET_OUTCOMES>;

/**
 * Deletes the rows or softens them. Does not increase the revision, so that versions do not depend on how many dead
 * rows were still stored.
 */
export function reclaim(work: Workspace, { rows, evicts, softens }: ReclaimMutation): Outcome {
  let changed = 0;
  for (const { slot, key, version } of rows) {
    const present = work.peek(slot, key);
    if (present?.version !== version) continue;
    const survivor = softens === true ? aliveAt(work, present, work.clockMs) : undefined;
    // Leaves the rows of an arriving slot unchanged, because their count and digest must match the source's.
    const maySoften = survivor !== undefined && survivor !== present && !work.shardMetadata.slots.isArriving(slot);
    if (softens === true ? !maySoften : !mayReclaim(work, present, evicts === true)) continue;
    if (survivor === undefined) work.remove(present, evicts !== true);
    else work.put(work.load(survivor), present);
    changed += 1;
  }
  return { kind: "reclaimed", rows: changed };
}

/**
 * Whether the row may be deleted. This repeats the leader's check when the mutation is applied, because a put that
 * names an upload may have been in flight while the leader scanned the upload's parts.
 */
function mayReclaim(work: Workspace, row: StoredRow, evicts: boolean): boolean {
  const { slots } = work.shardMetadata;
  if (!slots.isCurrentRow(row)) return true;
  // The target counts the rows of an arriving slot until the move is decided, so they must stay.
  if (slots.isArriving(row.slot)) return false;
  if (!slots.owns(row.slot)) return true;
  // In a frozen slot, only purged rows may be deleted. The target has all other rows, even expired ones, and source and
  // target must keep the same rows.
  if (slots.stateOf(row.slot) === "frozen") return work.shardMetadata.survivor(row) === undefined;
  const part = parsePartKey(row.key);
  // While an intent locks a key, its value is not evicted and its parts are not deleted. The transaction has read the
  // value and may extend its lifetime, and would then need the parts.
  if (work.shardMetadata.transactions.locks.has(part?.key ?? row.key) && (evicts || part !== undefined)) return false;
  // A kept record has no version of its own, so the version does not tell it from an expired one that it has replaced.
  if (part === undefined) return (evicts && !isRecordKey(row.key)) || aliveAt(work, row, work.clockMs) === undefined;
  const owner = work.peek(row.slot, part.key);
  const living = owner === undefined ? undefined : aliveAt(work, owner, work.clockMs);
  return living?.extras?.parts?.upload !== part.upload;
}
