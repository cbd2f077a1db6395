// Caches to compare Halo's eviction with: LRU, and the optimum.

import { LRUCache } from "lru-cache";
import type { Cache } from "./halo-cache.ts";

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
