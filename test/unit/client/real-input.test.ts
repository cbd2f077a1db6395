// Lifetimes, options and values as applications pass them, against the code of a deployment.

import { beforeEach, describe, expect, test } from "vitest";
import { httpCache } from "../../../client/adapters/http.ts";
import { Halo, HaloBatchError, op, text } from "../../../client/index.ts";
import { createTestHalo } from "../../../testing/index.ts";

const halo = createTestHalo();
beforeEach(() => halo.clear());

describe("a fraction", () => {
  test("of a millisecond in a lifetime is rounded up, alone and in a batch", async () => {
    const lifetime = { ttlMs: 119_999.5, staleWhileRevalidateMs: 500, staleIfErrorMs: 500 };
    await halo.set("alone", 1, lifetime);
    await halo.setMany([["batched", 1]], lifetime);
    await halo.getOrSet("filled", () => 1, { ...lifetime, leaseMs: 59_999.5, waitMs: 0.5 });
    await halo.set("sliding", 1, { slidingMs: 100 });
    const keys = ["alone", "batched", "filled"];
    for (const key of keys) expect(await halo.head(key)).toMatchObject({ lifetimeMs: 120_000 });
    halo.clock.advance(122_000);
    expect(await halo.getMany([...keys, "sliding"])).toEqual([undefined, undefined, undefined, undefined]);
  });

  test("is accepted in every other duration", async () => {
    await halo.set("k", 1);
    expect(await halo.get("k", { maxStaleMs: 500, consistency: { boundedMs: 10.5 } })).toBe(1);
    expect((await halo.lock("job").acquire({ ttlMs: 5_000.5 })).ttlMs).toBe(5_001);
    expect(await halo.rateLimit("ip", { limit: 1, windowMs: 10_000 / 3 })).toMatchObject({ allowed: true });
    const fetch = () => new Response("page");
    await (await httpCache(halo).fetch("https://origin.test/", { ttlMs: 59_500, fetch })).text();
    expect((await httpCache(halo).fetch("https://origin.test/", { fetch })).headers.get("Cache-Status")).toMatch(
      /hit; ttl=\d+$/,
    );
  });
});

describe("an unknown option", () => {
  test("is named in the error, with those that exist", async () => {
    await expect(halo.set("k", 1, { ttl: 60 } as never)).rejects.toMatchObject({
      name: "HaloInvalidRequestError",
      slug: "unknown-option",
      detail: expect.stringMatching(/^there is no option "ttl": use ttlMs, in milliseconds/),
    });
  });

  test.each([{ ttl: 60 }, { runsMax: 1, pageSize: 1 }, 60])("%j is refused by every method", async (given) => {
    const bad = given as never;
    const calls = [
      () => halo.get("k", bad),
      () => halo.head("k", bad),
      () => halo.getStream("k", bad),
      () => halo.set("k", "v", bad),
      () => halo.set("k", "v", text, bad),
      () => halo.setStream("k", new Blob(["v"]), bad),
      () => halo.getOrSet("k", () => 1, bad),
      () => halo.getOrSet("k", ({ setOptions }) => setOptions(bad)),
      () => halo.delete("k", bad),
      () => halo.touch("k", bad),
      () => halo.increment("k", 1, bad),
      () => halo.incrementFloat("k", 1, bad),
      () => halo.append("k", "v", bad),
      () => halo.getAndSet("k", 1, bad),
      () => halo.getAndDelete("k", bad),
      () => halo.compareAndSet("k", undefined, 1, bad),
      () => halo.batch([op.set("k", 1)], bad),
      () => halo.getMany(["k"], bad),
      () => halo.setMany([["k", 1]], bad),
      () => halo.scan(bad).next(),
      () => halo.count(bad),
      () => halo.purge({ all: true }, bad),
      () => halo.transaction(bad),
      () => halo.transaction({ onSuccess: [op.set("k", 1)] }, bad),
      () => halo.transaction((tx) => tx.set("k", 1), bad),
      () => halo.transaction((tx) => tx.set("k", 1, bad)),
      () => halo.withLock("k", () => 1, bad),
      () => halo.rateLimit("k", { limit: 1, windowMs: 1_000 }, bad),
      async () => op.set("k", 1, bad),
      async () => op.delete("k", bad),
      async () => op.touch("k", bad),
      async () => op.increment("k", 1, bad),
      async () => op.append("k", "v", bad),
    ];
    for (const call of calls) await expect(call(), String(call)).rejects.toMatchObject({ slug: "unknown-option" });
    expect(await halo.count()).toBe(0);
  });

  test("does not turn a comparison into none", async () => {
    const transaction = halo.transaction({ compare: [{ key: "k", version: 7 } as never], onSuccess: [op.set("k", 1)] });
    await expect(transaction).rejects.toMatchObject({ slug: "unknown-option" });
  });
});

describe("a mistake that only types would catch", () => {
  const fetch = () => new Response("page", { headers: { "Cache-Control": "max-age=60" } });
  const cached = (init: object) => httpCache(halo).fetch("https://origin.test/", { fetch, ...init });
  const tags = "users" as never;

  test.each<[string, () => Promise<unknown>]>([
    ['tags is "users": expected an array', () => halo.set("k", 1, { tags })],
    ['tags is "users": expected an array', () => halo.setMany([["k", 1]], { tags })],
    ['tags is "users": expected an array', () => halo.getOrSet("k", () => 1, { tags })],
    ['tags is "users": expected an array', () => cached({ tags })],
    ['keyHeaders is "Cookie": expected an array', () => cached({ keyHeaders: "Cookie" })],
    ['there is no option "tag"', () => halo.purge({ tag: "users" } as never)],
    ['there is no option "window"', () => halo.rateLimit("k", { limit: 1, window: 60 } as never)],
    ['windowMs is "1m"', () => halo.rateLimit("k", { limit: 1, windowMs: "1m" as never })],
    ["the loader: expected a function", () => halo.getOrSet("k", Promise.resolve(1) as never)],
    ["await it first", () => halo.set("k", Promise.resolve(1))],
    ["await it first", () => halo.set("k", { users: [Promise.resolve(1)] })],
    ["await it first", () => halo.set("k", Promise.resolve("v") as never, text)],
    // biome-ignore lint/suspicious/noThenProperty: like the query builder of an ORM
    ["await it first", () => halo.set("k", { table: "users", then() {} })],
    ["does not lead to Halo", async () => new Halo({ binding: { get() {}, put() {} } as never })],
  ])("is refused with %s (%#)", async (detail, call) => {
    await expect(call()).rejects.toMatchObject({
      name: "HaloInvalidRequestError",
      detail: expect.stringContaining(detail),
    });
    expect(await halo.count()).toBe(0);
  });

  test("keeps a response out of the cache if a function returns its tags as a string", async () => {
    expect((await cached({ tags: () => "users" })).headers.get("Cache-Status")).toContain("detail=tags");
  });
});

describe("values above 1 MiB", () => {
  const LARGE = "x".repeat(1_048_577);
  const sizes = (values: readonly (string | undefined)[]) => values.map((value) => value?.length);

  test("are stored and returned with small ones, and the last write of a key wins", async () => {
    const entries = Object.entries({ a: "1", large: LARGE, b: "22", twice: LARGE });
    const stored = await halo.setMany([...entries, ["twice", "333"]], text, { ttlMs: 60_000 });
    expect(stored.map(({ created }) => created)).toEqual([true, true, true, true, false]);
    const values = await halo.getMany(["a", "large", "none", "b", "twice"], text);
    expect(sizes(values)).toEqual([1, LARGE.length, undefined, 2, 3]);
    expect(await halo.getEntries(["large"], text)).toMatchObject([
      { lifetimeMs: 60_000, contentType: text.contentType },
    ]);
  });

  test("in sum are returned, although one reply cannot hold them", async () => {
    await halo.set("k", LARGE.slice(1), text);
    expect(sizes(await halo.getMany(Array(12).fill("k"), text))).toEqual(Array(12).fill(LARGE.length - 1));
  });

  test("fail alone if their own request fails", async () => {
    halo.faults.unavailable({ key: "large" });
    const error = await halo.setMany(Object.entries({ large: LARGE, small: "1" }), text).catch((error) => error);
    expect(error).toBeInstanceOf(HaloBatchError);
    expect(error.results).toMatchObject([{ ok: false }, { ok: true }]);
  });
});
