// The client against a real cluster, in the points in which a stand-in for the edge could agree with the client's own mistakes.

import { setTimeout } from "node:timers/promises";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Halo, HaloDecodeError, HaloUnauthorizedError, json, type LoadContext, op, text } from "../../client/index.ts";
import { newToken } from "../../tools/local/token.ts";
import { contractSuite } from "../support/client-contract.ts";
import { onZone } from "../support/cloudflare-network.ts";
import { LONG_CLIENT_TIMEOUTS } from "../support/real-time.ts";
import type { TemporaryCluster } from "../support/temporary-cluster.ts";
import { apiOf, clientOf, retryingFetch, startCluster } from "./support/cluster.ts";

let cluster: TemporaryCluster;
let halo: Halo;

beforeAll(async () => {
  cluster = await startCluster({ shards: 2 });
  halo = clientOf(cluster);
});

afterAll(async () => {
  await cluster?.stop();
});

test("metadata in any script comes back from every read", async () => {
  const metadata = ' Zoë says "100 %" 😀\n';
  await halo.set("meta:put", "v", text, { metadata });
  await halo.setMany([["meta:batch", "v"]], text, { metadata });
  for (const key of ["meta:put", "meta:batch"]) {
    expect((await halo.getEntry(key, text))?.metadata).toBe(metadata);
    expect((await halo.head(key))?.metadata).toBe(metadata);
  }
  expect((await halo.getEntries(["meta:put"], text))[0]?.metadata).toBe(metadata);
  for await (const item of halo.scan({ prefix: "meta:" })) expect(item.metadata).toBe(metadata);
});

test("a value that cannot be decoded is never taken away unseen, and getOrSet replaces it with one load", async () => {
  await halo.set("bad", "no json", text, { ttlMs: 600_000, staleWhileRevalidateMs: 60_000 });
  await expect(halo.getAndDelete("bad", json())).rejects.toThrow(HaloDecodeError);
  await expect(halo.getAndSet("bad", 1, json())).rejects.toThrow(HaloDecodeError);
  expect(await halo.get("bad", text)).toBe("no json");
  let loads = 0;
  const load = () => ({ loads: ++loads });
  const filled = await Promise.all(Array.from({ length: 20 }, () => halo.getOrSetEntry("bad", load, json())));
  expect(filled.map(({ value }) => value)).toEqual(Array(20).fill({ loads: 1 }));
  expect(await halo.getAndDelete("bad", json())).toEqual({ loads: 1 });
});

test("the edge accepts a client's defaults with every change, and what a loader decides", async () => {
  const short = clientOf(cluster, { ttlMs: 600_000, staleWhileRevalidateMs: 60_000, staleIfErrorMs: 60_000 });
  await short.set("defaults:set", { name: "Ada" });
  await short.setMany([["defaults:many", 7]]);
  await short.append("defaults:append", "a line");
  await short.increment("defaults:count");
  await short.incrementFloat("defaults:float", 0.5);
  await short.getOrSet("defaults:fill", () => [1]);
  for await (const { key } of short.scan({ prefix: "defaults:" })) {
    expect((await short.head(key))?.lifetimeMs, key).toBe(600_000);
  }
  expect(await short.count({ prefix: "defaults:" })).toBe(6);
  const load = ({ setOptions }: LoadContext) => setOptions({ ttlMs: 300_000, tags: ["fresh"] }) ?? "v";
  expect(await short.getOrSetEntry("decided", load)).toMatchObject({ value: "v", source: "loaded" });
  expect(await short.getEntry("decided")).toMatchObject({ value: "v", lifetimeMs: 300_000, tags: ["fresh"] });
  expect((await short.getOrSetEntry("skipped", ({ skip }) => skip())).source).toBe("unstored");
  expect(await short.head("skipped")).toBeUndefined();
});

test("a change that is refused for its token is told as that, however large its body is", async () => {
  const unauthorized = clientOf({ url: cluster.url, token: newToken() });
  const value = "x".repeat(10_000_000);
  const refused = await Promise.all(
    Array.from({ length: 4 }, (_, at) => unauthorized.set(`large:${at}`, value, text).catch((error) => error)),
  );
  for (const error of refused) expect(error).toBeInstanceOf(HaloUnauthorizedError);
});

test("values of more bytes together than one request may have are all stored", async () => {
  const value = "x".repeat(900_000);
  const keys = Array.from({ length: 12 }, (_, at) => `many:${at}`);
  await halo.setMany(
    keys.map((key) => [key, value] as const),
    text,
  );
  await expect(halo.batch(keys.map((key) => op.incrementEntry(key)))).rejects.toMatchObject({
    results: keys.map(() => ({ ok: false, error: { slug: "not-a-number" } })),
  });
});

test("a value in parts is answered with its length, over a real connection", async () => {
  const { call } = apiOf(cluster);
  const value = new Uint8Array(2_500_000).fill(7);
  expect((await call("PUT", "/v1/kv/parts", { body: value })).status).toBe(201);
  for (const [headers, length] of [
    [{}, 2_500_000],
    [{ "Halo-Fill": "lease" }, 2_500_000],
    [{ Range: "bytes=1000000-2199999" }, 1_200_000],
  ] as const) {
    const reply = await call("GET", "/v1/kv/parts", { headers });
    expect([reply.headers.get("Content-Length"), reply.headers.get("Transfer-Encoding")]).toEqual([`${length}`, null]);
    // `toEqual` would block for seconds, so that the next request could meet a connection that the server has closed.
    expect(Buffer.from(await reply.arrayBuffer()).equals(value.subarray(0, length))).toBe(true);
  }
});

contractSuite(() => ({
  halo: new Halo({ ...LONG_CLIENT_TIMEOUTS, url: cluster.url, token: cluster.token, fetch: onZone(retryingFetch) }),
  pass: (ms) => setTimeout(ms),
}));
