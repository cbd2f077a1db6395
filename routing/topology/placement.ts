// Pure. Places the 1,024 slots on shards: consistent hashing with bounded loads (Mirrokni, Thorup, Zadimoghaddam 2018).
// It is deterministic, so every edge computes the same epoch 0 from the same variables. Later changes are planned by
// resize-plan.ts.

import { hash32 } from "../hash.ts";
import { HashRing } from "../ring.ts";
import { SLOT_COUNT } from "../slots.ts";

/**
 * The maximum number of slots that a shard may own, as a multiple of its fair share. A lower factor moves more slots at
 * each change, a higher one balances worse.
 */
export const LOAD_FACTOR = 1.25;

/** The maximum number of slots that one of `count` shards may own. */
export function loadBound(count: number): number {
  return Math.ceil((LOAD_FACTOR * SLOT_COUNT) / count);
}

/** Returns a function that yields `shards` in the order of a slot's walk around their ring. */
export function ringWalk(shards: readonly number[]): (slot: number) => Iterable<number> {
  const ring = new HashRing(
    shards.map((shard) => ({ name: String(shard), weight: 1 })),
    hash32,
  );
  return function* (slot) {
    for (const name of ring.walk(hash32(`slot ${slot}`))) yield Number(name);
  };
}

/**
 * Returns the owner of each slot among the shards 0 to `count` - 1. No shard gets more than the load bound, or less
 * than half of its share.
 */
export function placeSlots(count: number): readonly number[] {
  // Skips building the ring for a single shard. That saves time, because every isolate runs this at its start.
  if (count === 1) return Array(SLOT_COUNT).fill(0);
  const loads = Array<number>(count).fill(0);
  const walk = ringWalk([...loads.keys()]);
  const take = (shard: number) => {
    const load = loads[shard] ?? 0;
    if (load < loadBound(count)) loads[shard] = load + 1;
    return load < loadBound(count);
  };
  // Each slot goes to the first shard on its walk around the ring. If that shard is full, a second pass gives the slot
  // to the next shard that is not.
  const firsts = Array.from({ length: SLOT_COUNT }, (_, slot) => firstOn(walk(slot), () => true));
  const slots = firsts.map(take).map((isTaken, slot) => (isTaken ? (firsts[slot] ?? 0) : firstOn(walk(slot), take)));
  raiseToHalfShares(slots, loads);
  return slots;
}

function firstOn(walk: Iterable<number>, accepts: (shard: number) => boolean): number {
  for (const shard of walk) if (accepts(shard)) return shard;
  throw new Error("a slot got no shard although there was capacity for all");
}

/**
 * Gives each shard at least half of its share, by taking slots from the shards that have the most. If a share is only a
 * few slots, the ring alone may give a shard none.
 */
function raiseToHalfShares(slots: number[], loads: readonly number[]): void {
  const least = Math.ceil(SLOT_COUNT / loads.length / 2);
  const shards = loads.map((load, shard) => ({ shard, surplus: load - least }));
  for (const to of shards) {
    for (; to.surplus < 0; to.surplus++) {
      const from = shards.reduce((most, other) => (other.surplus > most.surplus ? other : most));
      slots[slots.lastIndexOf(from.shard)] = to.shard;
      from.surplus--;
    }
  }
}
