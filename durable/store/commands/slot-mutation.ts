// Pure. The mutations that move slots from shard to shard. Only replicas propose them.

import { COMMIT_RECORDS_MAX } from "../../../common/keys/limits.ts";
import { COMMIT_RECORD, ENTRY, IDEMPOTENCY_RECORD, slotBitmapField } from "../codec/entry-codec.ts";
import { PAIR_BYTES } from "../model/header.ts";
import { entryBytes, idempotencyRecordBytes, removalBytes } from "../model/sizes.ts";
import { count, listOf, optional, type Shape, sized, string, union, type ValueOf, variant } from "../schema/fields.ts";
import type { InternalMutation } from "./command.ts";

/** `move`: the epoch of the topology that planned the move. */
const MOVE = { slot: count(), move: count() };
/** `attempt`: the number that the source's log gave the attempt. */
const MOVE_ID = { ...MOVE, attempt: count() };
/** Identifies one attempt to move a slot. */
export type MoveId = Shape<typeof MOVE_ID>;

/** The steps of a move by their stored number. commands/moves.ts decides whether the slot's state allows a step. */
const STEP = union("step", {
  // Source: starts an attempt. The outcome contains its number.
  0: variant("begin", { ...MOVE, to: count() }),
  // Source: stops all changes to the slot.
  1: variant("freeze", MOVE_ID),
  // Source: allows changes again. The move may begin again later.
  2: variant("thaw", MOVE_ID),
  // Source: gives up ownership. This step commits the move.
  3: variant("out", MOVE_ID),
  // Source: cancels the move permanently, unless it is already committed.
  4: variant("cancel", MOVE),
  // Target: discards what it still has of the slot, and starts to accept rows.
  5: variant("import", { ...MOVE_ID, from: count() }),
  // Target: confirms that all rows have arrived. Rejected if the target's own counts or digest differ.
  6: variant("seal", { ...MOVE_ID, chunks: count(), rows: count(), digest: count() }),
  // Target: takes ownership. Its clock does not advance to the source's, or its own entries would expire early.
  7: variant("own", {
    ...MOVE_ID,
    /** The source's revision. New versions continue after it. */
    revision: count(),
    /** The slot's commit records. Absent: it has none. */
    records: optional(listOf(COMMIT_RECORD, COMMIT_RECORDS_MAX, PAIR_BYTES)),
  }),
  // Target: rejects this move, and deletes what has arrived.
  8: variant("drop", MOVE),
});
export type MoveStep = ValueOf<typeof STEP>;

export const SLOT_MUTATIONS = [
  // Records the slots that the shard owns before its first move. Only the first such mutation has an effect.
  variant("bootstrap_slots", { slots: slotBitmapField }),
  { name: "move", layout: STEP },
  // A chunk of a slot's rows and idempotency records. Their sizes are memory estimates, never far below the encoded size.
  variant("import", {
    ...MOVE_ID,
    /** Number of the chunk in its attempt, from 1. Chunks are applied in order, and each only once. */
    chunk: count(),
    rows: listOf(sized(ENTRY, entryBytes)),
    /** Keys of rows that an earlier chunk contained, and that the source has deleted since. */
    removals: listOf(sized(string, removalBytes)),
    records: listOf(sized(IDEMPOTENCY_RECORD, idempotencyRecordBytes)),
  }),
] as const;

export type SlotMutation = InternalMutation<(typeof SLOT_MUTATIONS)[number]>;
export type MoveMutation = Extract<SlotMutation, { kind: "move" }>;
export type ImportMutation = Extract<SlotMutation, { kind: "import" }>;
