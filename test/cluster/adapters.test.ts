// The adapters against a real cluster. Keyv and BentoCache have test suites for their stores. For unstorage, the same test
// first checks its own server.

import { once } from "node:events";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import cachified, { softPurge } from "@epic-web/cachified";
import { keyvApiTests, keyvIteratorTests, keyvNamespaceTest, keyvValueTests } from "@keyv/test-suite";
import { BentoCache, bentostore } from "bentocache";
import { registerCacheDriverTestSuite } from "bentocache/test_suite";
import { createCache } from "cache-manager";
import { Keyv } from "keyv";
import { Keyv as Keyv6 } from "keyv-6";
import { createStorage, type Storage } from "unstorage";
import httpDriver from "unstorage/drivers/http";
import { createStorageServer } from "unstorage/server";
import * as vitest from "vitest";
import { afterAll, assert, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { haloDriver as bentocacheDriver, HaloDriver } from "../../client/adapters/bentocache.ts";
import { haloCache } from "../../client/adapters/cachified.ts";
import { KeyvHalo } from "../../client/adapters/keyv.ts";
import unstorageDriver from "../../client/adapters/unstorage.ts";
import { type Halo, text } from "../../client/index.ts";
import type { TemporaryCluster } from "../support/temporary-cluster.ts";
import { clientOf, startCluster } from "./support/cluster.ts";

let cluster: TemporaryCluster;
let halo: Halo;

beforeAll(async () => {
  cluster = await startCluster({ shards: 2, replicas: 1 });
  halo = clientOf(cluster);
});

afterAll(async () => {
  await cluster?.stop();
});

/** More than a batch returns. */
const LARGE = "x".repeat(1_100_000);

describe("Keyv 5", () => {
  const store = () => new KeyvHalo(halo.namespace("keyv-5"));
  // Together, the parts would clear the store six times before and after each test.
  describe("calls", () => keyvApiTests(vitest, Keyv, store));
  describe("values", () => keyvValueTests(vitest, Keyv, store));
  describe("namespaces", () => keyvNamespaceTest(vitest, Keyv, store));

  test("reads large values with others", async () => {
    const keyv = new Keyv(store());
    await keyv.setMany([
      { key: "large", value: LARGE },
      { key: "small", value: 1, ttl: 60_000 },
    ]);
    expect(await keyv.getMany(["large", "none", "small"])).toEqual([LARGE, undefined, 1]);
  });

  test("serves cache-manager", async () => {
    const cache = createCache({ stores: [new Keyv({ store: store() })], ttl: 60_000 });
    expect(await cache.wrap("user:7", () => ({ name: "Ada" }))).toEqual({ name: "Ada" });
    expect(await cache.get("user:7")).toEqual({ name: "Ada" });
    expect((await halo.namespace("keyv-5").head("keyv:user:7"))?.lifetimeMs).toBe(60_000);
    await cache.del("user:7");
    expect(await cache.get("user:7")).toBeUndefined();
  });
});

describe("Keyv 6", () => {
  const store = () => new KeyvHalo(halo.namespace("keyv-6"));
  // The suite is that of Keyv 5, so its test of calls expects other results. Keyv 5 has no iterator for this store.
  describe("values", () => keyvValueTests(vitest, Keyv6 as never, store));
  describe("namespaces", () => keyvNamespaceTest(vitest, Keyv6 as never, store));
  describe("iterator", () => keyvIteratorTests(vitest, Keyv6 as never, store));
});

describe("BentoCache", () => {
  /** Japa's `test` and `group`, in which the suite is written, made of Vitest's. */
  const group = {
    setup: (run: () => Promise<() => unknown>) => beforeAll(async () => void afterAll(await run())),
    tap: () => undefined,
    each: { teardown: vitest.afterEach },
  };
  const japaTest = (name: string, run: (context: object) => unknown) =>
    test(name, async () => void (await run({ assert, cleanup: onTestFinished })));
  registerCacheDriverTestSuite({
    test: japaTest as never,
    group: group as never,
    createDriver: (options) => new HaloDriver({ halo: halo.namespace("bentocache"), prefix: "suite", ...options }),
  });

  test("uses the driver as a second layer", async () => {
    const layer = bentocacheDriver({ halo: halo.namespace("bentocache") });
    const bento = () => new BentoCache({ default: "halo", stores: { halo: bentostore().useL2Layer(layer) } });
    const load = (name: string) => ({ key: "user:7", ttl: "1m", factory: () => ({ name }) });
    expect(await bento().getOrSet(load("Ada"))).toEqual({ name: "Ada" });
    expect(await bento().getOrSet(load("Bob"))).toEqual({ name: "Ada" });
  });
});

describe("cachified", () => {
  test("loads a value once, and keeps it as long as it may be served", async () => {
    const cache = haloCache(halo);
    const refreshed: Promise<unknown>[] = [];
    const load = (name: string, ttl = 60_000) =>
      cachified({
        ...{ cache, key: "user:7", ttl, swr: 120_000 },
        getFreshValue: () => ({ name }),
        waitUntil: (refresh) => refreshed.push(refresh),
      });
    const startMs = Date.now();
    expect(await load("Ada")).toEqual({ name: "Ada" });
    expect(await load("Bob")).toEqual({ name: "Ada" });
    const lifetimeMs = (await halo.head("user:7"))?.lifetimeMs;
    expect(lifetimeMs).toBeLessThanOrEqual(181_000);
    expect(lifetimeMs).toBeGreaterThan(179_000 - (Date.now() - startMs));
    await softPurge({ cache, key: "user:7" });
    expect(await load("Bob", Number.POSITIVE_INFINITY)).toEqual({ name: "Ada" });
    await Promise.all(refreshed);
    expect(await load("Eve")).toEqual({ name: "Bob" });
    expect((await halo.head("user:7"))?.lifetimeMs).toBeUndefined();
    await cache.delete("user:7");
    expect(await load("Eve")).toEqual({ name: "Eve" });
  });
});

describe("unstorage", () => {
  let server: Server;

  beforeAll(async () => {
    server = createServer(createStorageServer(createStorage()).handle).listen(0, "127.0.0.1");
    await once(server, "listening");
  });

  afterAll(() => void server?.close());

  const drivers = {
    "unstorage's own server": () => httpDriver({ base: `http://127.0.0.1:${(server.address() as AddressInfo).port}` }),
    "the driver halo": () => unstorageDriver({ halo: halo.namespace("driver") }),
  };

  test.each(Object.entries(drivers))("%s does what unstorage documents", async (_, driver) => {
    const storage: Storage = createStorage({ driver: driver() });
    expect(await storage.getItem("users:7")).toBeNull();
    expect(await storage.hasItem("users:7")).toBe(false);
    await storage.setItem("users:7", { name: "Ada" });
    await storage.setItem("users:8:name", "Bob");
    await storage.setItem("pages/home", 42);
    await storage.setItemRaw("raw", new Uint8Array([0, 255, 128]));
    expect(await storage.hasItem("users:7")).toBe(true);
    expect(await storage.getItem("users:7")).toEqual({ name: "Ada" });
    expect(await storage.getItems(["users:8:name", "none", "pages:home"])).toEqual([
      { key: "users:8:name", value: "Bob" },
      { key: "none", value: null },
      { key: "pages:home", value: 42 },
    ]);
    expect(new Uint8Array((await storage.getItemRaw("raw")) as ArrayBuffer)).toEqual(new Uint8Array([0, 255, 128]));
    await storage.setMeta("users:7", { owner: "me" });
    expect(await storage.getMeta("users:7")).toMatchObject({ owner: "me" });
    expect((await storage.getKeys()).sort()).toEqual(["pages:home", "raw", "users:7", "users:8:name"]);
    expect((await storage.getKeys("users")).sort()).toEqual(["users:7", "users:8:name"]);
    await storage.removeItem("users:7");
    expect(await storage.hasItem("users:7")).toBe(false);
    expect((await storage.getKeys()).sort()).toEqual(["pages:home", "raw", "users:8:name"]);
    await storage.clear();
    expect(await storage.getKeys()).toEqual([]);
  });

  test("the driver keeps lifetimes and any key", async () => {
    const driver = drivers["the driver halo"]();
    const storage = createStorage({ driver });
    const before = Date.now();
    await storage.setItem("a b:ü%#", "text", { ttl: 60 });
    const { ttl, mtime } = await storage.getMeta("a b:ü%#");
    const after = Date.now();
    expect(ttl).toBeLessThanOrEqual(60);
    expect(ttl).toBeGreaterThanOrEqual(59 - (after - before) / 1_000);
    // An HTTP date has whole seconds.
    expect(Number(mtime)).toBeGreaterThan(before - 1_000);
    expect(Number(mtime)).toBeLessThan(after + 1_000);
    await storage.setItem("c", "text");
    expect((await storage.getKeys()).sort()).toEqual(["a b:ü%#", "c"]);
    expect(await storage.getItem("a b:ü%#")).toBe("text");
    await halo.namespace("driver").set("a/slash", "text", text);
    expect((await storage.getKeys()).sort()).toEqual(["a b:ü%#", "c"]);
    // A storage clears only whole drivers.
    await driver.clear("a b:");
    expect(await storage.getKeys()).toEqual(["c"]);
  });

  test("the driver stores large values, up to a limit", async () => {
    const storage = createStorage({ driver: drivers["the driver halo"]() });
    const value = new Uint8Array(2_500_000).fill(7);
    await storage.setItemRaw("large", value);
    // `toEqual` would block for seconds, so that the next request could meet a connection that the server has closed.
    expect(Buffer.compare(new Uint8Array((await storage.getItemRaw("large")) as ArrayBuffer), value)).toBe(0);
    const refused = await storage.setItemRaw("large", new Uint8Array(17_000_000)).catch((error) => error);
    expect(refused.slug).toMatch(/value-too-large$/);
  });
});
