// Pure. Places the 1,024 slots on shards: consistent hashing with bounded loads (Mirrokni, Thorup, Zadimoghaddam 2018)
// and with weights. It is deterministic, so every edge computes the same epoch 0 from the same variables. Given the
// previous placement, it moves a slot only for one of three reasons (see `placeSlots`). Plain bounded loads do not
// guarantee that: one full shard pushes slots to the next.

import { hash32 } from "../hash.ts";
import { HashRing } from "../ring.ts";
import { SLOT_COUNT } from "../slots.ts";

export interface WeightedShard {
  readonly shard: number;
  /** Share of the slots relative to the other shards. 0: no slots. */
  readonly weight: number;
}

export interface Placement {
  readonly shards: readonly WeightedShard[];
  /** `slots[slot]` is the number of the shard that owns the slot. */
  readonly slots: readonly number[];
}

export type PlacementResult =
  | { readonly ok: true; readonly slots: readonly number[] }
  | { readonly ok: false; readonly problem: string };

/**
 * The maximum number of slots that a shard may own, as a multiple of its fair share. A lower factor moves more slots at
 * each change, a higher one balances worse.
 */
export const LOAD_FACTOR = 1.25;

/** The maximum number of slots that each shard may own: its share by weight times `loadFactor`, rounded up. */
export function slotCapacities(shards: readonly WeightedShard[], loadFactor = LOAD_FACTOR): Map<number, number> {
  const totalWeight = shards.reduce((sum, { weight }) => sum + weight, 0);
  const capacityOf = (weight: number) => (weight > 0 ? Math.ceil((loadFactor * SLOT_COUNT * weight) / totalWeight) : 0);
  return new Map(shards.map(({ shard, weight }) => [shard, capacityOf(weight)]));
}

/**
 * Assigns each slot to a shard. A slot leaves its owner in `previous` for one of three reasons only:
 *
 * - The owner was removed or drained.
 * - The owner has more slots than its capacity allows.
 * - A shard that is new, or has gained weight, comes before the owner on the slot's walk around the ring.
 */
export function placeSlots(
  shards: readonly WeightedShard[],
  previous: Placement = { shards: [], slots: [] },
  loadFactor = LOAD_FACTOR,
): PlacementResult {
  const spare = slotCapacities(shards, loadFactor);
  const totalCapacity = [...spare.values()].reduce((sum, capacity) => sum + capacity, 0);
  if (totalCapacity < SLOT_COUNT) {
    return {
      ok: false,
      problem: `the shards have capacity for ${totalCapacity} slots under the load bound, not ${SLOT_COUNT}`,
    };
  }
  const ring = new HashRing(
    shards.map(({ shard, weight }) => ({ name: String(shard), weight })),
    hash32,
  );
  const grown = grownShards(shards, previous.shards);
  const owners = new Map<number, number>();
  const placeAll = (choose: (slot: number) => Iterable<number | undefined>) => {
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (!owners.has(slot)) takeFirstWithCapacity(slot, choose(slot), spare, owners);
    }
  };
  // New and grown shards take over slots first. Then the other slots stay with their owners. Each remaining slot goes
  // to the first shard with spare capacity on its walk around the ring.
  placeAll((slot) => [firstClaimant(slot, ring, grown, previous.slots[slot])]);
  placeAll((slot) => [previous.slots[slot]]);
  placeAll((slot) => walkFrom(slot, ring));
  return { ok: true, slots: Array.from({ length: SLOT_COUNT }, (_, slot) => ownerIn(owners, slot)) };
}

function takeFirstWithCapacity(
  slot: number,
  candidates: Iterable<number | undefined>,
  spare: Map<number, number>,
  owners: Map<number, number>,
): void {
  for (const shard of candidates) {
    if (shard === undefined) return;
    const left = spare.get(shard) ?? 0;
    if (left === 0) continue;
    spare.set(shard, left - 1);
    owners.set(slot, shard);
    return;
  }
}

/**
 * The first new or grown shard that comes before the owner on the slot's walk around the ring. Undefined if there is
 * none.
 */
function firstClaimant(
  slot: number,
  ring: HashRing,
  grown: ReadonlySet<number>,
  owner: number | undefined,
): number | undefined {
  for (const shard of walkFrom(slot, ring)) {
    if (shard === owner) return undefined;
    if (grown.has(shard)) return shard;
  }
  return undefined;
}

function grownShards(now: readonly WeightedShard[], before: readonly WeightedShard[]): ReadonlySet<number> {
  const weightBefore = new Map(before.map(({ shard, weight }) => [shard, weight]));
  return new Set(now.filter(({ shard, weight }) => weight > (weightBefore.get(shard) ?? 0)).map(({ shard }) => shard));
}

function* walkFrom(slot: number, ring: HashRing): Generator<number, void, undefined> {
  for (const name of ring.walk(hash32(`slot ${slot}`))) yield Number(name);
}

function ownerIn(owners: ReadonlyMap<number, number>, slot: number): number {
  const owner = owners.get(slot);
  if (owner === undefined) throw new Error(`slot ${slot} got no shard although there was capacity for all`);
  return owner;
}
