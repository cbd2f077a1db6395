// The lifetimes that libraries give in their own units.

import { createStorage } from "unstorage";
import { expect, test } from "vitest";
import { haloSessionDriver } from "../../../client/adapters/astro.ts";
import { HaloDriver } from "../../../client/adapters/bentocache.ts";
import { haloStorage } from "../../../client/adapters/better-auth.ts";
import { haloCache } from "../../../client/adapters/cachified.ts";
import { KeyvHalo } from "../../../client/adapters/keyv.ts";
import { haloSessionStorage, type SessionStrategy } from "../../../client/adapters/react-router.ts";
import unstorage from "../../../client/adapters/unstorage.ts";
import type { Halo, Json } from "../../../client/index.ts";
import { createTestHalo } from "../../../testing/index.ts";

const YEAR_MS = 365 * 24 * 3_600_000;

function sessions(halo: Halo, ttlMs?: number) {
  const create = (strategy: SessionStrategy<object>) => ({ ...strategy, getSession: async () => ({ data: {} }) });
  return haloSessionStorage(create, { halo, cookie: {}, ttlMs });
}

const storage = (halo: Halo, ttl?: number) => createStorage({ driver: unstorage({ halo, ttl }) });

/** Each stores one value with a lifetime in seconds. */
const WRITERS: Record<string, (halo: Halo, seconds: number) => Promise<unknown>> = {
  unstorage: (halo, ttl) => unstorage({ halo }).setItem("k", "v", { ttl }),
  "unstorage's expirationTtl": (halo, expirationTtl) => storage(halo).setItem("k", "v", { expirationTtl }),
  "unstorage's expiration": (halo, ttl) => storage(halo).setItem("k", "v", { expiration: Date.now() / 1_000 + ttl }),
  "unstorage's setItemRaw": (halo, expirationTtl) =>
    storage(halo).setItemRaw("k", new Uint8Array(1), { expirationTtl }),
  "unstorage's setItems": (halo, expirationTtl) =>
    storage(halo).setItems([{ key: "k", value: "v" }], { expirationTtl }),
  Keyv: (halo, ttl) => new KeyvHalo(halo).set("k", "v", ttl * 1_000),
  BentoCache: (halo, ttl) => new HaloDriver({ halo }).set("k", "v", ttl * 1_000),
  cachified: (halo, ttl) =>
    haloCache(halo).set("k", { value: 1, metadata: { createdTime: Date.now(), ttl: ttl * 1_000 } }),
  Astro: (halo, seconds) => haloSessionDriver({ halo, ttlMs: seconds * 1_000 })().setItem("id", "v"),
  "React Router": (halo, ttl) => sessions(halo, ttl * 1_000).createData({ user: 7 }),
  "React Router's cookie": (halo, ttl) => sessions(halo).createData({ user: 7 }, new Date(Date.now() + ttl * 1_000)),
};

const countIn = async (halo: Halo) => (await halo.scanPage()).items.length;

test.for(Object.entries(WRITERS))("%s: a fractional lifetime does not end early", async ([, write]) => {
  const halo = createTestHalo();
  await write(halo, 100.5);
  const [stored] = (await halo.scanPage()).items;
  halo.clock.advance(102_000);
  expect(Number(stored?.expiresAt) - Number(stored?.modifiedAt)).toBeGreaterThan(100_000);
  expect(await countIn(halo)).toBe(0);
});

test.for(Object.entries(WRITERS))("%s: a lifetime beyond Halo's longest never ends", async ([, write]) => {
  for (const seconds of [(11 * YEAR_MS) / 1_000, 2.5e11, Number.MAX_SAFE_INTEGER, Number.POSITIVE_INFINITY]) {
    const halo = createTestHalo();
    await write(halo, seconds);
    expect((await halo.scanPage()).items.map(({ expiresAt }) => expiresAt)).toEqual([undefined]);
  }
});

test.for(Object.entries(WRITERS))("%s: a negative lifetime has ended", async ([, write]) => {
  for (const seconds of [-5, -2e9]) {
    const halo = createTestHalo();
    await write(halo, seconds);
    expect(await countIn(halo)).toBe(0);
  }
});

test.for(Object.entries(WRITERS))("%s: a lifetime is whole although Halo's clock is ahead", async ([, write]) => {
  const halo = createTestHalo();
  halo.clock.advance(3_600_000);
  await write(halo, 600);
  expect(await countIn(halo)).toBe(1);
  halo.clock.advance(601_000);
  expect(await countIn(halo)).toBe(0);
});

test.each([undefined, 0])("a lifetime of %s is none", async (ttl) => {
  const halo = createTestHalo();
  await unstorage({ halo }).setItem("unstorage", "v", { ttl });
  await new KeyvHalo(halo).set("keyv", "v", ttl);
  expect((await halo.scanPage()).items.map(({ expiresAt }) => expiresAt)).toEqual([undefined, undefined]);
});

test.for([
  { options: { expirationTtl: 60, ttl: 120, expiration: 1 }, seconds: [60] },
  { options: { ttl: 120, expiration: 1 }, seconds: [120] },
  { options: { ttl: 0, expiration: 1 }, seconds: [] },
  { options: { expirationTtl: 0 }, seconds: [] },
  { options: { ttl: null }, seconds: [600] },
  { options: { expirationTtl: null, expiration: null }, seconds: [600] },
])("unstorage ranks the lifetimes in $options as its driver for KV does", async ({ options, seconds }) => {
  const halo = createTestHalo();
  await storage(halo, 600).setItem("k", "v", options);
  const { items } = await halo.scanPage();
  expect(items.map(({ expiresAt, modifiedAt }) => (Number(expiresAt) - Number(modifiedAt)) / 1_000)).toEqual(seconds);
});

/** Each passes a lifetime on unchanged, as the library would, in a unit of this many milliseconds. */
const RAW_WRITERS: [string, number, (halo: Halo, ttl: Json) => Promise<unknown>][] = [
  ["unstorage", 1_000, (halo, ttl) => storage(halo, 600).setItem("k", "v", { ttl })],
  ["unstorage's mount", 1_000, async (halo, ttl) => await storage(halo, ttl).setItem("k", "v")],
  ["unstorage's expirationTtl", 1_000, (halo, expirationTtl) => storage(halo).setItem("k", "v", { expirationTtl })],
  ["Keyv", 1, (halo, ttl) => new KeyvHalo(halo).set("k", "v", ttl)],
  ["Keyv's setMany", 1, (halo, ttl) => new KeyvHalo(halo).setMany([{ key: "k", value: "v", ttl }])],
  ["BentoCache", 1, (halo, ttl) => new HaloDriver({ halo }).set("k", "v", ttl)],
  ["cachified", 1, (halo, ttl) => haloCache(halo).set("k", { value: 1, metadata: { createdTime: Date.now(), ttl } })],
];

test.for(RAW_WRITERS)("%s: a lifetime that is not a number is refused", async ([, , write]) => {
  const halo = createTestHalo();
  for (const ttl of [Number.NaN, "1h", "", new Date(), Promise.resolve(60)])
    await expect(write(halo, ttl)).rejects.toMatchObject({ name: "HaloInvalidRequestError", slug: "malformed-ttl" });
  expect(await countIn(halo)).toBe(0);
});

test.for(RAW_WRITERS)("%s: a number in a string is that number", async ([, unitMs, write]) => {
  const halo = createTestHalo();
  await write(halo, `${60_000 / unitMs}`);
  expect(await countIn(halo)).toBe(1);
  halo.clock.advance(61_000);
  expect(await countIn(halo)).toBe(0);
});

test("Better Auth: a lifetime in a string is converted or refused", async () => {
  const halo = createTestHalo();
  const auth = haloStorage(halo);
  await auth.set("k", "first", "60" as Json);
  await expect(auth.set("k", "second", "1h" as Json)).rejects.toMatchObject({ slug: "malformed-ttl" });
  expect(await auth.get("k")).toBe("first");
  halo.clock.advance(61_000);
  expect(await auth.get("k")).toBeNull();
});

test("null from Keyv, BentoCache and cachified is no lifetime", async () => {
  const halo = createTestHalo();
  const ttl: Json = null;
  await new KeyvHalo(halo).set("keyv", "v", ttl);
  await new HaloDriver({ halo }).set("bento", "v", ttl);
  await haloCache(halo).set("cachified", { value: 1, metadata: { createdTime: Date.now(), ttl } });
  expect((await halo.scanPage()).items.map(({ expiresAt }) => expiresAt)).toEqual([undefined, undefined, undefined]);
});

test("a session's ttlMs of 0, as from an empty variable, is refused", () => {
  const halo = createTestHalo();
  expect(() => haloSessionDriver({ halo, ttlMs: Number("") })).toThrow("ttlMs is 0");
  expect(() => sessions(halo, Number(""))).toThrow("ttlMs is 0");
});

test.for([undefined, null])("unstorage: an item's ttl of %s keeps the lifetime of setItems", async (ttl) => {
  const halo = createTestHalo();
  await storage(halo).setItems([{ key: "k", value: "v", options: { ttl } }], { ttl: 60 });
  expect(await countIn(halo)).toBe(1);
  halo.clock.advance(61_000);
  expect(await countIn(halo)).toBe(0);
});

test("React Router: a new session whose values are all undefined is not stored", async () => {
  const halo = createTestHalo();
  await sessions(halo).createData({ returnTo: undefined });
  expect(await countIn(halo)).toBe(0);
});
