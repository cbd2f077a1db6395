// A Worker that contains Halo, with the exports of docs/use/install.md.

import { bytes, Halo } from "halo-cache";
import { cache } from "halo-cache/hono";
import { embedded, scheduled } from "halo-cache/worker";
import { Hono } from "hono";
import {
  areAbsent,
  areBinary,
  areValues,
  BINARY,
  BINARY_KEYS,
  type Calls,
  failingLoader,
  isValue,
  KEYS,
  LARGE,
  newUrls,
  nextKey,
  respond,
  SMALL,
} from "./calls.ts";

export { HaloAdmin, HaloDirectory, HaloEntrypoint, HaloReplica } from "halo-cache/worker";

const TTL = { ttlMs: 3_600_000 };
const BOUND = { consistency: { boundedMs: 3_600_000 } };
const BOTH = { ...TTL, ...BOUND };
/** The share of local reads that may go to a replica instead, because near cache entries have a maximum age. */
const REMOTE_SHARE_MAX = 0.05;

let remoteReadsLeft = KEYS.length;

function isMostlyLocal(isHit: boolean): boolean {
  remoteReadsLeft += isHit ? REMOTE_SHARE_MAX : -1;
  return remoteReadsLeft >= 0;
}

function isLocal(entry: { readonly value: unknown; readonly tier?: string | undefined } | undefined): boolean {
  return isMostlyLocal(entry?.tier === "isolate") && isValue(entry?.value);
}

const PAGE_URL = "https://shop.example.com/products/7";
const pages = new Hono()
  .use(cache({ halo: new Halo({ binding: embedded, ...BOUND }), ...TTL }))
  .get("*", (c) => c.html(SMALL.text));

/** Requests the cached page. The measured time includes Hono's own work, the request and reading the response. */
async function visitPage(): Promise<boolean> {
  const response = await pages.fetch(new Request(PAGE_URL));
  const isHit = response.headers.get("Cache-Status")?.endsWith("tier=isolate") === true;
  return (await response.text()) === SMALL.text && isMostlyLocal(isHit);
}

const CALLS: Calls<Halo> = {
  async seed(halo) {
    await halo.set("large", LARGE, TTL);
    await halo.setMany(
      KEYS.map((key) => [key, SMALL]),
      TTL,
    );
    await halo.setMany(
      BINARY_KEYS.map((key) => [key, BINARY]),
      bytes,
      TTL,
    );
  },
  local: async (halo) => isLocal(await halo.getEntry(nextKey(), BOUND)),
  localHit: async (halo) => isLocal(await halo.getOrSetEntry(nextKey(), failingLoader, BOTH)),
  page: visitPage,
  get: async (halo) => isValue(await halo.get(nextKey())),
  hit: async (halo) => isValue(await halo.getOrSet(nextKey(), failingLoader, TTL)),
  put: (halo) => halo.set(`put:${nextKey()}`, SMALL, TTL),
  many: async (halo) => areValues(await halo.getMany(KEYS)),
  manyBytes: async (halo) => areBinary(await halo.getMany(BINARY_KEYS, bytes)),
  manyMiss: async (halo) => areAbsent(await halo.getMany(newUrls())),
  getLarge: async (halo) => isValue(await halo.get("large"), LARGE),
  putLarge: (halo) => halo.set("put:large", LARGE, TTL),
};

export default { scheduled, fetch: ({ url }: Request) => respond(url, new Halo({ binding: embedded }), CALLS) };
