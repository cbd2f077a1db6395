// Keeps copies in the Cache API of the data centre, which its isolates share. Each copy has a URL that no client can
// request, made of the cluster's name and the stored key, including its namespace.

import { COPY_MS_MAX } from "../../settings/near-cache-age.ts";
import type { SharedCopies } from "./near-client.ts";
import { decodeCopy, encodeCopy } from "./shared-form.ts";

const CACHE_NAME = "halo-l1";
/** The host in the URLs of copies. RFC 6761 guarantees that it does not exist. */
const ORIGIN = "https://l1.halo.invalid/";
/** Lets the cache keep a copy for COPY_MS_MAX, rounded up because the cache counts in whole seconds. */
const CACHE_CONTROL = `max-age=${Math.ceil(COPY_MS_MAX / 1_000)}`;

export function dataCentreCopies(cluster: string): SharedCopies {
  const urlOf = (key: string) => `${ORIGIN}${encodeURIComponent(cluster)}/${encodeURIComponent(key)}`;
  return {
    async get(key) {
      const found = await (await caches.open(CACHE_NAME)).match(urlOf(key));
      return found === undefined ? undefined : decodeCopy(new Uint8Array(await found.arrayBuffer()));
    },
    async put(key, copy) {
      const headers = { "Cache-Control": CACHE_CONTROL, "Content-Type": "application/octet-stream" };
      await (await caches.open(CACHE_NAME)).put(urlOf(key), new Response(encodeCopy(copy), { headers }));
    },
    async delete(key) {
      await (await caches.open(CACHE_NAME)).delete(urlOf(key));
    },
  };
}
