// Pure. Plans which slots move when shards or their weights change. It starts from the current owners and moves as few
// slots as possible. Levelled shards (the one that was added, drained or re-weighted, or all of them) get their exact
// share. The others only have to stay within the load bound. The ring of placement.ts decides which slots go to which
// shard.
//
// No shard gets more than its share rounded up, so once a plan is carried out, the next plan is empty.

import { hash32 } from "../hash.ts";
import { HashRing } from "../ring.ts";
import { slotCapacities, slotShares, type WeightedShard } from "./placement.ts";

export type MoveReason =
  /** The owner has weight 0. */
  | "drained"
  /** The owner has more slots than the load bound allows. */
  | "above_bound"
  /** The owner is to get its exact share, and has more. */
  | "above_share"
  /** The new owner is to get its exact share, and has less. */
  | "below_share"
  /** The operator chose the slot. */
  | "chosen";

export interface PlannedMove {
  readonly slot: number;
  readonly from: number;
  readonly to: number;
  readonly reason: MoveReason;
}

export interface ShardLoad {
  readonly shard: number;
  readonly weight: number;
  /** The number of slots that corresponds to the shard's weight (`slotShares`). May be a fraction. */
  readonly share: number;
  readonly slotsBefore: number;
  readonly slotsAfter: number;
}

export interface MovePlan {
  /** The planned moves, ordered by slot. */
  readonly moves: readonly PlannedMove[];
  /**
   * The fewest moves that bring the levelled shards to their shares. If the operator chose the slots, the number of
   * these slots.
   */
  readonly idealSlots: number;
  readonly loads: readonly ShardLoad[];
}

interface Load extends WeightedShard {
  readonly share: number;
  readonly before: number;
  readonly isLevelled: boolean;
  /** The shard gives away the slots that it has beyond this number. */
  readonly limit: number;
  slots: number;
}

/**
 * Plans which slots move to which shards. `owners[slot]`: the shard that owns the slot, or will own it after the moves
 * in progress. All owners are among `shards`, of which at least one has a positive weight. `levelled`: numbers of the
 * shards that get their exact share.
 */
export function planMoves(
  shards: readonly WeightedShard[],
  owners: readonly number[],
  levelled: ReadonlySet<number>,
): MovePlan {
  const loads = loadsOf(shards, owners, levelled);
  const walks = new SlotWalks(shards);
  const planned = [...owners];
  const reasons = new Map<number, MoveReason>();
  const move = (slot: number, from: Load, to: Load, reason: MoveReason) => {
    planned[slot] = to.shard;
    reasons.set(slot, reason);
    from.slots -= 1;
    to.slots += 1;
  };
  const slotsOf = ({ shard }: Load) => [...planned.keys()].filter((slot) => planned[slot] === shard);

  // Slots that must move go to a levelled shard below its share. If there is none, they go to any shard below its
  // share. If there are several, the ring chooses one.
  for (const from of loads.filter(({ slots, limit }) => slots > limit)) {
    for (const slot of walks.leastAtHome(from.shard, slotsOf(from)).slice(0, from.slots - from.limit)) {
      const walk = walks.of(slot);
      const to = firstIn(walk, loads.filter(isBelowShare)) ?? firstIn(walk, loads.filter(hasCapacity));
      if (to === undefined) throw new Error("the shards' shares, rounded up, must cover every slot");
      move(slot, from, to, reasonToGive(from));
    }
  }
  for (const to of loads.filter(isBelowShare)) {
    // For each shard that gives slots away: its slots, in the order in which `to` takes them over.
    const offered = new Map<Load, number[]>();
    while (isBelowShare(to)) {
      const from = mostLoaded(loads);
      const slots = offered.get(from) ?? walks.soonestTo(to.shard, slotsOf(from));
      offered.set(from, slots);
      const slot = slots.shift();
      if (slot === undefined) throw new Error(`shard ${from.shard} has more than its share but no slots to give`);
      move(slot, from, to, "below_share");
    }
  }
  const moves = [...reasons]
    .map(([slot, reason]) => ({ slot, from: owners[slot] ?? -1, to: planned[slot] ?? -1, reason }))
    .sort((one, other) => one.slot - other.slot);
  return { moves, idealSlots: distanceToShares(loads), loads: loads.map(reportOf) };
}

function loadsOf(
  shards: readonly WeightedShard[],
  owners: readonly number[],
  levelled: ReadonlySet<number>,
): readonly Load[] {
  const capacities = slotCapacities(shards);
  const shares = slotShares(shards);
  const counts = new Map<number, number>();
  for (const shard of owners) counts.set(shard, (counts.get(shard) ?? 0) + 1);
  // Sorted by number, so that the plan does not depend on the order in the document.
  return [...shards]
    .sort((one, other) => one.shard - other.shard)
    .map(({ shard, weight }) => {
      const share = shares.get(shard) ?? 0;
      const before = counts.get(shard) ?? 0;
      const isLevelled = levelled.has(shard);
      const limit = isLevelled ? Math.ceil(share) : (capacities.get(shard) ?? 0);
      return { shard, weight, share, before, isLevelled, limit, slots: before };
    });
}

function isBelowShare({ isLevelled, slots, share }: Load): boolean {
  return isLevelled && slots < Math.floor(share);
}

function hasCapacity({ slots, share }: Load): boolean {
  return slots < Math.ceil(share);
}

function reasonToGive({ weight, isLevelled }: Load): MoveReason {
  if (weight === 0) return "drained";
  return isLevelled ? "above_share" : "above_bound";
}

/**
 * The shard with the most slots relative to its share. If any shard has less than its share (rounded down), this one
 * has more than its own, because the shares add up to all slots. So it can give one slot away and still have its share
 * (rounded down).
 */
function mostLoaded(loads: readonly Load[]): Load {
  const weighted = loads.filter(({ weight }) => weight > 0);
  return weighted.reduce((most, load) => (load.slots * most.share > most.slots * load.share ? load : most));
}

function firstIn(walk: readonly number[], loads: readonly Load[]): Load | undefined {
  for (const shard of walk) {
    const load = loads.find((candidate) => candidate.shard === shard);
    if (load !== undefined) return load;
  }
  return undefined;
}

function distanceToShares(loads: readonly Load[]): number {
  const sum = (distances: readonly number[]) => distances.reduce((total, distance) => total + Math.max(0, distance), 0);
  const levelled = loads.filter(({ isLevelled }) => isLevelled);
  return Math.max(
    sum(levelled.map(({ share, before }) => share - before)),
    sum(levelled.map(({ share, before }) => before - share)),
  );
}

function reportOf({ shard, weight, share, before, slots }: Load): ShardLoad {
  return { shard, weight, share, slotsBefore: before, slotsAfter: slots };
}

/** Moves the chosen slots to one shard, regardless of shares and load bound. The shard must not own any of them yet. */
export function chosenMoves(
  shards: readonly WeightedShard[],
  owners: readonly number[],
  to: number,
  chosen: readonly number[],
): MovePlan {
  const loads = loadsOf(shards, owners, new Set());
  const moves = [...chosen]
    .sort((one, other) => one - other)
    .map((slot): PlannedMove => ({ slot, from: owners[slot] ?? -1, to, reason: "chosen" }));
  for (const move of moves) {
    for (const load of loads) load.slots += Number(load.shard === to) - Number(load.shard === move.from);
  }
  return { moves, idealSlots: moves.length, loads: loads.map(reportOf) };
}

/** For every slot, the shards with a positive weight in the order of the slot's walk around the ring. */
class SlotWalks {
  readonly #ring: HashRing;
  readonly #walks = new Map<number, readonly number[]>();

  constructor(shards: readonly WeightedShard[]) {
    this.#ring = new HashRing(
      shards.map(({ shard, weight }) => ({ name: String(shard), weight })),
      hash32,
    );
  }

  of(slot: number): readonly number[] {
    let walk = this.#walks.get(slot);
    if (walk === undefined) {
      walk = [...this.#ring.walk(hash32(`slot ${slot}`))].map(Number);
      this.#walks.set(slot, walk);
    }
    return walk;
  }

  /**
   * Sorts slots that the shard may give away. First come those whose walks around the ring reach the shard latest.
   * Equal slots are sorted by number.
   */
  leastAtHome(shard: number, slots: readonly number[]): readonly number[] {
    return this.#sorted(shard, slots, -1);
  }

  /**
   * Sorts slots that the shard may take over. First come those whose walks around the ring reach the shard soonest.
   * Equal slots are sorted by number.
   */
  soonestTo(shard: number, slots: readonly number[]): number[] {
    return this.#sorted(shard, slots, 1);
  }

  #sorted(shard: number, slots: readonly number[], sign: 1 | -1): number[] {
    const ranks = new Map(slots.map((slot) => [slot, sign * this.of(slot).indexOf(shard)]));
    return [...slots].sort((one, other) => (ranks.get(one) ?? 0) - (ranks.get(other) ?? 0) || one - other);
  }
}
