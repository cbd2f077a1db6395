// A batch hashes only the last row that it writes for each key, and the state's hash does not show the difference.

import { expect, onTestFinished, test, vi } from "vitest";
import { RangeHashes } from "../../../durable/store/range-hashes.ts";
import { append, OneShard, put, remove, START_MS } from "./one-shard.ts";

test("500 appends to one key in a batch hash its value once", () => {
  const { store } = new OneShard();
  const added = vi.spyOn(RangeHashes.prototype, "added");
  onTestFinished(() => added.mockRestore());
  store.apply({ stampMs: START_MS, mutations: Array.from({ length: 500 }, () => append("log", "line")) });
  expect(added.mock.calls.map(([row]) => row.value.length)).toEqual([2_000]);
});

test("the state has the same hash wherever the batches end", () => {
  const mutations = [
    put("a", "1"),
    append("a", "2"),
    put("b", "3"),
    remove("a"),
    append("b", "4"),
    put("a", "5"),
    remove("b"),
  ];
  const hashes = mutations.map((_, end) => {
    const { store } = new OneShard();
    for (let at = 0; at < mutations.length; at += end + 1)
      store.apply({ stampMs: START_MS, mutations: mutations.slice(at, at + end + 1) });
    return store.stateHash();
  });
  expect(new Set(hashes).size).toBe(1);
  expect(hashes).not.toContain(new OneShard().store.stateHash());
});
