// The client against a real cluster, in the points in which a stand-in for the edge could agree with the client's own mistakes.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { setTimeout } from "node:timers/promises";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Halo, HaloDecodeError, HaloUnauthorizedError, json, type LoadContext, op, text } from "../../client/index.ts";
import { type LocalCluster, startLocal } from "../../tools/local/local.ts";
import { untilAllAnswer } from "../../tools/local/status.ts";
import { newToken } from "../../tools/local/token.ts";
import { contractSuite } from "../support/client-contract.ts";

let directory: string;
let cluster: LocalCluster;
let halo: Halo;

beforeAll(async () => {
  directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  const token = newToken();
  cluster = await startLocal({
    persistTo: path.join(directory, "data"),
    logFile: path.join(directory, "log"),
    token,
  });
  await untilAllAnswer(cluster, 30_000);
  halo = new Halo({ url: cluster.url, token });
});

afterAll(async () => {
  await cluster?.stop();
  await rm(directory, { recursive: true, force: true });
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
  await halo.set("bad", "no json", text, { ttlMs: 60_000, staleWhileRevalidateMs: 60_000 });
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
  const { url, token } = cluster;
  const short = new Halo({ url, token, ttlMs: 600_000, staleWhileRevalidateMs: 60_000, staleIfErrorMs: 60_000 });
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
  const stranger = new Halo({ url: cluster.url, token: newToken() });
  const value = "x".repeat(10_000_000);
  const refused = await Promise.all(
    Array.from({ length: 4 }, (_, at) => stranger.set(`large:${at}`, value, text).catch((error) => error)),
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
  const found = await halo.batch(keys.map((key) => op.incrementEntry(key)));
  expect(found.every((item) => !item.ok && item.error.slug === "not-a-number")).toBe(true);
});

contractSuite(() => ({ halo, pass: (ms) => setTimeout(ms) }));
