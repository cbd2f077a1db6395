// Options are own properties, and each is undefined or has its declared type. Anything else is refused before any
// request is sent.

import { runInNewContext } from "node:vm";
import { describe, expect, test } from "vitest";
import { haloSessionDriver } from "../../../client/adapters/astro.ts";
import { haloDriver as bentoDriver } from "../../../client/adapters/bentocache.ts";
import { haloStorage } from "../../../client/adapters/better-auth.ts";
import { cache } from "../../../client/adapters/hono.ts";
import { HaloStore } from "../../../client/adapters/hono-rate-limiter.ts";
import { httpCache } from "../../../client/adapters/http.ts";
import { haloIncrementalCache } from "../../../client/adapters/opennext.ts";
import { haloSessionStorage } from "../../../client/adapters/react-router.ts";
import unstorageDriver from "../../../client/adapters/unstorage.ts";
import { Halo, HaloInvalidRequestError, type Json, op, text } from "../../../client/index.ts";
import { haloKV, migrateKV } from "../../../client/kv/index.ts";
import { known } from "../../../client/options/known.ts";
import { SET_OPERATION } from "../../../client/options/method-options.ts";
import { NUMBER, STRING } from "../../../client/options/option-types.ts";
import { signUrl } from "../../../client/signing.ts";
import type { HaloRequest } from "../../../client/wire/transport.ts";
import { createTestHalo } from "../../../testing/index.ts";

type Use = (halo: Halo, options: Json) => unknown;

const ignore = () => undefined;
const page = () => new Response("page");
const SOON = Date.now() + 3_600_000;
const CALL = { deadlineMs: 5_000 };
const STORE = { ttlMs: 60_000, staleIfErrorMs: 1_000, tags: ["t"], metadata: "m" };
const VALUE = { ...STORE, evictable: true };
const CONDITIONS = { ifAbsent: true, ifNotVersion: 7 };
const BOUNDS = { initial: 1, min: 0, max: 9, onBound: "clamp" };
const RANGE = { prefix: "a", start: "a", end: "b" };
const POLICY = { ttlMs: 0, keyHeaders: ["accept"], ignoreParams: ["a"], sortParams: true, tags: ["t"] };
const RULE = { limit: 5, windowMs: 1_000 };
const TO_SIGN = { origin: "https://a.test", method: "GET", key: "k", expiresAt: SOON, signingKey: "s".repeat(32) };
const KV = { kv: { list: () => ({ keys: [], list_complete: true }) }, read: "kv", waitUntil: ignore } as Json;

/** Adds required options without losing the way in which `options` has its own. */
const add = (options: object, required: object): Json => Object.assign(options, { ...required, ...options });

/** Each entry point, with valid values of its options. */
const ENTRY_POINTS: [string, Record<string, unknown>, Use][] = [
  ["get", { ...CALL, maxStaleMs: "any", consistency: "eventual" }, (halo, options) => halo.get("k", options)],
  ["a bounded level", { boundedMs: 5 }, (halo, consistency) => halo.get("k", { consistency })],
  ["head", CALL, (halo, options) => halo.head("k", options)],
  ["getStream", { range: { start: 1 } }, (halo, options) => halo.getStream("k", options)],
  ["a range", { end: 3 }, (halo, range) => halo.getStream("k", { range: add(range, { start: 0 }) })],
  ["set", { ...VALUE, ...CONDITIONS, sourceVersion: 1 }, (halo, options) => halo.set("k", 1, options)],
  ["set with a date", { expiresAt: SOON }, (halo, options) => halo.set("k", 1, options)],
  ["setStream", { contentType: "a/b", ...CONDITIONS }, (halo, options) => halo.setStream("k", new Blob([]), options)],
  ["getAndSet", CONDITIONS, (halo, options) => halo.getAndSet("k", 1, options)],
  ["compareAndSet", VALUE, (halo, options) => halo.compareAndSet("k", undefined, 1, options)],
  ["setMany", VALUE, (halo, options) => halo.setMany([["k", 1]], options)],
  ["delete", CONDITIONS, (halo, options) => halo.delete("k", options)],
  ["touch", { persist: true }, (halo, options) => halo.touch("k", options)],
  ["append", CONDITIONS, (halo, options) => halo.append("k", "a", options)],
  ["increment", BOUNDS, (halo, options) => halo.increment("k", 1, options)],
  ["incrementFloat", BOUNDS, (halo, options) => halo.incrementFloat("k", 0.5, options)],
  [
    "getOrSet",
    { ...STORE, earlyRefresh: 1, onWaitTimeout: "throw", onUnavailable: "throw", waitUntil: ignore },
    (halo, options) => halo.getOrSet("k", () => 1, options),
  ],
  ["scan", { ...RANGE, reverse: true, pageSize: 5, values: text }, (halo, options) => halo.scan(options).next()],
  ["count", RANGE, (halo, options) => halo.count(options)],
  ["a purge", { tags: ["t"], soft: true }, (halo, scope) => halo.purge(scope)],
  ["a lock", { ttlMs: 1_000, waitMs: 5 }, (halo, options) => halo.withLock("l", ignore, options)],
  ["a rule", { cost: 2, algorithm: "token_bucket" }, (halo, rule) => halo.rateLimit("r", add(rule, RULE))],
  ["rateLimit", { onUnavailable: "allow" }, (halo, options) => halo.rateLimit("r", RULE, options)],
  ["a transaction", { runsMax: 2 }, (halo, options) => halo.transaction((tx) => tx.get("k"), options)],
  [
    "a comparison",
    CONDITIONS,
    (halo, one) => halo.transaction({ compare: [add(one, { key: "k" })], onSuccess: [op.set("k", 1)] }),
  ],
  ["op.set", VALUE, (_, options) => op.set("k", 1, options)],
  ["op.increment", BOUNDS, (_, options) => op.increment("k", 1, options)],
  [
    "a client",
    { namespace: "acme", idempotency: false, retry: {}, codec: text, consistency: "strong", onError: ignore },
    (_, options) => new Halo(add(options, { url: "https://a.test", token: "t" })),
  ],
  ["retry", { attemptsMax: 2, backoffMs: 1 }, (_, retry) => new Halo({ url: "https://a.test", token: "t", retry })],
  ["createTestHalo", { namespace: "acme", homes: ["enam"] }, (_, options) => createTestHalo(options)],
  ["a fault", { times: 1, key: "k", on: "read" }, (_, options) => createTestHalo().faults.unavailable(options)],
  ["signUrl", { namespace: "acme", home: "weur" }, (_, options) => signUrl(add(options, TO_SIGN))],
  [
    "cache.fetch",
    POLICY,
    async (halo, init) => await (await httpCache(halo).fetch("https://a.test/", add(init, { fetch: page }))).text(),
  ],
  ["cache.match", { ignoreMethod: true }, (halo, options) => httpCache(halo).match("https://a.test/", options)],
  ["the middleware", { ...POLICY, near: true }, (halo, options) => cache(add(options, { halo }))],
  ["a KV job", { repair: true, restart: true }, (halo, job) => migrateKV(halo, KV, add(job, { name: "backfill" }))],
  ["unstorage", { base: "a", cache: true }, (halo, options) => unstorageDriver(add(options, { halo }))],
  ["BentoCache", { prefix: "a" }, (halo, options) => bentoDriver(add(options, { halo }))],
  ["Astro", { ttlMs: 1, waitUntil: ignore }, (halo, options) => haloSessionDriver(add(options, { halo }))],
  [
    "React Router",
    { ttlMs: 1, tags: () => [] },
    (halo, options) => haloSessionStorage(() => ({}) as Json, add(options, { halo })),
  ],
  ["Better Auth", { onUnavailable: "allow", near: ignore }, (halo, options) => haloStorage(halo, options)],
  ["the limiter's store", { prefix: "a", algorithm: "fixed_window" }, (halo, options) => new HaloStore(halo, options)],
  ["OpenNext", { prerendered: {} }, (halo, options) => haloIncrementalCache(add(options, { halo: () => halo }))],
];

/** Returns the error of a use, if any, and the requests that it has sent. */
async function attempt(use: Use, options: unknown) {
  const { binding } = createTestHalo();
  const sent: HaloRequest[] = [];
  const request = (one: HaloRequest) => {
    sent.push(one);
    return binding.request(one);
  };
  const error = await (async () => void (await use(new Halo({ binding: { request } }), options)))().catch((e) => e);
  return { error, sent };
}

async function expectRefusal(use: Use, options: unknown, what: string) {
  expect(await attempt(use, options), what).toEqual({ error: expect.any(HaloInvalidRequestError), sent: [] });
}

test.for<[string, Use]>([
  ["getOrSet", (halo, options) => halo.getOrSet("k", () => 1, options)],
  ["increment", (halo, options) => halo.increment("k", 1, options)],
  ["append", (halo, options) => halo.append("k", "a", options)],
  ["touch", (halo, options) => halo.touch("k", add(options, { ttlMs: 1 }))],
])("%s refuses evictable, which it could not follow", async ([name, use]) => {
  for (const evictable of [true, false]) await expectRefusal(use, { evictable }, name);
});

describe.for(ENTRY_POINTS)("%s", ([, valid, use]) => {
  test("accepts its options", async () => {
    expect((await attempt(use, { ...valid })).error).toBeUndefined();
  });

  test("refuses an option that is inherited, null, NaN, a Promise or of another type", async () => {
    for (const [name, value] of Object.entries(valid)) {
      const { [name]: _, ...others } = valid;
      await expectRefusal(use, Object.assign(Object.create({ [name]: value }), others), `inherited ${name}`);
      const mistyped = typeof value === "string" ? [value] : String(value);
      for (const odd of [null, Number.NaN, Promise.resolve(value), mistyped])
        await expectRefusal(use, { ...valid, [name]: odd }, `${name}: ${odd}`);
    }
  });

  test("refuses a Promise, a Date, an array or a Map as the options", async () => {
    class Query {
      // biome-ignore lint/suspicious/noThenProperty: query builders are thenables
      then() {}
    }
    for (const odd of [Promise.resolve(valid), new Query(), new Date(), [], new Map(Object.entries(valid))])
      await expectRefusal(use, odd, odd.constructor.name);
  });
});

test.for<[string, object, Use]>([
  ["a condition", { ifAbsent: true }, (halo, options) => halo.setMany([["k", 1]], options)],
  ["an idempotency key", { idempotencyKey: "once" }, (halo, options) => halo.setMany([["k", 1]], options)],
  ["a namespace", { namespace: "acme" }, (halo, options) => halo.set("k", 1, options)],
  ["a misnamed lifetime", { ttl: 60 }, (halo, options) => halo.set("k", 1, options)],
])("%s that the method does not take is refused, even if it is inherited", async ([what, inherited, use]) => {
  await expectRefusal(use, Object.create(inherited), what);
});

test.for(Object.keys(SET_OPERATION))("a method without the option %s refuses it, even if it is inherited", (name) =>
  expectRefusal((halo, options) => halo.get("k", options), Object.create({ [name]: 1 }), name),
);

test.for<[string, Use]>([
  ["increment", (halo, options) => haloKV(halo).increment("k", 1, options)],
  ["compareAndSet", (halo, options) => haloKV(halo).compareAndSet("k", null, "v", options)],
])("KV's %s refuses unknown options, and keeps KV's nulls and coercions", async ([what, use]) => {
  for (const odd of [{ ttl: 60 }, Promise.resolve({ expirationTtl: 60 })]) await expectRefusal(use, odd, what);
  for (const valid of [null, { expirationTtl: "60" }]) expect((await attempt(use, valid)).error).toBeUndefined();
});

test("a URL stands for its text in a range of keys", async () => {
  const halo = createTestHalo();
  await halo.setMany(Object.entries({ "https://a.test/1": 1, "https://b.test/1": 2 }));
  expect(await halo.count({ prefix: new URL("https://a.test/") as Json })).toBe(1);
  const second = new URL("https://b.test/") as Json;
  expect([await halo.count({ start: second }), await halo.count({ end: second })]).toEqual([1, 1]);
  await expectRefusal((client, options) => client.count(options), { prefix: { href: "https://a.test/" } }, "href");
});

test("a URL stands for its text as an idempotency key, and as the key of a signed URL", async () => {
  const [halo, url] = [createTestHalo(), new URL("https://a.test/1")];
  for (const idempotencyKey of [url as Json, url.href]) await halo.increment("n", 1, { idempotencyKey });
  expect(await halo.get("n")).toBe(1);
  expect(await signUrl({ ...TO_SIGN, key: url } as Json)).toBe(await signUrl({ ...TO_SIGN, key: url.href } as Json));
});

test("a class may have helpers whose names resemble its options", async () => {
  class Policy {
    readonly ttlMs = 60_000;
    get ttlSeconds() {
      return this.ttlMs / 1_000;
    }
    sliding() {}
  }
  const halo = createTestHalo();
  await halo.set("k", 1, new Policy());
  expect((await halo.head("k"))?.lifetimeMs).toBe(60_000);
});

test.for([{ signingKey: undefined }, { origin: "a.test" }, { origin: "localhost:8787" }])(
  "signUrl names what is wrong with %o",
  async (wrong) => {
    await expect(signUrl({ ...TO_SIGN, ...wrong } as Json)).rejects.toThrow(`${Object.keys(wrong)} is`);
  },
);

class Fields {
  readonly ifAbsent = true;

  get label(): string {
    return "a getter that is not an option";
  }
}

test.for<[string, () => object | Promise<object>]>([
  ["the field of a class", () => new Fields()],
  ["an own getter", () => Object.defineProperty({}, "ifAbsent", { get: () => true, enumerable: true })],
  ["a property that is not enumerable", () => Object.defineProperty({}, "ifAbsent", { value: true })],
  ["an object without a prototype", () => Object.assign(Object.create(null), { ifAbsent: true })],
  ["a proxy", () => new Proxy({ ifAbsent: true }, {})],
  ["a module namespace", () => ({ __proto__: null, [Symbol.toStringTag]: "Module", ifAbsent: true })],
  ["an object of another realm", () => runInNewContext("({ ifAbsent: true })")],
])("a condition in %s holds", async ([, create]) => {
  const halo = createTestHalo();
  await halo.set("free", "bob", await create());
  await expect(halo.set("free", "ann", await create())).rejects.toMatchObject({ status: 412 });
  expect(await halo.get("free")).toBe("bob");
});

test("a Set, a Date and bytes keep their meaning, also from another realm", async () => {
  const halo = createTestHalo();
  await halo.set("k", 1);
  const options = runInNewContext(
    `({ tags: new Set(["t"]), expiresAt: new Date(${SOON}), ifValue: Uint8Array.of(49) })`,
  );
  await halo.set("k", 2, options);
  await halo.getOrSet("loaded", () => 3, { tags: options.tags, expiresAt: options.expiresAt });
  expect((await halo.scanPage()).items).toMatchObject(Array(2).fill({ tags: ["t"], expiresAt: SOON }));
});

test.for<[string, Use]>([
  ["get", (halo, options) => halo.get("k", options)],
  ["set", (halo, options) => halo.set("k", 1, options)],
  ["getOrSet", (halo, options) => halo.getOrSet("k", () => 1, options)],
  ["scan", (halo, options) => halo.scan(options).next()],
])("%s takes the signal of an AbortController or a Request", async ([, use]) => {
  const controller = new AbortController();
  const holders = [controller, new Request("https://a.test/", { signal: controller.signal })];
  for (const holder of holders) expect((await attempt(use, holder)).error).toBeUndefined();
  controller.abort(new Error("left"));
  for (const holder of holders) expect((await attempt(use, holder)).error).toBe(controller.signal.reason);
});

test("null is accepted where the platform uses it, and a URL where an address is expected", async () => {
  const halo = createTestHalo();
  await halo.set("k", null, { signal: null, idempotencyKey: null } as Json);
  expect(await halo.get("k")).toBeNull();
  const fetch = (request: Request) => new Response(request.method);
  const nulls = { body: null, signal: null, window: null, fetch };
  expect(await (await httpCache(halo).fetch("https://a.test/", nulls)).text()).toBe("GET");
  const post = Object.assign(new Request("https://a.test/", { method: "POST" }), { fetch });
  expect(await (await httpCache(halo).fetch("https://a.test/", post)).text()).toBe("POST");
  expect(await signUrl({ ...TO_SIGN, origin: new URL(TO_SIGN.origin) } as Json)).toBe(await signUrl(TO_SIGN as Json));
});

test("an undefined retry option keeps its default", async () => {
  const { binding, faults } = createTestHalo();
  faults.unavailable({ times: 4 });
  const retry = { attemptsMax: undefined, backoffMs: 0 } as Json;
  expect(await new Halo({ binding, retry }).get("k")).toBeUndefined();
});

test("an error does not show a secret that was passed in place of the options", async () => {
  const error = await signUrl("the-secret" as Json).catch((thrown) => thrown);
  expect(error).toBeInstanceOf(HaloInvalidRequestError);
  expect(error.message).not.toContain("the-secret");
});

test("the compiler refuses a list that lacks an option, or states another type", () => {
  const options: { readonly max?: number } = { max: 1 };
  expect(known(options, { max: NUMBER })).toEqual(options);
  // @ts-expect-error The list lacks `max`.
  expect(() => known(options, {})).toThrow(HaloInvalidRequestError);
  // @ts-expect-error `max` is not a string.
  expect(() => known(options, { max: STRING })).toThrow(HaloInvalidRequestError);
});
