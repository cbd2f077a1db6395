// Which adapters write evictable values. Only a value that has another source may be evictable.

import { BentoCache, bentostore } from "bentocache";
import { Hono } from "hono";
import { describe, expect, test } from "vitest";
import { haloSessionDriver } from "../../../client/adapters/astro.ts";
import { haloDriver as bentoDriver, HaloDriver } from "../../../client/adapters/bentocache.ts";
import { haloStorage } from "../../../client/adapters/better-auth.ts";
import { haloCache as cachified } from "../../../client/adapters/cachified.ts";
import { cache } from "../../../client/adapters/hono.ts";
import { httpCache } from "../../../client/adapters/http.ts";
import { KeyvHalo } from "../../../client/adapters/keyv.ts";
import { haloIncrementalCache, haloTagCache } from "../../../client/adapters/opennext.ts";
import { haloSessionStorage, type SessionStrategy } from "../../../client/adapters/react-router.ts";
import unstorage from "../../../client/adapters/unstorage.ts";
import { type ClientOptions, type Halo, HaloFullError } from "../../../client/index.ts";
import { haloKV } from "../../../client/kv/index.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { clientOf } from "../client/connect.ts";
import { TestEdge } from "../client/test-edge.ts";

type Write = (halo: Halo) => Promise<unknown>;

const THROWS = { onUnavailable: "throw" } as const;
const FULL = { status: 507, slug: "storage-full" };
const PAGE = "https://site.test/page";
const page = () => new Response("page", { headers: { "Cache-Control": "max-age=60" } });
const next = (halo: Halo) => haloIncrementalCache({ halo: () => halo });

function routerSessions(halo: Halo) {
  const create = (strategy: SessionStrategy<object>) => ({ strategy, getSession: async () => ({ data: {} }) });
  return haloSessionStorage(create, { halo, cookie: {} }).strategy;
}

/** Returns the kinds of value that `write` leaves in the namespace. */
async function kindsAfter(write: Write, options: ClientOptions = {}, namespace?: string): Promise<string[]> {
  const halo = createTestHalo(options);
  await write(halo);
  const { items } = await (namespace === undefined ? halo : halo.namespace(namespace)).scanPage();
  return [...new Set(items.map(({ evictable }) => (evictable ? "evictable" : "kept")))];
}

describe.each<[string, Write]>([
  ["Keyv set", (halo) => new KeyvHalo(halo).set("k", "v")],
  ["Keyv setMany", (halo) => new KeyvHalo(halo).setMany([{ key: "k", value: "v" }])],
  ["BentoCache", (halo) => new HaloDriver({ halo }).set("k", "v")],
  ["cachified", (halo) => cachified(halo).set("k", { value: 1, metadata: { createdTime: 0 } })],
  ["unstorage with cache, setItem", (halo) => unstorage({ halo, cache: true }).setItem("k", "v")],
  ["unstorage with cache, setItems", (halo) => unstorage({ halo, cache: true }).setItems([{ key: "k", value: "v" }])],
  ["unstorage with cache, setItemRaw", (halo) => unstorage({ halo, cache: true }).setItemRaw("k", Uint8Array.of(1))],
])("%s", (_, write) => {
  test("writes an evictable value", async () => {
    expect(await kindsAfter(write)).toEqual(["evictable"]);
  });

  test("writes a kept value if its client throws", async () => {
    expect(await kindsAfter(write, THROWS)).toEqual(["kept"]);
  });
});

test.each<[string, Write]>([
  ["getOrSet", (halo) => halo.getOrSet("k", () => 1)],
  ["cache.put", (halo) => httpCache(halo).put(PAGE, page())],
  ["cache.fetch", async (halo) => (await httpCache(halo).fetch(PAGE, { fetch: page })).text()],
  ["Hono", async (halo) => (await new Hono().use(cache({ halo })).all("*", page).request(PAGE)).text()],
  ["OpenNext", (halo) => next(halo).set("k", 1)],
  ["OpenNext's delete", (halo) => next(halo).delete("k")],
])("%s writes evictable values even if its client throws", async (_, write) => {
  expect([await kindsAfter(write), await kindsAfter(write, THROWS)]).toEqual([["evictable"], ["evictable"]]);
});

test.each<[string, Write, string?]>([
  ["unstorage", (halo) => unstorage({ halo }).setItem("k", "v")],
  ["unstorage's setItems", (halo) => unstorage({ halo }).setItems([{ key: "k", value: "v" }])],
  ["OpenNext's tag cache", (halo) => haloTagCache({ halo: () => halo }).writeTags(["t", { tag: "u", stale: 1 }])],
  ["Astro", (halo) => haloSessionDriver({ halo })().setItem("k", "v")],
  ["React Router", (halo) => routerSessions(halo).createData({ user: 1 })],
  ["Better Auth", (halo) => haloStorage(halo).set("token", "{}", 60), "kv.better-auth"],
  ["KV", (halo) => haloKV(halo).put("k", "v"), "kv"],
])("%s writes kept values", async (_, write, namespace) => {
  expect(await kindsAfter(write, {}, namespace)).toEqual(["kept"]);
});

test("BentoCache keeps the record of deleteByTag, without which its entries would be valid again", async () => {
  const halo = createTestHalo();
  const bento = new BentoCache({ default: "halo", stores: { halo: bentostore().useL2Layer(bentoDriver({ halo })) } });
  for (const one of [bento, bento.namespace("shop")]) {
    await one.set({ key: "user", value: 1, tags: ["users"] });
    await one.deleteByTag({ tags: ["users"] });
  }
  const { items } = await halo.scanPage();
  expect(Object.fromEntries(items.map(({ key, evictable }) => [key, evictable === true]))).toEqual({
    "bentocache:user": true,
    "bentocache:___bc:t:users": false,
    "bentocache:shop:user": true,
    "bentocache:shop:___bc:t:users": false,
  });
});

describe("after a write that finds no space", () => {
  /** Writes a key twice, and refuses the second write. Returns its result, and the value that remains. */
  async function refused(set: (halo: Halo, key: string, value: string) => Promise<unknown>, key: string, options = {}) {
    const edge = new TestEdge();
    const halo = clientOf(edge, { onError() {}, ...options });
    await set(halo, key, "old");
    edge.failNext(FULL);
    return [await set(halo, key, "new").catch((error: unknown) => error), await edge.text(key)];
  }
  const bento = (halo: Halo, key: string, value: string) => new HaloDriver({ halo }).set(key, value);

  describe.each([
    ["Keyv", (halo: Halo, key: string, value: string) => new KeyvHalo(halo).set(key, value), false],
    ["BentoCache", bento, false],
    [
      "unstorage",
      (halo: Halo, key: string, value: string) => unstorage({ halo, cache: true }).setItem(key, value),
      undefined,
    ],
  ])("%s", (_, set, result) => {
    test("deletes the earlier value", async () => {
      expect(await refused(set, "k")).toEqual([result, undefined]);
    });

    test("rejects and keeps the earlier value if its client throws", async () => {
      expect(await refused(set, "k", THROWS)).toEqual([expect.any(HaloFullError), "old"]);
    });
  });

  test("BentoCache rejects, and keeps the earlier record of a tag", async () => {
    expect(await refused(bento, "___bc:t:users")).toEqual([expect.any(HaloFullError), "old"]);
  });
});
