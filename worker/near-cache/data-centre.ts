// Keeps entries in the Cache API of the data centre, which its isolates share. Each entry has a URL that no client can
// request, made of the cluster's name and the stored key, including its namespace.

import { encodeKey } from "../../common/keys/key-path.ts";
import { NEAR_CACHE_AGE_MS_MAX } from "../../settings/near-cache-age.ts";
import type { SharedNearCache } from "./near-client.ts";
import { decodeSharedEntry, encodeSharedEntry } from "./shared-form.ts";

const CACHE_NAME = "halo-near-cache";
/** The host in the URLs of entries. RFC 6761 guarantees that it does not exist. */
const ORIGIN = "https://near-cache.halo.invalid/";
/** Lets the cache keep an entry for NEAR_CACHE_AGE_MS_MAX, rounded up because the cache counts in whole seconds. */
const CACHE_CONTROL = `max-age=${Math.ceil(NEAR_CACHE_AGE_MS_MAX / 1_000)}`;

export function dataCentreCache(cluster: string): SharedNearCache {
  const urlOf = (key: string) => `${ORIGIN}${encodeURIComponent(cluster)}/${encodeKey(key)}`;
  return {
    async get(key) {
      const found = await (await caches.open(CACHE_NAME)).match(urlOf(key));
      return found === undefined ? undefined : decodeSharedEntry(new Uint8Array(await found.arrayBuffer()));
    },
    async put(key, entry) {
      const headers = { "Cache-Control": CACHE_CONTROL, "Content-Type": "application/octet-stream" };
      await (await caches.open(CACHE_NAME)).put(urlOf(key), new Response(encodeSharedEntry(entry), { headers }));
    },
    async delete(key) {
      await (await caches.open(CACHE_NAME)).delete(urlOf(key));
    },
  };
}
