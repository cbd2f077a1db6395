import { expect, test } from "vitest";
import { needToStore, type Stored, shardsAfterOneStep } from "../../../routing/autopilot/stored.ts";
import { THRESHOLDS } from "../../../routing/autopilot/thresholds.ts";

const FILLED = { usedBytes: 97, keptBytes: 0, budgetBytes: 100, namespaces: [] };
const shardsOf = (stored: Stored) => needToStore(stored, THRESHOLDS).shards;

test("a filled cache needs one shard, and a large one gets there in steps", () => {
  expect(shardsOf(Array(64).fill(FILLED))).toBe(1);
  expect([64, 16, 8].map((shards) => shardsAfterOneStep(Array(shards).fill(FILLED)))).toEqual([32, 5, 1]);
});

test.for([
  [[0.2, 0.2, 0.2, 0.2], 1],
  [[0.3, 0.3, 0.3, 0.3], 2],
  [[0.75, 0.15, 0.15, 0.15], 4],
] as const)("a namespace with the shares %j of its quota needs %i shards", ([shares, shards]) => {
  const stored = shares.map((quotaShare) => ({ ...FILLED, namespaces: [{ namespace: "app", quotaShare }] }));
  expect(shardsOf(stored)).toBe(shards);
});

test("many namespaces need several shards, unless all shards have the same ones", () => {
  const shardWith = (prefix: string) => ({
    ...FILLED,
    namespaces: Array.from({ length: 1_500 }, (_, at) => ({ namespace: `${prefix}${at}`, quotaShare: 0 })),
  });
  expect(shardsOf(["a", "b"].map(shardWith))).toBe(2);
  expect(shardsOf(["a", "a"].map(shardWith))).toBe(1);
});
