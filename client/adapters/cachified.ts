// A cache for cachified: `cachified({ cache: haloCache(halo), key, getFreshValue })`.

import { type Halo, json, type Lifetime } from "../index.ts";
import { keyOf } from "./keys.ts";
import { lifetimeUntil } from "./lifetime.ts";

/** What cachified stores: the value and its timing, in milliseconds. `null` means no limit. */
interface CacheEntry {
  readonly metadata: { readonly createdTime: number; readonly ttl?: number | null; readonly swr?: number | null };
  readonly value: unknown;
}

export function haloCache(halo: Halo) {
  return {
    name: "Halo",
    get: async (key: string) => await halo.get(await keyOf(key), json<CacheEntry>()),
    set: async (key: string, entry: CacheEntry) => {
      await halo.set(await keyOf(key), entry, json(), lifetimeOf(entry));
    },
    delete: async (key: string) => await halo.delete(await keyOf(key)),
  };
}

/** Returns how long to store the entry: until cachified no longer serves it as stale. */
function lifetimeOf({ metadata: { createdTime, ttl, swr = 0 } }: CacheEntry): Lifetime {
  if (ttl === undefined || ttl === null || swr === null) return {};
  return lifetimeUntil(createdTime + ttl + swr);
}
