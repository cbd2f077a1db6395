// Pure. A shard's slots across a recovery: what its standby claims, and how it adopts the owners that
// routing/topology/recovery.ts has chosen from the claims of all shards.

import { SLOT_COUNT, slotOf } from "../../routing/slots.ts";
import type { SlotClaim } from "../../routing/topology/recovery.ts";
import { blankSlot } from "./commands/moves.ts";
import type { MetadataRecord } from "./model/entry.ts";
import { isSlotMetadata, type SlotRecord, SlotTable, slotBitmap } from "./state/slots.ts";

/**
 * Returns the slots that a shard claims in a recovery. `firstSlots` are the slots that the cluster's first topology
 * gave the shard. They are used only if the shard has never taken part in a move.
 */
export function slotClaims(
  shardMetadata: readonly MetadataRecord[],
  firstSlots: readonly number[],
): readonly SlotClaim[] {
  const table = new SlotTable(shardMetadata);
  table.recordBootstrap(slotBitmap(firstSlots));
  return allSlots().flatMap((slot): SlotClaim[] => {
    if (table.owns(slot)) return [{ slot, state: "owned", move: table.ownedSince(slot), attempt: 0 }];
    const record = table.record(slot);
    if (record?.state !== "sealed" && record?.state !== "moved") return [];
    return [{ slot, state: record.state, move: record.move, attempt: record.attempt }];
  });
}

export interface Adoption {
  /** The slots that the shard owns from now on. */
  readonly slots: readonly number[];
  /**
   * The epoch that the shard records for every slot. It then refuses a request to all shards that has an earlier epoch.
   */
  readonly epoch: number;
  /** The shard's first revision in the new incarnation. */
  readonly revision: number;
}

/**
 * Returns the metadata of a shard that owns exactly `slots`, and takes part in no move. Garbage collection later
 * deletes the rows of all other slots. The intents and commit records of those slots are dropped now, because no
 * request for them will reach this shard.
 */
export function withAdoptedSlots(
  shardMetadata: readonly MetadataRecord[],
  { slots, epoch, revision }: Adoption,
): readonly MetadataRecord[] {
  const table = new SlotTable(shardMetadata);
  const owned = new Set(slots);
  const records = allSlots().map((slot): SlotRecord => {
    const { state, base = 0, revision: arrivedAt = 0 } = table.record(slot) ?? {};
    if (!owned.has(slot)) return { ...blankSlot(slot), state: "dropped", move: epoch };
    // The rows of an unfinished or abandoned import may be of any age, so they are ignored.
    const isPartial = state === "importing" || state === "dropped";
    const rows = { base: isPartial ? revision : base, revision: state === "sealed" ? revision : arrivedAt };
    return { ...blankSlot(slot), state: "owned", since: epoch, move: epoch, ...rows };
  });
  const kept = shardMetadata.filter((record) => {
    if (record.kind === "intent") return record.keys.every((key) => owned.has(slotOf(key)));
    return record.kind === "record" ? owned.has(record.slot) : !isSlotMetadata(record);
  });
  return [{ kind: "bootstrap", name: "", slots: slotBitmap(slots) }, ...records, ...kept];
}

function allSlots(): readonly number[] {
  return Array.from({ length: SLOT_COUNT }, (_, slot) => slot);
}
