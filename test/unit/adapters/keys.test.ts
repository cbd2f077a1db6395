// The adapters accept the keys that their libraries accept, and keep instances and mounts apart.

import { cachified } from "@epic-web/cachified";
import fc from "fast-check";
import { Keyv } from "keyv";
import { Keyv as Keyv6 } from "keyv-6";
import { createStorage } from "unstorage";
import { beforeEach, describe, expect, test, vi } from "vitest";
import { HaloDriver } from "../../../client/adapters/bentocache.ts";
import { haloCache } from "../../../client/adapters/cachified.ts";
import { headOf, keyOf } from "../../../client/adapters/keys.ts";
import { KeyvHalo } from "../../../client/adapters/keyv.ts";
import unstorageDriver from "../../../client/adapters/unstorage.ts";
import { type Halo, text } from "../../../client/index.ts";
import { sleep } from "../../../client/requests/retry.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { checkKey } from "../../../worker/http/key.ts";
import { scaled } from "../../support/effort.ts";
import { clientOf, connect } from "../client/connect.ts";
import { TestEdge } from "../client/test-edge.ts";

const halo = createTestHalo();
beforeEach(() => halo.clear());

const LONG = "rose,".repeat(2_000);
const KEYS = ["", ".", "a/../b", "a/./b", "\ud800", "\ud801", "a\0\nb", "ü".repeat(513), `${LONG}1`, `${LONG}2`];

const pieces = fc.constantFrom(".", "/", "..", "a", ":", "…", "\ud83c", "\udf39", "€".repeat(149), "0".repeat(64));
const names = fc.array(pieces, { maxLength: 8 }).map((parts) => parts.join(""));

test("every name gets a key that Halo accepts, and that begins with the head of each of its prefixes", async () => {
  await fc.assert(
    fc.asyncProperty(names, names, async (prefix, rest) => {
      const key = await keyOf(prefix + rest);
      expect(checkKey(key).ok).toBe(true);
      expect(key.startsWith(headOf(prefix))).toBe(true);
    }),
    { numRuns: scaled(1_000) },
  );
});

test("a name that looks like a hashed key does not reach that key", async () => {
  const hashed = await keyOf(LONG);
  expect(await keyOf(hashed)).not.toBe(hashed);
});

/** Returns a client on whose network a value with the word "first" is overtaken by the requests that follow it. */
function slowFirstWrite() {
  const edge = new TestEdge();
  return clientOf(edge, {
    async fetch(url, init) {
      if ((await new Response(init.body).text()).includes("first")) await sleep(100, undefined);
      return await edge.fetch(url, init);
    },
  });
}

describe.each([
  ["Keyv 5", Keyv],
  ["Keyv 6", Keyv6 as unknown as typeof Keyv],
])("%s", (_, Library) => {
  const open = (store: KeyvHalo, namespace: string) => new Library({ store, namespace, throwOnErrors: true });

  test("takes any key in every call", async () => {
    const keyv = open(new KeyvHalo(halo), "n");
    const keys = KEYS.filter((key) => key !== "");
    await keyv.setMany(keys.map((key, value) => ({ key, value })));
    expect(await keyv.getMany(keys)).toEqual([...keys.keys()]);
    for (const [at, key] of keys.entries()) expect([await keyv.get(key), await keyv.has(key)]).toEqual([at, true]);
    await keyv.deleteMany(keys.slice(0, 4));
    expect(await keyv.hasMany(keys)).toEqual(keys.map((_, at) => at >= 4));
    await keyv.clear();
    expect((await halo.scanPage()).items).toEqual([]);
  });

  test("takes a number as a key, as it does with its own store", async () => {
    const keyv = new Library({ store: new KeyvHalo(halo), useKeyPrefix: false, throwOnErrors: true });
    await keyv.set(7 as unknown as string, "seven");
    expect(await keyv.get("7")).toBe("seven");
  });

  test("setMany stores the last value and lifetime of a repeated key, and has a result for each entry", async () => {
    const client = slowFirstWrite();
    const keyv = open(new KeyvHalo(client), "n");
    const entries = [
      { key: "a", value: "first", ttl: 60_000 },
      { key: "b", value: "other" },
      { key: "a", value: "last" },
    ];
    expect(await keyv.setMany(entries)).toEqual([true, true, true]);
    expect(await keyv.getMany(["a", "b"])).toEqual(["last", "other"]);
    const { items } = await client.scanPage();
    expect(items.map(({ expiresAt }) => expiresAt)).toEqual([undefined, undefined]);
  });

  test("setMany takes a number and its text for the same key", async () => {
    const keyv = new Library({ store: new KeyvHalo(slowFirstWrite()), useKeyPrefix: false, throwOnErrors: true });
    await keyv.setMany([
      { key: 7 as unknown as string, value: "first" },
      { key: "7", value: "last" },
    ]);
    expect(await keyv.get("7")).toBe("last");
  });

  test("two instances on one store read their own values", async () => {
    const store = new KeyvHalo(halo);
    const [buyers, sellers] = [open(store, "buyers"), open(store, "sellers")];
    await buyers.set("1", "a buyer");
    await sellers.set("1", "a seller");
    expect([await buyers.get("1"), await sellers.get("1")]).toEqual(["a buyer", "a seller"]);
  });
});

interface Instance {
  set(key: string, value: string): Promise<unknown>;
  get(key: string): Promise<unknown>;
  delete(key: string): Promise<unknown>;
  clear(): Promise<unknown>;
  /** Absent: the library cannot list keys. */
  keys?(): Promise<string[]>;
}

/** Each opens an instance whose keys have a prefix. */
const LIBRARIES: Record<string, (prefix: string) => Instance> = {
  "Keyv 5": (namespace) => new Keyv({ store: new KeyvHalo(halo), namespace, throwOnErrors: true }),
  "Keyv 6": (namespace) => new Keyv6({ store: new KeyvHalo(halo), namespace, throwOnErrors: true }),
  BentoCache: (prefix) => new HaloDriver({ halo, prefix: "bento" }).namespace(prefix),
  unstorage(base) {
    const { setItem, getItem, removeItem, clear, getKeys } = unstorageDriver({ halo, base });
    return { set: setItem, get: getItem, delete: removeItem, clear, keys: getKeys };
  },
};

test.for(Object.entries(LIBRARIES))(
  "instances of %s with similar prefixes behave as separate maps",
  async ([, open]) => {
    const prefixes = fc.constantFrom(
      ["user", "users"],
      [`${LONG}1`, `${LONG}2`],
      ["a/./b", "a/../b"],
      ["a…", "a…b"],
      ["a*", "ab"],
    );
    const steps = fc.record({
      action: fc.constantFrom("set", "set", "set", "delete", "clear"),
      at: fc.constantFrom(0, 1),
      key: fc.constantFrom("k", "s:k", LONG),
    });
    const property = fc.asyncProperty(prefixes, fc.array(steps, { minLength: 4, maxLength: 8 }), async (pair, life) => {
      halo.clear();
      const both = pair.map((prefix) => ({ instance: open(prefix), model: new Map<string, string>() }));
      for (const [number, { action, at, key }] of life.entries()) {
        const { instance, model } = both[at] ?? expect.unreachable();
        for (const map of [instance, model]) await (action === "clear" ? map.clear() : map[action](key, `v${number}`));
      }
      for (const { instance, model } of both) {
        for (const key of new Set(life.map((step) => step.key)))
          expect((await instance.get(key)) ?? undefined).toBe(model.get(key));
        if (instance.keys !== undefined) expect((await instance.keys()).sort()).toEqual([...model.keys()].sort());
      }
    });
    await fc.assert(property, { numRuns: scaled(20, 15) });
  },
);

test("Keyv 6 lists and clears one instance of a shared store", async () => {
  const store = new KeyvHalo(halo);
  const [user, users] = [new Keyv6({ store, namespace: "user" }), new Keyv6({ store, namespace: "users" })];
  for (const keyv of [user, users]) await keyv.set(LONG, keyv.namespace);
  const listed: unknown[] = [];
  for await (const entry of user.iterator()) listed.push(entry);
  expect(listed).toEqual([[LONG, "user"]]);
  await user.clear();
  expect([await user.get(LONG), await users.get(LONG)]).toEqual([undefined, "users"]);
});

test("Keyv 5 is refused a call that could reach the other instance of a shared store", async () => {
  const store = new KeyvHalo(halo);
  const open = (namespace: string, useKeyPrefix = true) =>
    new Keyv({ store, namespace, useKeyPrefix, throwOnErrors: true });
  const [buyers, bare, sellers] = [open("buyers"), open("bare", false), open("sellers")];
  await sellers.set("1", "a seller");
  await expect(buyers.clear()).rejects.toThrow("its own KeyvHalo");
  await expect(bare.set("1", "other")).rejects.toThrow("its own KeyvHalo");
  expect(await sellers.get("1")).toBe("a seller");
});

test("BentoCache's driver takes any key, and clears it with its parent namespace", async () => {
  const parent = new HaloDriver({ halo, prefix: "bento" });
  const child = parent.namespace("child");
  for (const [at, key] of KEYS.entries()) await child.set(key, `${at}`);
  for (const [at, key] of KEYS.entries()) expect(await child.get(key)).toBe(`${at}`);
  expect(await child.pull(`${LONG}1`)).toBe("8");
  await parent.clear();
  expect((await halo.scanPage()).items).toEqual([]);
});

test.each(KEYS.map((key, at) => [at, key] as const))("cachified loads once with key %i", async (_, key) => {
  const getFreshValue = vi.fn(() => "fresh");
  for (let call = 0; call < 2; call++) await cachified({ cache: haloCache(halo), key, ttl: 60_000, getFreshValue });
  expect(getFreshValue).toHaveBeenCalledTimes(1);
});

test("unstorage stores, lists and removes a long key, as text and as bytes", async () => {
  const storage = createStorage({ driver: unstorageDriver({ halo }) });
  const [textKey, rawKey] = [`a:${LONG}:text`, `a:${LONG}:raw`];
  await storage.setItem(textKey, "two\nlines");
  await storage.setItemRaw(rawKey, new Uint8Array([10, 0, 255]));
  expect(await storage.getItems([textKey])).toEqual([{ key: textKey, value: "two\nlines" }]);
  expect(await storage.getItemRaw(rawKey)).toEqual(new Uint8Array([10, 0, 255]));
  expect((await storage.getKeys(`a:${LONG}`)).sort()).toEqual([rawKey, textKey]);
  await storage.removeItem(rawKey);
  expect(await storage.getKeys()).toEqual([textKey]);
});

test("unstorage's setItems stores the last value of a repeated key, with the lifetime of each item", async () => {
  const client = slowFirstWrite();
  const storage = createStorage({ driver: unstorageDriver({ halo: client, base: "data", ttl: 60 }) });
  const items = [
    { key: "a/1", value: "first", options: { ttl: 70 } },
    { key: "b", value: "other" },
    { key: "a:1", value: "last", options: { ttl: 80 } },
  ];
  await storage.setItems(items, { ttl: 90 });
  await storage.setItems([{ key: "c", value: "default" }]);
  const entries = await Promise.all(["a:1", "b", "c"].map((key) => client.getEntry(`data:${key}`, text)));
  expect(entries.map((entry) => [entry?.value, entry?.lifetimeMs])).toEqual([
    ["last", 80_000],
    ["other", 90_000],
    ["default", 60_000],
  ]);
});

test("unstorage stores the bytes of any view of a buffer", async () => {
  const storage = createStorage({ driver: unstorageDriver({ halo }) });
  const { buffer } = new Uint8Array([1, 2, 3, 4, 5, 6]);
  for (const raw of [new DataView(buffer, 2, 2), new Uint16Array(buffer, 2, 1), buffer.slice(2, 4)]) {
    await storage.setItemRaw("k", raw);
    expect(await storage.getItemRaw("k")).toEqual(new Uint8Array([3, 4]));
  }
});

test("two unstorage mounts on one client have their own keys", async () => {
  const storage = createStorage();
  for (const base of ["page", "pages"]) storage.mount(base, unstorageDriver({ halo, base }));
  await storage.setItem("page:1", "one");
  await storage.setItem("pages:1", "many");
  expect((await storage.getKeys()).sort()).toEqual(["page:1", "pages:1"]);
  await storage.clear("page");
  expect([await storage.getItem("page:1"), await storage.getItem("pages:1")]).toEqual([null, "many"]);
});

describe.for<[string, (client: Halo) => Pick<Instance, "set" | "get" | "clear">]>([
  ["Keyv 5", (client) => new Keyv({ store: new KeyvHalo(client), namespace: "", throwOnErrors: true })],
  ["Keyv 6", (client) => new Keyv6({ store: new KeyvHalo(client) })],
  ["BentoCache", (client) => new HaloDriver({ halo: client })],
  [
    "unstorage",
    (client) => {
      const { setItem, getItem, clear } = createStorage({ driver: unstorageDriver({ halo: client }) });
      return { set: setItem, get: getItem, clear };
    },
  ],
])("clear() of %s without a prefix", ([, open]) => {
  test("is refused in the default namespace, and removes nothing", async () => {
    const client = createTestHalo({ onError() {} });
    await client.increment("invoices", 41);
    const instance = open(client);
    await instance.set("k", "cached");
    await expect(instance.clear()).rejects.toThrow(/would empty the default namespace.*halo\.namespace\(name\)/);
    expect([await client.get("invoices"), await instance.get("k")]).toEqual([41, "cached"]);
  });

  test("empties a namespace that the library has for itself", async () => {
    await halo.increment("invoices", 41);
    const instance = open(halo.namespace("own"));
    await instance.set("k", "cached");
    await instance.clear();
    expect([await halo.get("invoices"), await halo.namespace("own").count()]).toEqual([41, 0]);
  });
});

test("unstorage's driver clears a prefix that ends with a star, and takes the star literally", async () => {
  const driver = unstorageDriver({ halo, base: "data" });
  for (const key of ["a*", "a*b", "ab"]) await driver.setItem(key, "1");
  await driver.clear("a*");
  expect(await driver.getKeys()).toEqual(["ab"]);
});

describe("a read of many keys", () => {
  test.each(["short", LONG])("returns a value that is too large for a batch (%#)", async (key) => {
    const driver = unstorageDriver({ halo });
    const large = "x".repeat(2 ** 20 + 1);
    await driver.setItem(key, large);
    await driver.setItem("escaped", "\ufeff\0\0\0\0");
    await driver.setItemRaw("binary", Uint8Array.of(255));
    const items = await driver.getItems([key, "escaped", "binary", "absent"].map((key) => ({ key })));
    expect(items.map(({ value }) => value)).toEqual([large, "\ufeff\0\0\0\0", null, null]);
  });

  test("from a store rejects if one key fails, instead of reporting a miss", async () => {
    const { halo, edge } = connect({ retry: { attemptsMax: 1 } });
    edge.itemFailures.set("b", [{ status: 403, problem: "forbidden" }]);
    await expect(unstorageDriver({ halo }).getItems([{ key: "a" }, { key: "b" }])).rejects.toThrow("forbidden");
  });
});

test.each<[string, (name: string) => HaloDriver]>([
  ["prefix", (prefix) => new HaloDriver({ halo, prefix })],
  ["namespace", (name) => new HaloDriver({ halo, prefix: "app" }).namespace(name)],
])("a %s of BentoCache neither reads nor clears one whose name begins with its own", async (_, driverOf) => {
  const [user, users] = [driverOf("user"), driverOf("users")];
  await users.set("1", "kept");
  expect(await user.get("s1")).toBeUndefined();
  await user.clear();
  expect(await users.get("1")).toBe("kept");
});

test.each([
  [{}, {}],
  [{ ttl: 60 }, { ttl: 50 }],
])("unstorage's metadata has the time of a write with %j, and the rest of its lifetime", async (options, rest) => {
  const driver = unstorageDriver({ halo });
  await driver.setItem("k", "v", options);
  halo.clock.advance(10_000);
  expect(await driver.getMeta("k")).toEqual({ mtime: new Date(Date.now() - 10_000), ...rest });
});

test("BentoCache's driver adds no prefix unless it is given one", async () => {
  await new HaloDriver({ halo }).set("a", "1");
  expect((await halo.scanPage()).items.map(({ key }) => key)).toEqual(["a"]);
});

test("a read of several keys returns a text with many escapes, which the API sends as base64", async () => {
  const [store, value] = [new KeyvHalo(halo), `\ufeffü${"\u0001".repeat(1_000)}`];
  await store.set("a", value);
  expect(await store.getMany(["a"])).toEqual([value]);
});
