// Compares the hit ratio of a full cache under Halo's eviction with LRU and with the optimum.

import { expect, test } from "vitest";
import { SeededRandom } from "../../../../tools/load/seeded-random.ts";
import { haloCache } from "../../../support/eviction/halo-cache.ts";
import { lruCache, optimalCache } from "../../../support/eviction/reference-caches.ts";

test("LRU and the optimum match results that were computed by hand", () => {
  const requests = Uint32Array.from([1, 2, 1, 3, 1, 2]);
  const hits = (cache: (key: number) => boolean) => Array.from(requests, (key) => (cache(key) ? "H" : ".")).join("");
  expect(hits(lruCache(2))).toBe("..H.H.");
  // Key 3 is never requested again, so the optimum does not keep it.
  expect(hits(optimalCache(requests, 2))).toBe("..H.HH");
});

test("Halo beats LRU if some keys are more popular, and the optimum beats both", () => {
  const random = new SeededRandom(3);
  // Low key numbers are more popular.
  const requests = Uint32Array.from({ length: 30_000 }, () => random.below(1 + random.below(1 + random.below(1_000))));
  const caches = [lruCache(100), haloCache(1_000, 100), optimalCache(requests, 100)];
  const [lru = 0, halo = 0, optimum = 0] = caches.map((cache) => requests.filter((key) => cache(key)).length);
  expect(halo).toBeGreaterThan(lru);
  expect(optimum).toBeGreaterThan(halo);
});
