// `haloKV` and the entrypoint HaloKV beside Miniflare's KV, at the limits. test/cluster/kv.test.ts compares random calls.

import { env, exports } from "cloudflare:workers";
import { describe, expect, test } from "vitest";
import { type HaloKVNamespace, haloKV, type KVMigration, migrateKV } from "../../../client/kv/index.ts";
import { type Call, outcomeOf } from "../../cluster/support/kv/calls.ts";
import { connect } from "../adapters/connect.ts";

const MIB = 1_048_576;

const { KV } = env as unknown as { readonly KV: KVNamespace };
const { HaloKV } = exports as unknown as {
  readonly HaloKV: (options: { readonly props: object }) => HaloKVNamespace;
};

const library = <Key extends string>(namespace: string): KVNamespace<Key> => haloKV(connect(namespace));
const entrypoint = (namespace: string): KVNamespace => HaloKV({ props: { namespace } });

/** Expects the same outcome from KV and from Halo, and returns it. */
async function both(halo: KVNamespace, method: Call["method"], args: Call["args"]) {
  const expected = await outcomeOf(KV, { method, args });
  expect(await outcomeOf(halo, { method, args })).toEqual(expected);
  return expected;
}

describe.each([
  ["haloKV", () => library("library")],
  ["the entrypoint", () => entrypoint("entrypoint")],
])("%s", (_, open) => {
  test("agrees with KV at the limits of lifetimes and cacheTtl", async () => {
    const halo = open();
    await both(halo, "put", () => ["edge", "1", { expirationTtl: 60 }]);
    const expiration = Math.floor(Date.now() / 1_000) + 59;
    expect(await both(halo, "put", () => ["edge", "2", { expiration }])).toHaveProperty("error");
    expect(await both(halo, "get", () => ["edge"])).toEqual({ result: "1" });
    expect(await both(halo, "get", () => ["none", { cacheTtl: 30 }])).toEqual({ result: null });
  });

  test.each(["null", "false", "0", '""'])("returns the metadata of the JSON value %s in a bulk read", async (json) => {
    const halo = open();
    await both(halo, "put", () => ["falsy", json, { metadata: { a: 1 } }]);
    const map = Object.entries({ falsy: { value: JSON.parse(json), metadata: { a: 1 } }, none: null });
    expect(await both(halo, "getWithMetadata", () => [["falsy", "none"], "json"])).toEqual({ result: { map } });
  });

  test("refuses a used stream, and keeps the value", async () => {
    const halo = open();
    const [stored, cancelled] = [new Response("flour").body, new Response("water").body] as [
      ReadableStream,
      ReadableStream,
    ];
    await Promise.all([halo.put("bread", stored), cancelled.cancel()]);
    await expect(async () => await halo.put("bread", stored)).rejects.toThrow("locked to a reader");
    await expect(async () => await halo.put("bread", cancelled)).rejects.toThrow("disturbed");
    expect(await halo.get("bread")).toBe("flour");
  });

  test("differs from KV as the guide says", async () => {
    const halo = open();
    const inEach = <T>(call: (kv: KVNamespace) => Promise<T>) => Promise.all([KV, halo].map(call));
    await inEach((kv) => Promise.all([kv.put("7", "1"), kv.put("\0", "\ud800")]));
    expect(await inEach(async (kv) => [...(await kv.get(["7"]))])).toEqual([[], [["7", "1"]]]);
    expect(await inEach(async (kv) => (await kv.list({ prefix: "\0" })).keys)).toEqual([[], [{ name: "\0" }]]);
    expect(await inEach((kv) => kv.get("\0"))).toEqual(["\ufffd\ufffd\ufffd", "\ufffd"]);
    await inEach((kv) => kv.put("huge", "1e999"));
    expect(await inEach(async (kv) => (await kv.get(["huge"], "json")).get("huge"))).toEqual([
      null,
      Number.POSITIVE_INFINITY,
    ]);
    const foreign = await outcomeOf(halo, { method: "list", args: () => [{ cursor: btoa("7") }] });
    expect(foreign).toEqual({ error: expect.stringContaining("KV GET failed: 400 Invalid cursor") });
  });
});

test("a migration reads from a real KV binding until the backfill, and then mirrors a write to it", async () => {
  const background: Promise<unknown>[] = [];
  const halo = connect("mirrored");
  const migration: KVMigration = { kv: KV, read: "halo", waitUntil: (promise) => void background.push(promise) };
  const kv = haloKV(halo, migration);
  await KV.put("uncopied", "1");
  expect(await HaloKV({ props: { namespace: "mirrored", kv: "KV", read: "halo" } }).get("uncopied")).toBe("1");
  while ((await migrateKV(halo, migration, { name: "backfill", waitMs: 0 })).pass !== "done");
  expect(await kv.increment("uncopied")).toBe(2);
  await kv.put("mirrored", new Response("Zoë").body as ReadableStream, { expirationTtl: 600, metadata: { a: 1 } });
  await Promise.all(background);
  expect(await KV.getWithMetadata("mirrored")).toMatchObject({ value: "Zoë", metadata: { a: 1 } });
});

describe("the entrypoint", () => {
  test("stores 25 MiB, and refuses one byte more as KV does", { timeout: 120_000 }, async () => {
    const halo = entrypoint("large");
    const value = new Uint8Array(25 * MIB + 1).fill(97);
    for (let part = 0; part < 25; part++) value[part * MIB] = 65 + part;
    const largest = () => new Response(value.subarray(0, -1)).body as ReadableStream;
    await Promise.all([halo.put("large", largest(), { metadata: 1 }), KV.put("large", largest())]);
    const { value: stream, metadata } = await halo.getWithMetadata("large", "stream");
    const digest = async (body: ReadableStream | null) =>
      new Uint8Array(await crypto.subtle.digest("SHA-1", await new Response(body).arrayBuffer()));
    expect([await digest(stream), metadata]).toEqual([await digest(largest()), 1]);
    expect((await halo.get(["large"])).get("large")?.length).toBe(25 * MIB);
    await both(halo, "put", () => ["small", "1"]);
    expect(await both(halo, "get", () => [["large", "small"]])).toEqual({ error: expect.stringContaining("413") });
    expect(await both(halo, "put", () => ["large", value])).toEqual({ error: expect.stringContaining("413") });
    await Promise.all([halo.delete("large"), KV.delete("large")]);
  });

  test("refuses what RPC turns into a stub, instead of storing other metadata or ignoring options", async () => {
    const kv = entrypoint("stubs");
    const proxy = new Proxy({ expirationTtl: 60 }, {});
    for (const options of [proxy, { metadata: proxy }, { metadata: [{ proxy }] }, { metadata: { toJSON: () => 1 } }])
      expect(await outcomeOf(kv, { method: "put", args: () => ["a", "1", options] })).toEqual({
        error: expect.stringMatching(/^TypeError: .* a function or a Proxy/),
      });
    expect(await kv.get("a")).toBeNull();
  });

  test("has the atomic operations", async () => {
    const kv = HaloKV({ props: {} });
    const counts = await Promise.all(Array.from({ length: 20 }, () => kv.increment("count")));
    const { version } = await kv.getWithVersion("count");
    const stored = [await kv.compareAndSet("count", version, "0"), await kv.compareAndSet("count", version, "1")];
    expect([new Set(counts).size, stored]).toEqual([20, [true, false]]);
    expect([await kv.getAndDelete("count", "json"), await kv.getAndDelete("count")]).toEqual([0, null]);
  });

  test.each([
    [{ kv: "KV" }, "expected the props"],
    [{ nmespace: "a" }, "expected the props"],
    [{ home: "afr" }, "not listed in HALO_HOME"],
    [{ home: "nearest" }, "unknown-home"],
    [{ kv: "NONE", read: "kv" }, "no KV binding named NONE"],
    [{ kv: "HALO_TOKEN", read: "kv" }, "a KV binding"],
    [{ namespace: "kv.a", kv: "KV", read: "kv", replaces: "KV" }, "deploy first"],
    [{ kv: "KV", read: "both" }, '"kv" or "halo"'],
  ])("refuses the props %j", async (props, message) => {
    const outcome = await outcomeOf(HaloKV({ props }), { method: "get", args: () => ["a"] });
    expect(outcome).toEqual({ error: expect.stringContaining(message) });
  });
});
