// A resize: which shards it adds or drops, which slots it moves, and when it is refused.

import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { SLOT_COUNT } from "../../../routing/slots.ts";
import { candidateGeneration } from "../../../routing/topology/candidate.ts";
import { SHARDS_MAX } from "../../../routing/topology/cluster-config.ts";
import { LOAD_FACTOR } from "../../../routing/topology/placement.ts";
import { type Resize, remainingShards } from "../../../routing/topology/resize.ts";
import { withCompleted } from "../../../routing/topology/slot-moves.ts";
import { buildTopology, slotsOfShard, type Topology } from "../../../routing/topology/topology.ts";
import { changedTopology, successorProblem } from "../../../routing/topology/topology-change.ts";
import { parseTopology, SHARD_NUMBER_MAX } from "../../../routing/topology/topology-parser.ts";
import { scaled } from "../../support/effort.ts";

function seed(shards: number): Topology {
  return buildTopology({ cluster: "test", replicas: 3, regions: ["weur"], shards });
}

/** The planned document, which the Directory must accept. */
function planned(topology: Topology, shards: number, candidates?: Resize["candidates"]): Topology {
  const result = changedTopology(topology, { kind: "resize", shards, candidates });
  if (!result.ok) throw new Error(result.problem);
  expect(parseTopology(result.topology)).toMatchObject({ ok: true });
  expect(successorProblem(topology, result.topology)).toBeUndefined();
  return result.topology;
}

function completed(topology: Topology, moves = topology.moves ?? []): Topology {
  const result = withCompleted(topology, moves);
  if (!result.ok) throw new Error(result.problem);
  return result.topology;
}

describe("the plan of a resize", () => {
  test.each([
    [1, 16, 960],
    [1, 3, 682],
    [4, 5, 204],
    [1, SHARDS_MAX, 1_020],
  ])("from %i to %i shards moves %i slots in one epoch, all to new shards", (from, to, slots) => {
    const { epoch, moves = [], shards } = planned(seed(from), to);
    expect([epoch, shards.length, moves.length]).toEqual([1, to, slots]);
    expect(moves.filter((move) => move.to < from)).toEqual([]);
  });

  test("to fewer shards moves only the slots of the newest ones", () => {
    const before = seed(5);
    const after = planned(before, 3);
    const dropped = [3, 4].flatMap((shard) => slotsOfShard(before, shard));
    expect(new Set(after.moves?.map(({ slot }) => slot))).toEqual(new Set(dropped));
    expect(remainingShards(after)).toEqual([0, 1, 2]);
  });

  test("follows the ring: most slots go where a new cluster of that size would have them", () => {
    const { slots } = completed(planned(seed(1), 4));
    const ring = seed(4).slots;
    expect(slots.filter((owner, slot) => owner === ring[slot]).length).toBeGreaterThan(0.75 * SLOT_COUNT);
  });

  test("keeps every shard within the load bound, and none below half its share of the larger cluster", () => {
    const counts = fc.uniqueArray(fc.integer({ min: 1, max: 64 }), { minLength: 2, maxLength: 2 });
    fc.assert(
      fc.property(counts, ([first = 1, ...later]) => {
        let topology = seed(first);
        for (const count of later) {
          topology = completed(planned(topology, count));
          const loads = remainingShards(topology).map((shard) => slotsOfShard(topology, shard).length);
          expect(loads).toHaveLength(count);
          expect(Math.max(...loads)).toBeLessThanOrEqual(Math.ceil((LOAD_FACTOR * SLOT_COUNT) / count));
          expect(Math.min(...loads)).toBeGreaterThanOrEqual(SLOT_COUNT / Math.max(first, count) / 2);
        }
      }),
      { numRuns: scaled(15, 15) },
    );
  });
});

describe("a new shard", () => {
  test("is placed like the others", () => {
    const regions = ["weur", "enam", "apac"] as const;
    const spread = buildTopology({ cluster: "test", replicas: 3, regions, shards: 1 });
    const regionsIn = ({ shards }: Topology) => shards[1]?.replicas.map(({ region }) => region);
    expect(regionsIn(planned(seed(1), 2))).toEqual(["weur", "weur", "weur"]);
    expect(regionsIn(planned(spread, 2))).toEqual(regions);
  });

  test("lists the chosen candidates as its replicas", () => {
    const generation = candidateGeneration(0, 3);
    const { shards } = planned(seed(1), 3, [{ shard: 2, replica: 1, generation }]);
    expect(shards.slice(1).map(({ replicas }) => replicas.map((placed) => placed.generation))).toEqual([
      [2, 2, 2],
      [2, generation, 2],
    ]);
  });
});

describe("a resize is refused", () => {
  const generation = candidateGeneration(0, 0);
  const chosen = { shard: 2, replica: 0, generation };

  test.each<[string, Topology, Omit<Resize, "kind">, string]>([
    ["without shards", seed(2), { shards: 0 }, "invalid"],
    ["for half a shard", seed(2), { shards: 2.5 }, "invalid"],
    ["above the most shards", seed(2), { shards: SHARDS_MAX + 1 }, "invalid"],
    ["for the current number", seed(2), { shards: 2 }, "nothing_to_change"],
    ["once the shard numbers are used up", { ...seed(2), nextShard: SHARD_NUMBER_MAX }, { shards: 4 }, "invalid"],
    ["with a candidate for an old shard", seed(2), { shards: 3, candidates: [{ ...chosen, shard: 1 }] }, "invalid"],
    ["with two candidates for a replica", seed(2), { shards: 3, candidates: [chosen, chosen] }, "invalid"],
    ["with an ordinary generation", seed(2), { shards: 3, candidates: [{ ...chosen, generation: 1 }] }, "invalid"],
    [
      "with a candidate of a later epoch",
      seed(2),
      { shards: 3, candidates: [{ ...chosen, generation: candidateGeneration(1, 0) }] },
      "invalid",
    ],
  ])("%s", (_, topology, change, code) => {
    expect(changedTopology(topology, { kind: "resize", ...change })).toMatchObject({ ok: false, code });
  });

  test("while another one runs", () => {
    const running = planned(seed(1), 2);
    expect(changedTopology(running, { kind: "resize", shards: 4 })).toMatchObject({ code: "moves_pending" });
  });
});
