// Pure. Plans which slots move when the number of shards changes. It starts from the current owners and moves as few
// slots as possible: a new shard gets its share, a shard that is dropped gives away all its slots, and the others only
// have to stay within the load bound. The ring of placement.ts decides which slots go to which shard.

import { invariant } from "../../common/invariant.ts";
import { SLOT_COUNT } from "../slots.ts";
import { loadBound, ringWalk } from "./placement.ts";

/**
 * Returns the owner of each slot after a resize. `owners[slot]`: its current owner. `shards`: numbers of the shards
 * after the resize, in ascending order. Those that own no slot yet are new.
 */
export function planOwners(owners: readonly number[], shards: readonly number[]): readonly number[] {
  const share = SLOT_COUNT / shards.length;
  const [least, most] = [Math.floor(share), Math.ceil(share)];
  const owned = Map.groupBy(owners.keys(), (slot) => owners[slot] ?? -1);
  const added = new Set(shards.filter((shard) => !owned.has(shard)));
  const loads = keptLoads(owned, shards, added.size * least);
  const loadOf = (shard: number) => loads.get(shard) ?? 0;
  const walk = ringWalk(shards);
  const walks = owners.map((_, slot) => [...walk(slot)]);
  // A shard keeps the slots whose walks around the ring reach it soonest.
  const leaving = [...owned].flatMap(([shard, slots]) => {
    const rankOf = (slot: number) => walks[slot]?.indexOf(shard) ?? 0;
    return slots.toSorted((one, other) => rankOf(one) - rankOf(other)).slice(loadOf(shard));
  });
  const planned = [...owners];
  for (const slot of leaving) {
    const order = walks[slot] ?? [];
    const to =
      order.find((shard) => added.has(shard) && loadOf(shard) < least) ??
      order.find((shard) => loadOf(shard) < least) ??
      order.find((shard) => loadOf(shard) < most);
    invariant(to !== undefined, "the shards' shares, rounded up, cover every slot");
    planned[slot] = to;
    loads.set(to, loadOf(to) + 1);
  }
  return planned;
}

/**
 * Returns how many of its slots each of `shards` keeps. No shard keeps more than the load bound. The fullest shards
 * then give up further slots, until `needed` slots are free.
 */
function keptLoads(
  owned: ReadonlyMap<number, readonly number[]>,
  shards: readonly number[],
  needed: number,
): Map<number, number> {
  const bound = loadBound(shards.length);
  const loads = shards.map((shard) => ({ shard, slots: Math.min(owned.get(shard)?.length ?? 0, bound) }));
  for (let free = loads.reduce((left, { slots }) => left - slots, SLOT_COUNT); free < needed; free++) {
    loads.reduce((fullest, load) => (load.slots > fullest.slots ? load : fullest)).slots--;
  }
  return new Map(loads.map(({ shard, slots }) => [shard, slots]));
}
