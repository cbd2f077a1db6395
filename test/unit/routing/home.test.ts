// Where replicas belong, and which of them have to move.

import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { homeOf, isSpread, regionsOfShard, relocations } from "../../../routing/regions/home.ts";
import { REGIONS } from "../../../routing/regions/region.ts";

const placed = (...regions: readonly string[]) => regions.map((region, replica) => ({ replica, region }));

describe("the regions of a shard", () => {
  test("are the home alone, or the home and its neighbours", () => {
    expect(regionsOfShard("weur", "home", 3)).toEqual(["weur", "weur", "weur"]);
    expect(regionsOfShard("weur", "spread", 3)).toEqual(["weur", "eeur", "enam"]);
    expect(regionsOfShard("enam", "spread", 3)).toEqual(["enam", "wnam", "weur"]);
    expect(regionsOfShard("apac", "spread", 3)).toEqual(["apac", "apac-se", "apac-ne"]);
  });

  test("have none beside the home in which the platform starts no objects", () => {
    for (const home of REGIONS) {
      const others = regionsOfShard(home, "spread", 5).slice(1);
      expect(others.filter((region) => ["sam", "afr", "me", home].includes(region))).toEqual([]);
    }
  });
});

test("the home is where most replicas live", () => {
  expect(homeOf(placed("enam", "weur", "weur"))).toBe("weur");
  expect(homeOf(placed("enam", "weur", "apac"))).toBe("enam");
});

test("a cluster is spread if no shard has two replicas in a region", () => {
  const apart = { replicas: placed("weur", "enam", "apac") };
  expect(isSpread([apart, { replicas: placed("weur") }])).toBe(true);
  expect(isSpread([apart, { replicas: placed("weur", "enam", "weur") }])).toBe(false);
  expect(isSpread([{ replicas: placed("weur") }])).toBe(false);
});

describe("a move of the home", () => {
  test("leaves replicas alone that are there", () => {
    expect(relocations(placed("weur", "enam", "weur"), regionsOfShard("enam", "home", 3))).toEqual([
      { replica: 0, from: "weur", to: "enam" },
      { replica: 2, from: "weur", to: "enam" },
    ]);
    expect(relocations(placed("enam", "enam", "enam"), regionsOfShard("weur", "spread", 3))).toEqual([
      { replica: 1, from: "enam", to: "weur" },
      { replica: 2, from: "enam", to: "eeur" },
    ]);
  });

  test("ends with exactly the wanted regions", () => {
    const region = fc.constantFrom(...REGIONS);
    fc.assert(
      fc.property(
        fc.array(fc.tuple(region, region), { minLength: 1, maxLength: 5 }).map((pairs) => ({
          before: placed(...pairs.map(([from]) => from)),
          wanted: pairs.map(([, to]) => to),
        })),
        ({ before, wanted }) => {
          const moves = relocations(before, wanted);
          const after = before.map(
            ({ replica, region }) => moves.find((move) => move.replica === replica)?.to ?? region,
          );
          expect(after.toSorted()).toEqual(wanted.toSorted());
          expect(moves.every(({ from, to }) => from !== to)).toBe(true);
        },
      ),
    );
  });
});
