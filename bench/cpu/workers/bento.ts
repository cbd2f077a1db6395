// A hit in BentoCache's memory layer, as the reference for a local hit.

import { BentoCache, bentostore } from "bentocache";
import { memoryDriver } from "bentocache/drivers/memory";
import { type Calls, failingLoader, isValue, KEYS, nextKey, respond, SMALL } from "./calls.ts";

const open = () => new BentoCache({ default: "l1", stores: { l1: bentostore().useL1Layer(memoryDriver()) } });
let opened: ReturnType<typeof open> | undefined;

const CALLS: Calls<ReturnType<typeof open>> = {
  seed: (cache) => Promise.all(KEYS.map((key) => cache.set({ key, value: SMALL, ttl: "1h" }))),
  local: async (cache) => isValue(await cache.get({ key: nextKey() })),
  localHit: async (cache) => isValue(await cache.getOrSet({ key: nextKey(), factory: failingLoader, ttl: "1h" })),
};

export default {
  fetch({ url }: Request) {
    opened ??= open();
    return respond(url, opened, CALLS);
  },
};
