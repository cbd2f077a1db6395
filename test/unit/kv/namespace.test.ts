// What `haloKV` does beyond Workers KV. test/cluster/kv.test.ts compares everything else with KV itself.

import { describe, expect, expectTypeOf, test } from "vitest";
import { bytes, Halo, HaloUnavailableError, text } from "../../../client/index.ts";
import { haloKV, type KVMethods } from "../../../client/kv/index.ts";
import { INLINE_BYTES_MAX, KVStore } from "../../../client/kv/store.ts";
import type { HaloRequest } from "../../../client/wire/transport.ts";
import { createTestHalo } from "../../../testing/test-halo.ts";

const times = <T>(count: number, call: (at: number) => Promise<T>) =>
  Promise.all(Array.from({ length: count }, (_, at) => call(at)));

test.each([
  [undefined, "kv"],
  ["sessions", "kv.sessions"],
  ["kv.sessions", "kv.sessions"],
  ["kv-migration", "kv.kv-migration"],
])("a client of the namespace %s stores ordinary entries in %s", async (namespace, stored) => {
  const halo = createTestHalo();
  await haloKV(namespace === undefined ? halo : halo.namespace(namespace)).put("a", "1", { metadata: { by: "Ada" } });
  expect(await halo.namespace(stored).getEntry("a", text)).toMatchObject({ value: "1", metadata: '{"by":"Ada"}' });
});

test("the client's default lifetimes do not apply", async () => {
  const halo = createTestHalo({ ttlMs: 5_000, staleWhileRevalidateMs: 600_000 });
  const kv = haloKV(halo);
  await Promise.all([kv.put("kept", "1"), kv.increment("count"), kv.put("session", "1", { expirationTtl: 60 })]);
  halo.clock.advance(61_000);
  expect((await kv.list()).keys).toEqual([{ name: "count" }, { name: "kept" }]);
  expect(await kv.get("session")).toBeNull();
});

test("listings and migrations get the final expiry of an entry with a stale window", async () => {
  const halo = createTestHalo();
  const store = new KVStore(halo);
  const lifetime = { ttlMs: 600_000, staleWhileRevalidateMs: 3_600_000 };
  await store.set("large", new Uint8Array(2 * INLINE_BYTES_MAX), bytes, lifetime);
  const [item] = (await store.scanPage()).items;
  const expiration = Math.floor(((item?.modifiedAt ?? 0) + 4_200_000) / 1_000);
  expect((await haloKV(halo).list()).keys).toEqual([{ name: "large", expiration }]);
  // A batch cannot carry this value, so its expiry comes from a scan.
  expect((await store.readEntry("large"))?.expiration).toBe(expiration);
});

test("reads are strong whatever the client's default, and cacheTtl makes them bounded", async () => {
  const { binding } = createTestHalo();
  const levels: unknown[] = [];
  const request = (sent: HaloRequest) => {
    levels.push(sent.headers["Halo-Consistency"]);
    return binding.request(sent);
  };
  const kv = haloKV(new Halo({ binding: { request }, consistency: "eventual" }));
  for (const options of [{}, { cacheTtl: 30 }, { cacheTtl: 1e9 }])
    await Promise.all([kv.get("a", options), kv.get(["a"], options)]);
  await kv.list();
  const [short, long] = ["bounded=30000", "bounded=86400000"];
  expect(levels).toEqual(["strong", "strong", short, short, long, long, "strong"]);
});

test("a failure of Halo has the form of KV's errors, and its cause", async () => {
  const halo = createTestHalo();
  halo.faults.unavailable();
  const kv = haloKV(halo);
  const calls = { GET: kv.get("a"), GET_BULK: kv.get(["a"]), PUT: kv.put("a", ""), DELETE: kv.delete("a") };
  const errors = await Promise.all(Object.values(calls).map((call) => call.catch((error) => error)));
  expect(errors.map(({ message, cause }) => [message.split(" ", 4).join(" "), cause])).toEqual(
    Object.keys(calls).map((method) => [`KV ${method} failed: 503`, expect.any(HaloUnavailableError)]),
  );
});

test("metadata of another client that is not JSON is returned as a string", async () => {
  const halo = createTestHalo({ namespace: "kv" });
  await halo.set("a", 1, { metadata: "by Ada" });
  expect(await haloKV(halo).getWithMetadata("a")).toMatchObject({ value: "1", metadata: "by Ada" });
});

test("fits a KVNamespace with typed keys", async () => {
  const kv: KVMethods<"theme" | "units"> = haloKV(createTestHalo());
  // @ts-expect-error The key is not one of the two.
  await kv.put("other", "1");
  expectTypeOf((await kv.list()).keys)
    .items.toHaveProperty("name")
    .toEqualTypeOf<"theme" | "units">();
  await kv.put("theme", "dark");
  expect(await kv.get("theme")).toBe("dark");
});

test("a stream that fails stores nothing, and an endless one is refused", async () => {
  const kv = haloKV(createTestHalo());
  const failing = new ReadableStream({ pull: (controller) => controller.error(new Error("broken")) });
  await expect(kv.put("a", failing)).rejects.toThrow("broken");
  const endless = new ReadableStream({ pull: (controller) => controller.enqueue(new Uint8Array(1_048_576)) });
  await expect(kv.put("a", endless)).rejects.toThrow("KV PUT failed: 413");
  expect(await kv.get("a")).toBeNull();
});

describe("under concurrency", () => {
  test("one compareAndSet of a version succeeds", async () => {
    const kv = haloKV(createTestHalo());
    expect((await times(20, (at) => kv.compareAndSet("a", null, `${at}`))).filter(Boolean)).toHaveLength(1);
    const { version } = await kv.getWithVersion("a");
    const results = await times(20, (at) => kv.compareAndSet("a", version, `${at}`, { metadata: at }));
    expect(results.filter(Boolean)).toHaveLength(1);
    const winner = results.indexOf(true);
    expect(await kv.getWithVersion("a", "json")).toMatchObject({ value: winner, metadata: winner });
  });

  test("increments lose nothing, and only the first sets the lifetime", async () => {
    const halo = createTestHalo();
    const kv = haloKV(halo);
    expect(new Set(await times(50, () => kv.increment("a", 2, { expirationTtl: 3_600 }))).size).toBe(50);
    halo.clock.advance(1_800_000);
    expect([await kv.increment("a", -1, { expirationTtl: 3_600 }), await kv.get("a")]).toEqual([99, "99"]);
    halo.clock.advance(1_800_000);
    expect(await kv.get("a")).toBeNull();
  });

  test.each([10, 1_100_000])("one getAndDelete gets a value of %i bytes", async (length) => {
    const kv = haloKV(createTestHalo());
    await kv.put("a", "x".repeat(length));
    const values = await times(5, () => kv.getAndDelete("a"));
    expect(values.flatMap((value) => value?.length ?? [])).toEqual([length]);
  });
});

test("invalid atomic operations change nothing", async () => {
  const kv = haloKV(createTestHalo());
  await Promise.all([kv.put("a", "text"), kv.put("most", `${Number.MAX_SAFE_INTEGER}`)]);
  await expect(kv.getAndDelete("a", "json")).rejects.toThrow(SyntaxError);
  await expect(kv.increment("a")).rejects.toThrow("not-a-number");
  await expect(kv.increment("most")).rejects.toThrow("out-of-range");
  await expect(kv.increment("new", 0.5)).rejects.toThrow(TypeError);
  await expect(kv.compareAndSet("a", undefined as never, "")).rejects.toThrow(TypeError);
  expect([...(await kv.get(["a", "most", "new"])).values()]).toEqual(["text", `${Number.MAX_SAFE_INTEGER}`, null]);
});
