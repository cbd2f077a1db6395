// Calls without a codec, and calls that leave their options to the client.

import { inspect } from "node:util";
import { describe, expect, expectTypeOf, test } from "vitest";
import {
  bytes,
  type Codec,
  type Entry,
  type Filled,
  Halo,
  HaloInvalidRequestError,
  type HaloOptions,
  json,
  op,
  text,
} from "../../../client/index.ts";
import { connect, type User } from "./connect.ts";

const ADA: User = { name: "Ada" };

describe("without a codec", () => {
  test("a value is JSON in every method", async () => {
    const { halo, edge } = connect();
    await halo.set("k", "v");
    expect(await edge.text("k")).toBe('"v"');
    expect(await halo.getEntry("k")).toMatchObject({ value: "v", contentType: "application/json" });
    expect(await halo.getAndSet("k", ADA)).toBe("v");
    expect(await halo.compareAndSet("k", 2, [ADA], { ttlMs: 5_000 })).toEqual({ stored: true, version: 3 });
    expect(await halo.getAndDelete("k")).toEqual([ADA]);
    expect(await halo.getOrSet("k", () => ADA)).toEqual(ADA);
    expect(await halo.getOrSet("k", () => ({ name: "Bob" }), { ttlMs: 5_000 })).toEqual(ADA);
    await halo.setMany([["many", 7]], { ttlMs: 5_000 });
    expect((await halo.getEntries(["many", "none"])).map((entry) => entry?.value)).toEqual([7, undefined]);
    const [stored, found] = await halo.batch([op.set("op", null, { ttlMs: 5_000 }), op.getEntry("op")]);
    expect([stored.created, found?.value]).toEqual([true, null]);
    expect(await edge.text("op")).toBe("null");
  });

  test("options may stand in the place of the codec, or behind an undefined one", async () => {
    const { halo, edge } = connect();
    await halo.set("k", ADA, { ttlMs: 5_000 });
    await halo.set("k", ADA, undefined, { ttlMs: 6_000 });
    await halo.set("k", ADA, json, { ttlMs: 7_000 });
    await halo.get("k", { consistency: "eventual" });
    await halo.get("k", undefined, { consistency: "eventual" });
    const sent = edge.seen.map(({ headers }) => headers.get("Cache-Control") ?? headers.get("Halo-Consistency"));
    expect(sent).toEqual(["max-age=5", "max-age=6", "max-age=7", "eventual", "eventual"]);
  });

  test("`json` works with and without a call", async () => {
    const { halo } = connect();
    await halo.set("k", ADA, json);
    expect(await halo.get("k", json)).toEqual(ADA);
    expect(await halo.get("k", json())).toEqual(ADA);
    expect((await halo.getEntries(["k"], json))[0]?.value.name).toBe("Ada");
    await expect(halo.getEntry("k", json(Number.parseInt as never))).resolves.toMatchObject({ value: Number.NaN });
  });

  const cyclic: unknown[] = [];
  cyclic.push(cyclic);
  test.each([
    ["undefined", undefined],
    ["a bigint", 7n],
    ["a circle", cyclic],
    ["a function", () => 7],
    ["bytes", Uint8Array.of(7)],
    ["a buffer", new ArrayBuffer(7)],
    ["a map", new Map([["a", 7]])],
    ["a promise without await", Promise.resolve(7)],
  ])("%s is refused before anything is sent", async (_, value) => {
    const { halo, edge } = connect();
    const calls = [
      () => halo.set("k", value),
      () => halo.getAndSet("k", value),
      () => halo.compareAndSet("k", 1, value),
      () => halo.setMany([["k", value]]),
      async () => halo.batch([op.set("k", value)]),
    ];
    for (const call of calls) {
      await expect(call(), String(call)).rejects.toMatchObject({
        name: "HaloInvalidRequestError",
        slug: "unencodable",
      });
    }
    expect(edge.seen).toEqual([]);
  });

  test("an object without fields is a value", async () => {
    const { halo } = connect();
    for (const value of [{}, null, Object.create(null)]) {
      await halo.set("k", value);
      expect(await halo.get("k")).toEqual(value && {});
    }
  });

  test("types come from the type argument, the value or the loader", async () => {
    const { halo } = connect();
    expectTypeOf(halo.getEntry<User>("k")).resolves.toEqualTypeOf<Entry<User> | undefined>();
    expectTypeOf(halo.getAndDelete<User>("k")).resolves.toEqualTypeOf<User | undefined>();
    expectTypeOf(halo.getAndSet("k", ADA)).resolves.toEqualTypeOf<User | undefined>();
    expectTypeOf(halo.getOrSetEntry("k", async () => ADA, { ttlMs: 5_000 })).resolves.toEqualTypeOf<Filled<User>>();
    expectTypeOf(json).toExtend<Codec<User>>();
    // @ts-expect-error a read has no lifetime
    void (() => halo.get("k", { ttlMs: 5_000 }));
    // @ts-expect-error there is no such option
    void (() => halo.set("k", "v", { ttl: 5 }));
    expect((await halo.getOrSet("user", () => ADA)).name).toBe(ADA.name);
  });
});

describe("defaults of a client", () => {
  const lifetimes = { ttlMs: 60_000, staleWhileRevalidateMs: 600_000, staleIfErrorMs: 6_000_000 };

  test("apply to every value that it writes, and a call has the last word", async () => {
    const { halo, edge } = connect(lifetimes);
    await halo.set("k", "v");
    await halo.set("k", "v", { ttlMs: undefined, staleIfErrorMs: 7_000 });
    await halo.set("k", "v", { expiresAt: new Date(1_800_000_000_000) });
    await halo.set("k", "v", { slidingMs: 5_000 });
    await halo.append("k", "v");
    await halo.increment("n");
    await halo.touch("k", { persist: true });
    await halo
      .namespace("n")
      .getAndSet("k", "v", bytes as never)
      .catch(() => undefined);
    const sent = edge.seen.map(({ headers }) => headers.get("Cache-Control"));
    expect(sent).toEqual(["max-age=60", "max-age=60, stale-if-error=7", null, null, "max-age=60", "max-age=60", null]);
  });

  test("of stale times do not prolong a counter, which would go on counting while it is stale", async () => {
    const { halo } = connect(lifetimes);
    await halo.increment("integer", 1, { ttlMs: 30_500 });
    await halo.incrementFloat("float", 0.5);
    const { items } = await halo.scanPage({});
    expect(items.map(({ expiresAt = 0, modifiedAt }) => expiresAt - modifiedAt)).toEqual([60_000, 30_500]);
  });

  test("reach the values of setMany and getOrSet", async () => {
    const { halo, edge } = connect(lifetimes);
    await halo.setMany([["many", "v"]]);
    expect(JSON.parse(new TextDecoder().decode(edge.seen[0]?.body)).operations[0]).toMatchObject({ ttlMs: 60_000 });
    await halo.getOrSet("k", () => "v");
    expect(edge.seen.at(-1)?.headers.get("Cache-Control")).toContain("max-age=60");
  });

  test("that no value can have are refused, as in a call", async () => {
    const { halo, edge } = connect({ ttlMs: 0 });
    await expect(halo.set("k", "v")).rejects.toMatchObject({ slug: "malformed-ttl" });
    expect(edge.seen).toEqual([]);
  });

  test("of stale times wait for a lifetime", async () => {
    const { halo, edge } = connect({ staleWhileRevalidateMs: 600_000 });
    await halo.getOrSet("a", () => "v");
    await halo.getOrSet("b", () => "v", { ttlMs: 5_000 });
    const sent = edge.seen.filter(({ method }) => method === "PUT").map(({ headers }) => headers.get("Cache-Control"));
    expect(sent).toEqual([null, "max-age=5, stale-while-revalidate=600"]);
  });

  test("have a codec, and what getOrSet needs", async () => {
    const behind: Promise<void>[] = [];
    const { halo, edge } = connect({ codec: text, leaseMs: 1_234, waitUntil: (refresh) => behind.push(refresh) });
    await halo.set("k", "plain");
    expect(await edge.text("k")).toBe("plain");
    expect(await halo.get("k")).toBe("plain");
    expect((await halo.getEntries(["k"]))[0]?.value).toBe("plain");
    await halo.getOrSet("none", () => Promise.reject(new Error("down"))).catch(() => undefined);
    expect(edge.seen.findLast(({ method }) => method === "GET")?.headers.get("Halo-Fill")).toBe("lease=1234");
    // The call itself, and the release of its lease.
    expect(behind).toHaveLength(2);
  });
});

test("a client that is printed does not show its token", () => {
  const { halo } = connect({ token: "secret" });
  expect(inspect(halo, { depth: 9, showHidden: true })).not.toContain("secret");
});

test.each<[string, Record<string, unknown>]>([
  ["a binding", { binding: undefined }],
  ["a URL", { url: undefined, token: "t" }],
  ["a token", { url: "https://halo.test", token: "" }],
])("a client without %s says what is missing when it is made", (_, options) => {
  expect(() => new Halo(options as unknown as HaloOptions)).toThrow(HaloInvalidRequestError);
  expect(() => new Halo(options as unknown as HaloOptions)).toThrow(/HaloEntrypoint.*url.*token/s);
});
