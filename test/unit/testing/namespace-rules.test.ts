// A test Halo applies the rules of HALO_NAMESPACES. No call waits for a timer, also if it has to wait for space.

import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { bytes, Halo, HaloFullError, HaloInvalidRequestError, op } from "../../../client/index.ts";
import { createTestHalo, type TestOptions } from "../../../testing/index.ts";

const QUOTA = 100_000;
const EVICTABLE = { evictable: true };
const range = (count: number) => Array.from({ length: count }, (_, at) => at);
const value = (size = 10_000) => new Uint8Array(size);

function withRule(rule: object) {
  return createTestHalo({ namespace: "shop", namespaces: { shop: rule } });
}

/** Writes kept values until the quota refuses one. Returns their number. */
async function fill(halo: Halo, size = 10_000, options: { ttlMs?: number } = {}): Promise<number> {
  for (const at of range(1_000)) {
    const error = await halo.set(`kept:${at}`, value(size), bytes, options).catch((thrown: unknown) => thrown);
    if (error instanceof HaloFullError) return at;
    if (error instanceof Error) throw error;
  }
  throw new Error("the quota has refused nothing");
}

afterEach(() => void vi.useRealTimers());

test.for([
  [{ shop: { quotaBytes: 1 } }, "expected quotaBytesPerShard"],
  [{ shop: { ttlMs: 0 } }, "ttlMs"],
  [{ shop: { quotaBytesPerShard: Number.NaN } }, "quotaBytesPerShard"],
  [{ Shop: {} }, "not a valid name"],
  ["{shop}", "it is not JSON"],
  [new Map([["shop", {}]]), "a plain object"],
  [[], "a plain object"],
  [null, "a plain object"],
] as const)("the rules %o are refused", ([namespaces, message]) => {
  const create = () => createTestHalo({ namespaces } as TestOptions);
  expect(create).toThrow(HaloInvalidRequestError);
  expect(create).toThrow(/^namespaces|: namespaces/);
  expect(create).toThrow(message);
});

test("under real timers, a write that needs an eviction succeeds without a retry", async () => {
  const halo = withRule({ quotaBytesPerShard: QUOTA, evict: true });
  for (const at of range(5)) await halo.set(`${at}`, value(45_000), bytes);
  expect(await halo.count()).toBe(2);
});

test.for([true, false])("with evict: %s, a value above the whole quota gets no advice to free space", async (evict) => {
  const halo = withRule({ quotaBytesPerShard: QUOTA, evict });
  const write = halo.set("large", value(2 * QUOTA), bytes);
  await expect(write).rejects.toThrow(HaloFullError);
  await expect(write).rejects.toThrow(
    'the write is larger than the whole quota of the namespace "shop" in a shard: write less at once, or raise its quotaBytesPerShard; nothing',
  );
});

test.for([true, false])("with evict: %s, a replacement above the whole quota costs no other value", async (evict) => {
  const halo = withRule({ quotaBytesPerShard: QUOTA, evict });
  await halo.set("large", value(0.6 * QUOTA), bytes);
  await halo.set("small", value(0.1 * QUOTA), bytes);
  await expect(halo.set("large", value(1.2 * QUOTA), bytes)).rejects.toThrow("larger than the whole quota");
  expect(await halo.count()).toBe(2);
});

describe("under fake timers", () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => expect(vi.getTimerCount()).toBe(0));

  test("a default lifetime holds for a client of the binding, in every home, and after `clear`", async () => {
    const halo = createTestHalo({ homes: ["weur", "oc"], namespaces: '{"drafts": {"ttlMs": 60000}}' });
    halo.clear();
    const drafts = new Halo({ binding: halo.binding, namespace: "drafts" }).at("oc");
    await drafts.set("default", 1);
    await drafts.set("own", 1, { ttlMs: 120_000 });
    await halo.set("other", 1);
    halo.clock.advance(60_000);
    expect(await drafts.getMany(["default", "own"])).toEqual([undefined, 1]);
    expect(await halo.get("other")).toBe(1);
  });

  test("a size limit refuses a larger value", async () => {
    const halo = withRule({ maxValueBytes: 100 });
    await halo.set("fits", value(100), bytes);
    await expect(halo.set("large", value(101), bytes)).rejects.toMatchObject({ slug: "value-too-large" });
  });

  test("a full quota refuses data, and leaves other namespaces and its reserve usable", async () => {
    const halo = withRule({ quotaBytesPerShard: QUOTA });
    await halo.set("visits", 9);
    expect(await fill(halo)).toBe(9);
    for (const at of range(100)) await halo.set(`small:${at}`, 1).catch(() => undefined);
    await expect(halo.increment("a-new-counter")).rejects.toThrow(HaloFullError);
    expect(await halo.increment("visits", 1, { idempotencyKey: "visit-10" })).toBe(10);
    expect(await halo.rateLimit("ada", { limit: 1, windowMs: 1_000 })).toMatchObject({ allowed: true });
    await new Halo({ binding: halo.binding, namespace: "other" }).set("large", value(2 * QUOTA), bytes);
  });

  test.for(["expiry", "purge", "delete"])("space returns after each %s", async (cause) => {
    const halo = withRule({ quotaBytesPerShard: QUOTA });
    for (const _ of range(8)) {
      expect(await fill(halo, 17_000, { ttlMs: 60_000 })).toBe(5);
      if (cause === "expiry") halo.clock.advance(60_000);
      else await halo.purge(cause === "purge" ? { all: true } : { keys: range(5).map((at) => `kept:${at}`) });
    }
  });

  test.for([1_000, 10_000, 45_000])("a quota evicts cached values of %i bytes, and no kept one", async (size) => {
    const halo = withRule({ quotaBytesPerShard: QUOTA });
    await halo.set("kept", 1);
    for (const at of range(150)) await halo.set(`${at}`, value(size), bytes, EVICTABLE);
    expect((await halo.count()) - 1).toBeLessThanOrEqual(QUOTA / (size + 100));
    expect((await halo.count()) - 1).toBeGreaterThan(QUOTA / 3 / size);
    expect(await halo.getMany(["149"], bytes)).toEqual([value(size)]);
    expect(await halo.get("kept")).toBe(1);
  });

  test("`evict` decides in place of the write", async () => {
    const cache = withRule({ quotaBytesPerShard: QUOTA, evict: true });
    for (const at of range(30)) await cache.set(`${at}`, value(), bytes);
    expect(await cache.count()).toBeLessThan(10);
    const ledger = withRule({ quotaBytesPerShard: QUOTA, evict: false });
    for (const at of range(9)) await ledger.set(`${at}`, value(), bytes, EVICTABLE);
    await expect(ledger.set("9", value(), bytes, EVICTABLE)).rejects.toThrow(HaloFullError);
  });

  test("each tenant of a pattern has its own quota", async () => {
    const halo = createTestHalo({ namespaces: { "tenant-*": { quotaBytesPerShard: QUOTA }, "tenant-big": {} } });
    expect([await fill(halo.namespace("tenant-1")), await fill(halo.namespace("tenant-2"))]).toEqual([9, 9]);
    await halo.namespace("tenant-big").set("large", value(2 * QUOTA), bytes);
  });

  test("`getOrSet` stores its value in a full cache", async () => {
    const halo = withRule({ quotaBytesPerShard: QUOTA });
    for (const at of range(30)) await halo.getOrSet(`${at}`, () => value(), bytes);
    expect(await halo.get("29", bytes)).toEqual(value());
    expect(await halo.count()).toBeLessThan(10);
  });

  test("more writes at once than may wait for eviction all succeed", async () => {
    const halo = withRule({ quotaBytesPerShard: QUOTA });
    await Promise.all(range(100).map((at) => halo.set(`${at}`, value(), bytes, EVICTABLE)));
    await Promise.all(range(100).map((at) => halo.set(`b${at}`, value(), bytes, EVICTABLE)));
    expect(await halo.count()).toBeLessThan(10);
  });

  test("of many kept writes at once, each is stored or refused as full", async () => {
    const halo = withRule({ quotaBytesPerShard: QUOTA });
    const count = (at: number) => halo.increment(`${at}`, 1, { idempotencyKey: `${at}` });
    const results = await Promise.allSettled(range(400).map(count));
    const errors = results.flatMap((result) => (result.status === "rejected" ? [result.reason.name] : []));
    expect(new Set(errors)).toEqual(new Set(["HaloFullError"]));
    expect(await halo.count()).toBe(400 - errors.length);
  });

  test("more batches at once than may wait for eviction succeed, count once, and read their own writes", async () => {
    const halo = withRule({ quotaBytesPerShard: QUOTA });
    for (const at of range(3)) await halo.set(`old:${at}`, value(30_000), bytes, EVICTABLE);
    const run = (at: number) => {
      const cached = op.set(`${at}`, value(30_000), bytes, EVICTABLE);
      return halo.batch([op.increment("batches"), cached, op.set(`${at}`, at), op.get(`${at}`)]);
    };
    const results = await Promise.all(range(40).map(run));
    expect(results.map((result) => result[3])).toEqual(range(40));
    expect(await halo.get("batches")).toBe(40);
  });

  test("a flood in batches is evicted down to the quota", async () => {
    const halo = withRule({ quotaBytesPerShard: QUOTA, evict: true });
    await new Halo({ binding: halo.binding, namespace: "other" }).setMany(range(2_000).map((at) => [`${at}`, 1]));
    await halo.setMany(range(2_000).map((at) => [`${at}`, "x".repeat(900)]));
    expect(await halo.count()).toBeLessThanOrEqual(QUOTA / 1_000);
  });

  test("values in parts replace each other in a full cache", async () => {
    const halo = withRule({ quotaBytesPerShard: 8_000_000 });
    for (const at of range(8)) await halo.set(`${at}`, value(2_500_000), bytes, EVICTABLE);
    expect((await halo.get("7", bytes))?.length).toBe(2_500_000);
    expect(await halo.count()).toBeLessThanOrEqual(3);
  });
});

test("only a write that waits for space moves the clock", async () => {
  vi.useFakeTimers();
  const halo = withRule({ quotaBytesPerShard: QUOTA });
  const startMs = halo.clock.now();
  await fill(halo);
  await halo.purge({ all: true });
  expect(halo.clock.now()).toBe(startMs);
  await halo.set("k", value(), bytes);
  expect(halo.clock.now() - startMs).toBe(25);
  expect(Date.now()).toBe(startMs);
});
