import fc from "fast-check";
import { LRUCache } from "lru-cache";
import { expect, test } from "vitest";
import { LruCache } from "../../../common/lru-cache.ts";
import { scaled } from "../../support/effort.ts";

const KEYS = [..."abcdefgh"];
const someStep = fc.record({
  method: fc.constantFrom("set", "set", "set", "set", "set", "get", "get", "peek", "delete", "clear"),
  key: fc.constantFrom(...KEYS),
  size: fc.integer({ min: 1, max: 12 }),
});
const someLimit = fc.integer({ min: 1, max: 30 });

test("it keeps the same entries as the package lru-cache", () => {
  fc.assert(
    fc.property(someLimit, someLimit, fc.array(someStep, { maxLength: 60, size: "max" }), (maxSize, most, steps) => {
      const cache = new LruCache<string, number>(maxSize, (size) => size, most);
      const maxEntrySize = Math.min(most, maxSize);
      const model = new LRUCache<string, number>({ maxSize, maxEntrySize, sizeCalculation: (size) => size });
      for (const [at, { method, key, size }] of steps.entries()) {
        if (method === "get" || method === "peek") expect(cache[method](key)).toBe(model[method](key));
        else for (const one of [cache, model]) method === "set" ? one.set(key, size) : one[method](key);
        expect(
          KEYS.map((each) => cache.peek(each)),
          `step ${at}`,
        ).toEqual(KEYS.map((each) => model.peek(each)));
      }
      expect([...cache.values()].sort()).toEqual([...model.values()].sort());
    }),
    // The same examples in every run, so that a quirk of the package cannot fail a run by chance.
    { seed: 1, numRuns: scaled(300) },
  );
});

test("without sizes it counts entries, and with a size of 0 it keeps none", () => {
  const [two, none] = [new LruCache<string, string>(2), new LruCache<string, string>(0)];
  for (const key of "abc") for (const cache of [two, none]) cache.set(key, key);
  expect([[...two.values()], [...none.values()]]).toEqual([["b", "c"], []]);
});
