// `npm run bench -- eviction`: how many requests a full cache answers with Halo's eviction, with LRU, and with the best
// possible choice. It simulates the requests without processes or a clock, so the figures are the same on every
// machine. Exit status 0: Halo answers more than LRU.

import { LRUCache } from "lru-cache";
import { SeededRandom, zipf } from "../../tools/load/seeded-random.ts";
import { command, JSON_FILE, whole, writeJson } from "../harness/command.ts";
import { align } from "../harness/statistics.ts";
import { type Cache, haloCache } from "./halo-cache.ts";

const KEYS = 100_000;
const CAPACITY = 5_000;
/** Exponents of Zipf's law. The higher, the more requests go to the most popular keys. */
const SKEWS = [0.7, 0.99, 1.2];

const OPTIONS = { requests: whole(300_000, "requests for each skew"), json: JSON_FILE };

export const eviction = command("eviction", OPTIONS, ({ requests, json }) => {
  const figures = SKEWS.map((skew) => {
    const draw = zipf(KEYS, skew);
    const random = new SeededRandom(1);
    const keys = Uint32Array.from({ length: requests }, () => draw(random));
    const percent = (cache: Cache) => Math.round((keys.filter(cache).length / requests) * 1_000) / 10;
    return {
      skew,
      lru: percent(lruCache(CAPACITY)),
      halo: percent(haloCache(KEYS, CAPACITY)),
      optimum: percent(optimalCache(keys, CAPACITY)),
    };
  });
  const rows = figures.map((each) => Object.values(each).map(String));
  console.log(align([["zipf", "LRU, %", "Halo, %", "optimum, %"], ...rows], "right"));
  writeJson(json, { requests, figures });
  return figures.every(({ lru, halo }) => halo > lru) ? 0 : 1;
});

export function lruCache(capacity: number): Cache {
  const stored = new LRUCache<number, true>({ max: capacity });
  return (key) => {
    const isHit = stored.get(key) === true;
    if (!isHit) stored.set(key, true);
    return isHit;
  };
}

/**
 * Creates a cache with Belady's algorithm, which knows the future: it evicts the key whose next request is furthest
 * away. Call the cache with the keys of `requests`, in order.
 */
export function optimalCache(requests: Uint32Array, capacity: number): Cache {
  const nextRequest = new Map<number, number>();
  const nextOfSameKey = new Uint32Array(requests.length);
  for (let at = requests.length - 1; at >= 0; at--) {
    const key = requests[at] ?? 0;
    nextOfSameKey[at] = nextRequest.get(key) ?? requests.length;
    nextRequest.set(key, at);
  }
  /** For each position in `requests`: 1 if the cache holds the key at the time of this request. */
  const isHeldFor = new Uint8Array(requests.length);
  let at = 0;
  let held = 0;
  let furthest = 0;
  return () => {
    const isHit = isHeldFor[at] === 1;
    const next = nextOfSameKey[at] ?? 0;
    at += 1;
    if (isHit) held -= 1;
    if (next === requests.length) return isHit;
    isHeldFor[next] = 1;
    held += 1;
    furthest = Math.max(furthest, next);
    if (held <= capacity) return isHit;
    furthest = isHeldFor.lastIndexOf(1, furthest);
    isHeldFor[furthest] = 0;
    held -= 1;
    return isHit;
  };
}
