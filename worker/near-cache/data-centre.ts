// Keeps entries in the Cache API of the data centre, which its isolates share. Each entry has a URL that no client can
// request, made of the stored key, including its namespace.

import { encodeKey } from "../../common/keys/key-path.ts";
import { NEAR_CACHE_AGE_MS_MAX } from "../../settings/near-cache-age.ts";
import type { SharedNearCache } from "./near-client.ts";
import { decodeSharedEntry, encodeSharedEntry } from "./shared-form.ts";

/** The host in the URLs of entries. RFC 6761 guarantees that it does not exist. */
const ORIGIN = "https://near-cache.halo.invalid/";
/** Lets the cache keep an entry for NEAR_CACHE_AGE_MS_MAX, rounded up because the cache counts in whole seconds. */
const CACHE_CONTROL = `max-age=${Math.ceil(NEAR_CACHE_AGE_MS_MAX / 1_000)}`;

/** `openCache`: opens a cache that no other cluster or deployment uses. */
export function dataCentreCache(openCache: () => Promise<Cache>): SharedNearCache {
  const urlOf = (key: string) => `${ORIGIN}${encodeKey(key)}`;
  return {
    async get(key) {
      const found = await (await openCache()).match(urlOf(key));
      return found === undefined ? undefined : decodeSharedEntry(new Uint8Array(await found.arrayBuffer()));
    },
    async put(key, entry) {
      const headers = { "Cache-Control": CACHE_CONTROL, "Content-Type": "application/octet-stream" };
      await (await openCache()).put(urlOf(key), new Response(encodeSharedEntry(entry), { headers }));
    },
    async delete(key) {
      await (await openCache()).delete(urlOf(key));
    },
  };
}
