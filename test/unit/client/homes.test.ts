// A client uses one home, and nothing that it keeps for one home affects another.

import { Hono } from "hono";
import { beforeEach, describe, expect, test, vi } from "vitest";
import { haloSessionDriver } from "../../../client/adapters/astro.ts";
import { haloStorage } from "../../../client/adapters/better-auth.ts";
import { cache } from "../../../client/adapters/hono.ts";
import { HaloStore } from "../../../client/adapters/hono-rate-limiter.ts";
import { httpCache } from "../../../client/adapters/http.ts";
import { haloTagCache } from "../../../client/adapters/opennext.ts";
import { haloSessionStorage } from "../../../client/adapters/react-router.ts";
import haloDriver from "../../../client/adapters/unstorage.ts";
import { type ClientOptions, Halo, type HaloRequest, op } from "../../../client/index.ts";
import { finishKVMigration, haloKV } from "../../../client/kv/index.ts";
import { RETRIES_MAX } from "../../../client/requests/retry.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { passUntil } from "../../support/fake-time.ts";

const SYDNEY = { cf: { latitude: "-33.87", longitude: "151.21" } };
const PERTH = { cf: { latitude: "-31.95", longitude: "115.86" } };
const PARIS = { cf: { latitude: "48.85", longitude: "2.35" } };
const PAGE = "https://site.test/page";

const halo = createTestHalo({ homes: ["weur", "enam", "oc"], onError() {} });
beforeEach(() => halo.clear());

/** A client with circuits of its own. `sent` has the method, path and home of each of its requests. */
function recorded(options: ClientOptions = {}, { binding } = halo) {
  const sent: string[] = [];
  const request = (one: HaloRequest) => {
    sent.push([one.method, one.path, one.headers["Halo-Home"] ?? []].flat().join(" "));
    return binding.request(one);
  };
  return { sent, client: new Halo({ retry: { attemptsMax: 1 }, onError() {}, ...options, binding: { request } }) };
}

const invalid = (slug: string) => expect.objectContaining({ name: "HaloInvalidRequestError", slug });

describe("choosing a home", () => {
  test("each home has its own keys, whichever way a client reaches it", async () => {
    await halo.set("k", "main");
    await halo.namespace("a").near(SYDNEY).set("k", "oc");
    expect(await halo.at("weur").get("k")).toBe("main");
    expect(await halo.at("oc").namespace("a").get("k")).toBe("oc");
    expect(await halo.at("oc").get("k")).toBeUndefined();
    expect(await halo.near(PARIS).namespace("a").get("k")).toBeUndefined();
  });

  test("a visitor without coordinates gets the main home, and purges all homes", async () => {
    await halo.at("oc").set("k", 1);
    for (const visitor of [new Request(PAGE), { cf: undefined }, { cf: { latitude: "" } }]) {
      expect(await halo.near(visitor).home()).toBe("weur");
      await halo.near(visitor).purge({ all: true });
    }
    expect([await halo.home(), await halo.at("oc").get("k")]).toEqual(["weur", undefined]);
  });

  test("after its first reply, a client names its home, so a new list cannot move its lock", async () => {
    const { client, sent } = recorded();
    const near = client.near(SYDNEY);
    await (await near.lock("job").acquire()).release();
    expect(await near.home()).toBe("oc");
    expect(sent).toEqual(["POST /v1/locks/job nearest=-33.87,151.21", "DELETE /v1/locks/job oc"]);
  });

  test("a value that is stored in the background goes to the home that granted its lease", async () => {
    const stores: Promise<void>[] = [];
    const { client, sent } = recorded({ waitUntil: (store) => void stores.push(store) });
    expect(await client.near(SYDNEY).getOrSet("k", () => "oc")).toBe("oc");
    expect(await client.near(PARIS).getOrSet("k", () => "weur")).toBe("weur");
    expect(await Promise.all(stores)).not.toEqual([]);
    expect(sent.filter((line) => line.startsWith("PUT"))).toEqual(["PUT /v1/kv/k oc", "PUT /v1/kv/k weur"]);
    expect([await halo.at("oc").get("k"), await halo.get("k")]).toEqual(["oc", "weur"]);
  });

  test("a wrong home is the caller's error, and never selects another home", async () => {
    for (const home of [undefined, "", "nearest", "main", "OC", "oc\n"])
      expect(() => halo.at(home as string)).toThrow(invalid("unknown-home"));
    await expect(halo.at("afr").getOrSet("k", () => 1)).rejects.toEqual(invalid("unknown-home"));
    expect(() => halo.near({ raw: SYDNEY } as never)).toThrow(invalid("malformed-option"));
  });
});

describe("across homes", () => {
  test("a version is refused", async () => {
    const [main, oc] = [await halo.set("k", 1), await halo.at("oc").set("k", 1)];
    await expect(halo.at("oc").set("k", 2, { ifVersion: main.version })).rejects.toThrow("precondition-failed");
    await expect(halo.set("k", 2, { ifVersion: oc.version })).rejects.toThrow("precondition-failed");
  });

  test("a cursor is refused", async () => {
    await halo.at("oc").setMany(Object.entries({ a: 1, b: 2 }));
    const { cursor } = await halo.at("oc").scanPage({ pageSize: 1 });
    await expect(halo.scanPage({ pageSize: 1, cursor })).rejects.toEqual(invalid("malformed-cursor"));
  });

  test("operations and comparisons are refused", async () => {
    expect(() => op.delete("k", { home: "oc" } as never)).toThrow("covers one home");
    const compare = [{ key: "k", ifAbsent: true, home: "oc" }];
    await expect(halo.transaction({ compare, onSuccess: [] })).rejects.toThrow("covers one home");
  });

  test("a purge says which homes have not confirmed, and can be repeated", async () => {
    const values = () => Promise.all(["weur", "enam", "oc"].map((home) => halo.at(home).get("k")));
    for (const home of ["weur", "enam", "oc"]) await halo.at(home).set("k", home);
    halo.faults.unavailable({ home: "enam", times: 1 });
    await expect(halo.purge({ all: true })).rejects.toMatchObject({ slug: "purge-incomplete", failedHomes: ["enam"] });
    expect(await values()).toEqual([undefined, "enam", undefined]);
    await haloDriver({ halo: halo.near(SYDNEY), cache: true }).clear("k");
    expect(await halo.at("enam").get("k")).toBeUndefined();
    await halo.purge({ all: true });
    expect(await values()).toEqual([undefined, undefined, undefined]);
  });

  test("interfaces whose data every visitor must see refuse the nearest home", async () => {
    expect(() => haloKV(halo.near(SYDNEY))).toThrow("needs a fixed home");
    const tags = haloTagCache({ halo: () => halo.near(SYDNEY) });
    await expect(tags.writeTags(["a"])).rejects.toThrow("needs a fixed home");
    await expect(tags.isStale(["a"])).rejects.toThrow("needs a fixed home");
    await haloKV(halo.at("oc")).put("k", "v");
    expect([await haloKV(halo.at("oc")).get("k"), await haloKV(halo).get("k")]).toEqual(["v", null]);
  });
});

describe("adapters", () => {
  test.for<[string, (client: Halo) => unknown]>([
    ["Astro", (halo) => haloSessionDriver({ halo })],
    ["React Router", (halo) => haloSessionStorage(() => ({ getSession: vi.fn() }), { halo, cookie: {} })],
    ["Better Auth", (halo) => haloStorage(halo)],
    ["unstorage", (halo) => haloDriver({ halo })],
  ])("the sessions of %s need a fixed home", ([, create]) => {
    expect(() => create(halo.near(SYDNEY).namespace("a"))).toThrow("needs a fixed home");
    expect(() => create(halo.at("oc"))).not.toThrow();
  });

  test.for<[string, (client: Halo) => Promise<unknown>]>([
    ["clear()", (halo) => haloDriver({ halo, base: "data" }).clear()],
    ["finishKVMigration", finishKVMigration],
  ])("%s needs only the client's home", async ([, purge]) => {
    halo.faults.unavailable({ home: "enam" });
    const { client, sent } = recorded();
    await purge(client);
    await purge(client.at("oc"));
    expect(sent.filter((line) => line.includes("purge"))).toEqual(["POST /v1/purge main", "POST /v1/purge oc"]);
  });

  test("clear() keeps the keys of other homes, unless the client comes from `near`", async () => {
    const own = halo.namespace("own");
    for (const home of ["weur", "enam", "oc"]) await own.at(home).set("k", home);
    await haloDriver({ halo: own }).clear();
    await haloDriver({ halo: own.at("oc") }).clear();
    const values = await Promise.all(["weur", "enam", "oc"].map((home) => own.at(home).get("k")));
    expect(values).toEqual([undefined, "enam", undefined]);
    await haloDriver({ halo: own.near(SYDNEY), cache: true }).clear();
    expect(await own.at("enam").get("k")).toBeUndefined();
  });
});

describe("while a home is down", () => {
  test("its visitors fall back after one request, wherever they are, and the other homes still serve hits", async () => {
    const { client, sent } = recorded();
    await client.near(PARIS).getOrSet("k", () => "cached");
    halo.faults.unavailable({ home: "oc" });
    sent.length = 0;
    expect(await client.near(PERTH).getOrSet("k", () => "loaded")).toBe("loaded");
    expect(await client.at("oc").getOrSet("k", () => "loaded")).toBe("loaded");
    expect(sent).toEqual(["GET /v1/kv/k nearest=-31.95,115.86", "GET /v1/kv/k oc"]);
    expect(await client.near(PARIS).getOrSet("k", () => "loaded")).toBe("cached");
  });

  test("callers share a load only within a home", async () => {
    halo.faults.unavailable();
    const gate = Promise.withResolvers<void>();
    const load = vi.fn((value: string) => gate.promise.then(() => value));
    const calls = ["oc", "enam", "oc"].map((home) => halo.at(home).getOrSet("k", () => load(home)));
    await passUntil(() => load.mock.calls.length === 2);
    gate.resolve();
    expect(await Promise.all(calls)).toEqual(["oc", "enam", "oc"]);
    expect(load).toHaveBeenCalledTimes(2);
  });

  test.for([
    ["a purge of all homes", () => halo.purge({ keys: ["k"] })],
    ["a write under the home's other name", () => halo.delete("k")],
  ] as const)("race: after %s, a caller does not join an earlier load", async ([, change]) => {
    halo.faults.unavailable({ on: "read" });
    const [began, gate] = [Promise.withResolvers<void>(), Promise.withResolvers<string>()];
    const early = halo.at("weur").getOrSet("k", () => {
      began.resolve();
      return gate.promise;
    });
    await began.promise;
    await change();
    const late = halo.at("weur").getOrSet("k", () => "new");
    gate.resolve("old");
    expect(await Promise.all([early, late])).toEqual(["old", "new"]);
  });

  test("it does not use up the retries of the others", async () => {
    const { client } = recorded({ retry: { attemptsMax: RETRIES_MAX + 1, backoffMs: 0 } });
    halo.faults.unavailable({ home: "oc" });
    await expect(client.at("oc").get("k")).rejects.toThrow("unavailable");
    halo.faults.unavailable({ home: "enam", times: 1 });
    expect(await client.at("enam").get("k")).toBeUndefined();
  });
});

describe("rate limiters with `near`", () => {
  let visitor = SYDNEY;
  const near = () => visitor;
  beforeEach(() => {
    visitor = SYDNEY;
  });

  test("hono-rate-limiter counts and refunds in the visitor's home", async () => {
    const store = new HaloStore(halo, { near });
    store.init({ limit: 1, windowMs: 60_000, skipFailedRequests: true });
    const hits = async () => (await store.increment("a")).totalHits;
    expect([await hits(), await hits()]).toEqual([1, 2]);
    visitor = PARIS;
    expect(await hits()).toBe(1);
    // The refusal in the other home must not cancel this refund.
    await store.decrement("a");
    expect(await hits()).toBe(1);
  });

  test("Better Auth counts in the visitor's home, and keeps sessions in the client's", async () => {
    const storage = haloStorage(halo, { near });
    await storage.set("token", "session");
    halo.faults.unavailable({ home: "weur" });
    const isAllowed = async () => (await storage.consume("192.0.2.1|/sign-in", { window: 60, max: 1 })).allowed;
    expect([await isAllowed(), await isAllowed()]).toEqual([true, false]);
    await expect(storage.get("token")).rejects.toThrow("unavailable");
    expect(() => haloStorage(halo, { near: true as never })).toThrow(invalid("malformed-option"));
  });
});

describe("cached responses", () => {
  /** `visit` returns the body, which counts the loads, or the Cache-Status of a change. */
  function site(client: Halo = halo) {
    let loads = 0;
    const app = new Hono().use(cache({ halo: client, near: true, ttlMs: 60_000 }));
    app.get("/page", (c) => c.text(`${++loads}`)).post("/page", (c) => c.body(null, 204));
    return async (visitor: object, method = "GET") => {
      const response = await app.fetch(Object.assign(new Request(PAGE, { method }), visitor));
      return method === "GET" ? await response.text() : response.headers.get("Cache-Status");
    };
  }

  test.for([
    ["a POST", (visit: ReturnType<typeof site>) => visit(SYDNEY, "POST")],
    ["cache.delete in one home", () => httpCache(halo.at("enam")).delete(PAGE)],
    ["cache.delete without a home", () => httpCache(recorded().client).delete(PAGE)],
  ] as const)("each home has a copy, and %s invalidates them all", async ([, change]) => {
    const visit = site();
    expect([await visit(SYDNEY), await visit(PARIS), await visit(PERTH)]).toEqual(["1", "2", "1"]);
    await change(visit);
    expect([await visit(SYDNEY), await visit(PARIS)]).toEqual(["3", "4"]);
  });

  test.for([
    ["another", "enam"],
    ["the visitor's", "oc"],
  ] as const)("if %s home is down, a change says so, and the rest keep caching", async ([, home]) => {
    const visit = site();
    await visit(PARIS);
    halo.faults.unavailable({ home });
    expect(await visit(SYDNEY, "POST")).toContain("not-invalidated");
    expect([await visit(PARIS), await visit(PARIS)]).toEqual(["2", "2"]);
    await expect(httpCache(halo).delete(PAGE)).rejects.toMatchObject({ failedHomes: [home] });
  });

  test("if the main home is down, a new client without a home still invalidates the other copies", async () => {
    const visit = site();
    await visit(SYDNEY);
    halo.faults.unavailable({ home: "weur" });
    await expect(httpCache(recorded().client).delete(PAGE)).rejects.toMatchObject({ failedHomes: ["weur"] });
    expect(await visit(SYDNEY)).toBe("2");
  });

  test("behind the middleware, the request has the visitor's home and cf", async () => {
    const seen: unknown[] = [];
    const look = async (request: Request) => seen.push([await halo.near(request).home(), Reflect.get(request, "cf")]);
    const app = new Hono()
      .use(async (c, next) => {
        await next();
        await look(c.req.raw);
      })
      .use(cache({ halo, near: true, ttlMs: 60_000 }))
      .get("/page", async (c) => c.json(await look(c.req.raw)));
    await app.fetch(Object.assign(new Request(PAGE), SYDNEY));
    expect(seen).toEqual([
      ["oc", SYDNEY.cf],
      ["oc", SYDNEY.cf],
    ]);
  });

  test("cache.put keeps the copies of other homes, so homes that fill after a miss do not evict each other", async () => {
    const caches = [SYDNEY, PARIS].map((visitor) => httpCache(halo.near(visitor)));
    for (const [at, one] of caches.entries()) await one.put(PAGE, new Response(`${at}`));
    expect(await Promise.all(caches.map(async (one) => (await one.match(PAGE))?.text()))).toEqual(["0", "1"]);
  });

  test("a POST through a cache without `near` invalidates the other homes after its reply", async () => {
    const visit = site();
    await visit(SYDNEY);
    const [gate, background] = [Promise.withResolvers<void>(), [] as Promise<unknown>[]];
    const request: typeof halo.binding.request = async (sent) => {
      if (sent.path === "/v1/purge") await gate.promise;
      return await halo.binding.request(sent);
    };
    const client = new Halo({ binding: { request }, waitUntil: (work) => background.push(work) });
    const reply = await httpCache(client).fetch(PAGE, { method: "POST", fetch: () => new Response() });
    expect(reply.headers.get("Cache-Status")).not.toContain("not-invalidated");
    gate.resolve();
    await Promise.all(background);
    expect(await visit(SYDNEY)).toBe("2");
  });

  test("with one home, a change needs no purge", async () => {
    const { client, sent } = recorded({}, createTestHalo());
    expect(await site(client)(SYDNEY, "POST")).not.toContain("not-invalidated");
    expect(sent.map((line) => line.split(" ")[0])).toEqual(["DELETE"]);
  });
});
