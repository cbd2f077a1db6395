// The table in docs/use/outages.md: what each call of an adapter does while Halo hangs.

import { Hono } from "hono";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { haloSessionDriver } from "../../../client/adapters/astro.ts";
import { HaloDriver } from "../../../client/adapters/bentocache.ts";
import { haloStorage } from "../../../client/adapters/better-auth.ts";
import { haloCache as cachified } from "../../../client/adapters/cachified.ts";
import { cache } from "../../../client/adapters/hono.ts";
import { HaloStore } from "../../../client/adapters/hono-rate-limiter.ts";
import { httpCache } from "../../../client/adapters/http.ts";
import { KeyvHalo } from "../../../client/adapters/keyv.ts";
import { haloIncrementalCache, haloTagCache } from "../../../client/adapters/opennext.ts";
import { haloSessionStorage, type SessionStrategy } from "../../../client/adapters/react-router.ts";
import unstorage from "../../../client/adapters/unstorage.ts";
import { type ClientOptions, Halo, type LimitFallbackOptions } from "../../../client/index.ts";
import { haloKV } from "../../../client/kv/index.ts";
import { FALLBACK_AFTER_MS } from "../../../client/requests/fallback.ts";
import { INLINE_BYTES_MAX } from "../../../client/responses/record.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { later, pass, timed } from "../../support/fake-time.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers().restoreAllMocks());

const PAGE = "https://site.test/page";
const ENTRY = { value: 1, metadata: { createdTime: 0 } };
const page = () => new Response("page", { headers: { "Cache-Control": "max-age=60" } });
const next = (halo: Halo) => haloIncrementalCache({ halo: () => halo });
const RULE = { window: 60, max: 5 };

function limiter(halo: Halo, limit: unknown, options?: LimitFallbackOptions): HaloStore {
  const store = new HaloStore(halo, { prefix: "api", ...options });
  store.init({ windowMs: 60_000, limit });
  return store;
}

function routerSessions(halo: Halo) {
  const create = (strategy: SessionStrategy<object>) => ({ strategy, getSession: async () => ({ data: {} }) });
  return haloSessionStorage(create, { halo, cookie: {} }).strategy;
}

async function throughHono(halo: Halo, method = "GET") {
  const response = await new Hono().use(cache({ halo })).all("*", page).request(PAGE, { method });
  return `${await response.text()} ${response.headers.get("cache-status")}`;
}

function hanging(options?: ClientOptions) {
  const binding = { request: () => new Promise<never>(() => undefined) };
  const onError = vi.fn();
  return { onError, halo: () => new Halo({ binding, onError, ...options }) };
}

type Use = (halo: Halo) => Promise<unknown>;

test.each<[string, Use, unknown]>([
  ["Keyv get", (halo) => new KeyvHalo(halo).get("k"), undefined],
  ["Keyv getMany", (halo) => new KeyvHalo(halo).getMany(["k"]), [undefined]],
  ["Keyv has", (halo) => new KeyvHalo(halo).has("k"), false],
  ["Keyv set", (halo) => new KeyvHalo(halo).set("k", "v"), false],
  ["Keyv setMany", (halo) => new KeyvHalo(halo).setMany([{ key: "k", value: "v" }]), [false]],
  ["Keyv hasMany", (halo) => new KeyvHalo(halo).hasMany(["k"]), [false]],
  ["BentoCache get", (halo) => new HaloDriver({ halo }).get("k"), undefined],
  ["BentoCache set", (halo) => new HaloDriver({ halo }).set("k", "v"), false],
  ["cachified get", (halo) => cachified(halo).get("k"), undefined],
  ["cachified set", (halo) => cachified(halo).set("k", ENTRY), undefined],
  ["unstorage as a cache", (halo) => unstorage({ halo, cache: true }).getItem("k"), null],
  ["OpenNext get", (halo) => next(halo).get("k"), null],
  ["OpenNext set", (halo) => next(halo).set("k", 1), undefined],
  ["cache.match", (halo) => httpCache(halo).match(PAGE), undefined],
  ["cache.put", (halo) => httpCache(halo).put(PAGE, page()), undefined],
  ["fetch", async (halo) => (await httpCache(halo).fetch(PAGE, { fetch: page })).text(), "page"],
  ["Hono", throughHono, expect.stringMatching(/^page Halo; fwd=bypass; detail=halo-/)],
  [
    "a limiter that allows",
    (halo) => limiter(halo, 5, { onUnavailable: "allow" }).increment("k"),
    expect.objectContaining({ totalHits: 1 }),
  ],
  [
    "a limiter that refuses",
    (halo) => limiter(halo, 5, { onUnavailable: "refuse" }).increment("k"),
    expect.objectContaining({ totalHits: 6 }),
  ],
  [
    "a limiter with a function that refuses",
    (halo) => limiter(halo, () => 5, { onUnavailable: "refuse" }).increment("k"),
    expect.objectContaining({ totalHits: 2 ** 53 }),
  ],
  ["a refund", (halo) => limiter(halo, 5).decrement("k"), undefined],
  [
    "Better Auth allows",
    (halo) => haloStorage(halo, { onUnavailable: "allow" }).consume("k", RULE),
    { allowed: true, retryAfter: null },
  ],
  [
    "Better Auth refuses",
    (halo) => haloStorage(halo, { onUnavailable: "refuse" }).consume("k", RULE),
    { allowed: false, retryAfter: 5 },
  ],
])("%s falls back after the wait, and then at once", async (_, use, result) => {
  const { halo, onError } = hanging();
  expect(await timed(use(halo()))).toEqual({ result, ms: FALLBACK_AFTER_MS });
  expect(await timed(use(halo()))).toEqual({ result, ms: 0 });
  expect(onError).toHaveBeenCalledTimes(2);
});

test.each<[string, Use, number?]>([
  ["Keyv delete", (halo) => new KeyvHalo(halo).delete("k")],
  ["Keyv deleteMany", (halo) => new KeyvHalo(halo).deleteMany(["k"])],
  ["Keyv clear", (halo) => new KeyvHalo(halo.namespace("users")).clear()],
  ["Keyv iterator", (halo) => new KeyvHalo(halo).iterator().next()],
  ["BentoCache pull", (halo) => new HaloDriver({ halo }).pull("k")],
  ["BentoCache's record of a tag", (halo) => new HaloDriver({ halo }).set("___bc:t:users", "1")],
  ["cachified delete", (halo) => cachified(halo).delete("k")],
  ["unstorage getItem", (halo) => unstorage({ halo }).getItem("k")],
  ["unstorage setItem", (halo) => unstorage({ halo }).setItem("k", "v")],
  ["unstorage setItems", (halo) => unstorage({ halo }).setItems([{ key: "k", value: "v" }])],
  ["unstorage as a cache, removeItem", (halo) => unstorage({ halo, cache: true }).removeItem("k")],
  ["OpenNext delete", (halo) => next(halo).delete("k")],
  ["OpenNext writeTags", (halo) => haloTagCache({ halo: () => halo }).writeTags(["t"])],
  ["OpenNext isStale", (halo) => haloTagCache({ halo: () => halo }).isStale(["t"]), 0],
  ["cache.delete", (halo) => httpCache(halo).delete(PAGE)],
  ["Astro", (halo) => haloSessionDriver({ halo })().getItem("k")],
  ["React Router", (halo) => routerSessions(halo).readData("k")],
  ["Better Auth get", (halo) => haloStorage(halo, { onUnavailable: "allow" }).get("k")],
  ["Better Auth consume", (halo) => haloStorage(halo).consume("k", RULE)],
  ["a limiter", (halo) => limiter(halo, 5).increment("k")],
  ["the reset of a limiter that allows", (halo) => limiter(halo, 5, { onUnavailable: "allow" }).resetKey("k")],
  ["KV get", (halo) => haloKV(halo).get("k")],
  ["KV put", (halo) => haloKV(halo).put("k", "v")],
])("%s rejects promptly, even while caches skip Halo", async (_, use, ms = 4_000) => {
  const { halo } = hanging();
  await timed(halo().getOrSet("k", () => 1));
  const result = expect.objectContaining({ message: expect.stringMatching(/no reply|not sent in time/) });
  expect(await timed(use(halo()))).toEqual({ result, ms });
});

test("a cache adapter is a store if its client throws", async () => {
  const { halo } = hanging({ onUnavailable: "throw" });
  expect(await timed(new KeyvHalo(halo()).get("k"))).toMatchObject({ result: { slug: "timeout" }, ms: 4_000 });
});

test("a change says that it could not invalidate its URL", async () => {
  const result = "page Halo; fwd=method; detail=not-invalidated";
  expect(await timed(throughHono(hanging().halo(), "POST"))).toEqual({ result, ms: FALLBACK_AFTER_MS });
});

describe("a cold start that outlasts the wait", () => {
  function cold() {
    const memory = createTestHalo();
    const started = new Promise((resolve) => setTimeout(resolve, 3_000));
    const background: Promise<void>[] = [];
    const halo = new Halo({
      binding: { request: (request) => started.then(() => memory.binding.request(request)) },
      waitUntil: (work) => background.push(work),
      onError() {},
    });
    const settle = async () => {
      while (background.length > 0) await timed(background.shift() as Promise<void>);
    };
    return { halo, settle };
  }

  test("race: starts no load after the reply, although a lease arrives", async () => {
    const { halo, settle } = cold();
    const fetch = vi.fn(page);
    await timed(Promise.all([1, 2, 3].map(() => httpCache(halo).fetch(PAGE, { fetch }))));
    await settle();
    expect(fetch).toHaveBeenCalledTimes(3);
  });

  test("ends with the value of Keyv stored", async () => {
    const { halo, settle } = cold();
    const keyv = new KeyvHalo(halo);
    await timed(keyv.get("k"));
    expect((await timed(keyv.set("k", "v"))).ms).toBe(0);
    await settle();
    expect(await keyv.get("k")).toBe("v");
  });

  test("leaves no lease, so that the next request stores the response", async () => {
    const { halo, settle } = cold();
    const fetch = vi.fn(page);
    expect((await timed(httpCache(halo).fetch(PAGE, { fetch }))).ms).toBe(FALLBACK_AFTER_MS);
    await settle();
    await pass(0);
    expect(fetch).toHaveBeenCalledOnce();
    const { result, ms } = await timed(httpCache(halo).fetch(PAGE, { fetch }));
    expect([(result as Response).headers.get("cache-status"), ms]).toEqual([
      expect.stringMatching(/uri-miss.*stored/),
      0,
    ]);
  });
});

test("a test Halo is used again as soon as its faults are cleared", async () => {
  const halo = createTestHalo({ onError() {} });
  halo.faults.unavailable();
  expect((await halo.getOrSetEntry("k", () => 1)).source).toBe("unstored");
  halo.faults.clear();
  expect((await timed(halo.getOrSetEntry("k", () => 1))).result).toMatchObject({ source: "loaded" });
});

test.each<[string, string, Use]>([
  ["Keyv get", "HaloUnavailableError", (halo) => new KeyvHalo(halo).get("k")],
  ["cache.match", "HaloUnavailableError", (halo) => httpCache(halo).match(PAGE)],
  ["a limiter", "HaloUnavailableError", (halo) => limiter(halo, 5, { onUnavailable: "allow" }).increment("k")],
  [
    "rateLimit",
    "HaloUnavailableError",
    (halo) => halo.rateLimit("k", { limit: 5, windowMs: 1_000 }, { onUnavailable: "allow" }),
  ],
  ["Keyv set", "HaloTimeoutError", (halo) => new KeyvHalo(halo).set("k", "v")],
  ["cache.put", "HaloTimeoutError", (halo) => httpCache(halo).put(PAGE, page())],
])("while caches skip Halo, %s reports a %s, because only a write is still sent", async (_, name, use) => {
  const { halo, onError } = hanging();
  await timed(use(halo()));
  await timed(use(halo()));
  expect(onError.mock.lastCall?.[0]).toMatchObject({ name, slug: "circuit-open" });
});

test("an outage does not bring back a prerendered page of OpenNext, which may have been replaced", async () => {
  const halo = createTestHalo({ onError() {} });
  const built = { value: "built", lastModified: 1 };
  const pages = haloIncrementalCache({ halo: () => halo, prerendered: { name: "assets", get: async () => built } });
  expect((await timed(pages.get("k"))).result).toEqual(built);
  halo.faults.unavailable();
  expect((await timed(pages.get("k"))).result).toBeNull();
});

test("a large body that Halo opens after the caller has fallen back is cancelled", async () => {
  const memory = createTestHalo();
  await timed(httpCache(memory).put(PAGE, new Response(new Uint8Array(INLINE_BYTES_MAX + 1), page())));
  const cancel = vi.fn();
  const request: typeof memory.binding.request = async (sent) => {
    const reply = await memory.binding.request(sent);
    return reply.status === 206 ? later(3_000, { ...reply, body: new ReadableStream({ cancel }) }) : reply;
  };
  const halo = new Halo({ binding: { request }, onError() {} });
  expect((await timed(httpCache(halo).fetch(PAGE, { fetch: page }))).ms).toBe(FALLBACK_AFTER_MS);
  await pass(3_000);
  expect(cancel).toHaveBeenCalledOnce();
});
