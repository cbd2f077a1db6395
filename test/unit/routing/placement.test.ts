import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { SLOT_COUNT } from "../../../routing/slots.ts";
import { SHARDS_MAX } from "../../../routing/topology/cluster-config.ts";
import {
  LOAD_FACTOR,
  placeSlots,
  slotCapacities,
  slotShares,
  type WeightedShard,
} from "../../../routing/topology/placement.ts";
import { planMoves } from "../../../routing/topology/rebalance.ts";

/** Each example builds one or two rings. This number of examples finds mistakes and is still fast. */
const RUNS = { numRuns: 40 };

const someWeightedShards = fc
  .array(fc.constantFrom(0, 0.5, 1, 1, 1, 2, 4), { minLength: 1, maxLength: 16 })
  .filter((weights) => weights.some((weight) => weight > 0))
  .map((weights) => weights.map((weight, shard) => ({ shard, weight })));

/** The same shards in two orders. */
function reorderingOf(shards: readonly WeightedShard[]) {
  return fc.shuffledSubarray([...shards], { minLength: shards.length }).map((or) => ({ as: shards, or }));
}

function equalShards(numbers: readonly number[]): WeightedShard[] {
  return numbers.map((shard) => ({ shard, weight: 1 }));
}

function placed(...args: Parameters<typeof placeSlots>): readonly number[] {
  const result = placeSlots(...args);
  if (!result.ok) throw new Error(result.problem);
  return result.slots;
}

function countOf(slots: readonly number[], shard: number): number {
  return slots.filter((owner) => owner === shard).length;
}

test("epoch 0 of the default cluster never changes, because every edge computes it on its own", () => {
  const slots = placed(equalShards([0, 1, 2, 3]));
  expect([0, 1, 2, 3].map((shard) => countOf(slots, shard))).toEqual([250, 244, 255, 275]);
  expect(slots.slice(0, 16)).toEqual([3, 0, 0, 3, 1, 1, 3, 3, 0, 2, 2, 0, 2, 3, 1, 2]);
});

describe("bounded loads", () => {
  test("every slot has one owner, and no shard more than 1.25 times its share by weight, rounded up", () => {
    fc.assert(
      fc.property(someWeightedShards, (shards) => {
        const slots = placed(shards);
        const totalWeight = shards.reduce((sum, { weight }) => sum + weight, 0);
        expect(slots).toHaveLength(SLOT_COUNT);
        for (const { shard, weight } of shards) {
          expect(countOf(slots, shard)).toBeLessThanOrEqual(Math.ceil((1.25 * SLOT_COUNT * weight) / totalWeight));
        }
        expect(slots.every((owner) => shards.some(({ shard }) => shard === owner))).toBe(true);
      }),
      RUNS,
    );
  });

  test("every shard gets most of its share by weight, and a shard of weight 0 gets no slots", () => {
    fc.assert(
      fc.property(someWeightedShards, (shards) => {
        const slots = placed(shards);
        const totalWeight = shards.reduce((sum, { weight }) => sum + weight, 0);
        for (const { shard, weight } of shards) {
          const share = (SLOT_COUNT * weight) / totalWeight;
          // The lower bound allows four standard deviations of the ring's spread (6 %) and three of the sampling of
          // slots.
          expect(countOf(slots, shard)).toBeGreaterThanOrEqual(share - share * 0.25 - 3 * Math.sqrt(share));
          if (weight === 0) expect(countOf(slots, shard)).toBe(0);
        }
      }),
      RUNS,
    );
  });

  test("a bound that cannot hold is returned as a problem, not thrown", () => {
    const tooTight = placeSlots(equalShards([0, 1, 2, 3]), 0.9);
    expect(tooTight).toEqual({
      ok: false,
      problem: "the shards have capacity for 924 slots under the load bound, not 1024",
    });
    expect(placeSlots([]).ok).toBe(false);
    expect(placeSlots([{ shard: 0, weight: 0 }]).ok).toBe(false);
  });

  test("the tightest bound that can hold is met exactly", () => {
    const slots = placed(equalShards([0, 1, 2, 3]), 1);
    expect([0, 1, 2, 3].map((shard) => countOf(slots, shard))).toEqual([256, 256, 256, 256]);
  });

  test("the order of the shards does not matter", () => {
    fc.assert(
      fc.property(someWeightedShards.chain(reorderingOf), ({ as, or }) => {
        expect(placed(or)).toEqual(placed(as));
      }),
      RUNS,
    );
  });

  test("any load factor is either kept or returned as a problem", () => {
    fc.assert(
      fc.property(someWeightedShards, fc.double({ min: 0, max: 1.5, noNaN: true }), (shards, loadFactor) => {
        const capacities = slotCapacities(shards, loadFactor);
        const spare = [...capacities.values()].reduce((sum, capacity) => sum + capacity, 0);
        const result = placeSlots(shards, loadFactor);
        expect(result.ok).toBe(spare >= SLOT_COUNT);
        if (!result.ok) expect(result.problem).toContain(`capacity for ${spare} slots`);
        else
          for (const [shard, capacity] of capacities)
            expect(countOf(result.slots, shard)).toBeLessThanOrEqual(capacity);
      }),
      RUNS,
    );
  });
});

describe("with many shards or tiny weights", () => {
  const manyShards = fc
    .array(fc.constantFrom(0, 1e-9, 0.01, 0.25, 1, 1, 1, 8), { minLength: 2, maxLength: SHARDS_MAX, size: "max" })
    .filter((weights) => weights.some((weight) => weight > 0))
    .map((weights) => weights.map((weight, shard) => ({ shard, weight })));
  const withoutSlots = (shards: readonly WeightedShard[], slots: readonly number[]) =>
    shards.filter(({ shard, weight }) => weight > 0 && !slots.includes(shard));

  test("every shard has at least half of its share, and a share is at least one slot", () => {
    const most = equalShards([...Array(SHARDS_MAX).keys()]);
    fc.assert(
      fc.property(manyShards, (shards) => {
        const [slots, shares] = [placed(shards), slotShares(shards)];
        expect(withoutSlots(shards, slots)).toEqual([]);
        expect([...shares.values()].reduce((sum, share) => sum + share)).toBeCloseTo(SLOT_COUNT);
        for (const [shard, share] of shares) {
          expect(countOf(slots, shard)).toBeGreaterThanOrEqual(share / 2);
          expect(countOf(slots, shard)).toBeLessThanOrEqual(Math.ceil(LOAD_FACTOR * share + 1e-9));
        }
      }),
      { numRuns: 8, examples: [[most]] },
    );
  });

  test("an added shard gets a slot, and no other loses its last", () => {
    fc.assert(
      fc.property(manyShards, fc.constantFrom(1e-9, 1, 8), (shards, weight) => {
        const [before, all] = [placed(shards), [...shards, { shard: shards.length, weight }]];
        const { moves } = planMoves(all, before, new Set([shards.length]));
        const after = moves.reduce((slots, { slot, to }) => slots.with(slot, to), before);
        expect(withoutSlots(all, after)).toEqual([]);
      }),
      { numRuns: 5, examples: [[equalShards([0, 1]), 1e-9]] },
    );
  });
});
