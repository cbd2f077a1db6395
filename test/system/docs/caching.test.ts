// Calls the functions that the guides to caching and invalidation begin with, and checks what the guides say of them.

import { expect, test } from "vitest";
import { httpCache } from "../../../client/adapters/http.ts";
import { op } from "../../../client/index.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { blocksOfPage, read } from "./code-blocks.ts";
import { runBlock } from "./run-block.ts";

interface Shop {
  getProduct(id: number): Promise<unknown>;
  setPrice(id: number, price: number): Promise<void>;
}

/** Imitates the guides' two statements on D1. It has only the product 7. */
class Database {
  queries = 0;
  /** Runs once, after the next query has read its row. */
  duringQuery: (() => Promise<void>) | undefined;
  #price = 250;

  prepare() {
    return {
      bind: (first: unknown) => ({
        first: () => this.#select(first),
        run: async () => {
          this.#price = Number(first);
        },
      }),
    };
  }

  async #select(id: unknown) {
    this.queries++;
    const row = id === 7 ? { price: this.#price } : null;
    const { duringQuery } = this;
    this.duringQuery = undefined;
    await duringQuery?.();
    return row;
  }
}

async function shopOf(page: string, functions: string) {
  const halo = createTestHalo();
  const database = new Database();
  const [block] = blocksOfPage(page, read(page));
  const code = `${block?.code}\nexport default { ${functions} };`;
  const shop = (await runBlock(code, {}, { halo, env: { DB: database } })) as Shop;
  return { halo, database, shop };
}

test("caching.md: concurrent misses share one query, whose result lasts a minute", async () => {
  const { halo, database, shop } = await shopOf("docs/use/caching.md", "getProduct");
  const products = await Promise.all([shop.getProduct(7), shop.getProduct(7), shop.getProduct(7)]);
  expect(products).toEqual([{ price: 250 }, { price: 250 }, { price: 250 }]);
  expect(database.queries).toBe(1);
  halo.clock.advance(60_000);
  await shop.getProduct(7);
  expect(database.queries).toBe(2);
});

test("caching.md: null is stored", async () => {
  const { database, shop } = await shopOf("docs/use/caching.md", "getProduct");
  expect(await shop.getProduct(8)).toBeNull();
  expect(await shop.getProduct(8)).toBeNull();
  expect(database.queries).toBe(1);
});

test.for([
  [{ ttlMs: 5_000 }, null],
  [{ ttlMs: 5_000, staleWhileRevalidateMs: 0 }, undefined],
] as const)("caching.md: after setOptions(%j), an expired null reads as %s", async ([options, expected]) => {
  const halo = createTestHalo();
  await halo.getOrSet(
    "product:8",
    ({ setOptions }) => {
      setOptions(options);
      return null;
    },
    { ttlMs: 60_000, staleWhileRevalidateMs: 600_000 },
  );
  halo.clock.advance(5_000);
  expect(await halo.get("product:8")).toBe(expected);
});

test("purge.md: the next read has the new price", async () => {
  const { shop } = await shopOf("docs/use/purge.md", "getProduct, setPrice");
  expect(await shop.getProduct(7)).toEqual({ price: 250 });
  await shop.setPrice(7, 200);
  expect(await shop.getProduct(7)).toEqual({ price: 200 });
});

test("purge.md: a loader that has read the old price does not store it", async () => {
  const { database, shop } = await shopOf("docs/use/purge.md", "getProduct, setPrice");
  database.duringQuery = () => shop.setPrice(7, 200);
  expect(await shop.getProduct(7)).toEqual({ price: 250 });
  expect(await shop.getProduct(7)).toEqual({ price: 200 });
});

test("purge.md: an old row that the loader gets after the purge is stored for its whole lifetime", async () => {
  const { halo, shop } = await shopOf("docs/use/purge.md", "getProduct, setPrice");
  await shop.setPrice(7, 200);
  const readLaggingReplica = () => ({ price: 250 });
  await halo.getOrSet("product:7", readLaggingReplica, { ttlMs: 3_600_000 });
  halo.clock.advance(3_500_000);
  expect(await shop.getProduct(7)).toEqual({ price: 250 });
  halo.clock.advance(100_000);
  expect(await shop.getProduct(7)).toEqual({ price: 200 });
});

test("purge.md: a purge that matches nothing succeeds", async () => {
  const { halo, shop } = await shopOf("docs/use/purge.md", "getProduct");
  await shop.getProduct(7);
  await halo.purge({ keys: ["product:8"], tags: ["none"], prefixes: ["prodcut:"] });
  expect(await halo.count()).toBe(1);
});

test("purge.md: Halo caches a page that browsers must ask for each time", async () => {
  const cache = httpCache(createTestHalo());
  const headers = { "Cache-Control": "no-cache", "CDN-Cache-Control": "max-age=3600" };
  const get = () => cache.fetch("https://example.com/", { fetch: async () => new Response("tea", { headers }) });
  await (await get()).text();
  const hit = await get();
  expect(hit.headers.get("Cache-Status")).toContain("hit");
  expect(hit.headers.get("Cache-Control")).toBe("no-cache");
});

test("many-keys.md: a batch warms the cache, with tags for each key", async () => {
  const halo = createTestHalo();
  await halo.batch(["7", "8"].map((id) => op.set(`page:${id}`, "warm", { ttlMs: 60_000, tags: [`product:${id}`] })));
  await halo.purge({ tags: ["product:7"] });
  const read = (id: string) => halo.getOrSet(`page:${id}`, () => "loaded");
  expect([await read("7"), await read("8")]).toEqual(["loaded", "warm"]);
});

test.for([
  [["pages", "rows"], "old"],
  [["rows", "pages"], "new"],
] as const)("purge.md: with a visit between the purges of %j, the page stays %s", async ([[first, second], shown]) => {
  const halo = createTestHalo();
  const options = { tags: ["tea"] };
  let price = "old";
  const row = () => halo.namespace("rows").getOrSet("row", () => price, options);
  const page = () => halo.namespace("pages").getOrSet("page", row, options);
  await page();
  price = "new";
  await halo.namespace(first).purge(options);
  await page();
  await halo.namespace(second).purge(options);
  expect(await page()).toBe(shown);
});

test("purge.md: a tag that a deployment adds does not reach a stored value", async () => {
  const halo = createTestHalo();
  const deployed = () => halo.getOrSet("menu", () => "new", { tags: ["added"] });
  await halo.getOrSet("menu", () => "old");
  await deployed();
  await halo.purge({ tags: ["added"] });
  expect(await deployed()).toBe("old");
  await halo.purge({ keys: ["menu"] });
  expect(await deployed()).toBe("new");
});

test.for(["Location", "Content-Location"])("responses.md: a POST removes the page that its %s names", async (name) => {
  const cache = httpCache(createTestHalo());
  const page = "https://example.com/tea";
  await cache.put(page, new Response("old"));
  expect(await cache.match(page)).toBeDefined();
  const reply = new Response(null, { status: name === "Location" ? 303 : 204, headers: { [name]: "/tea" } });
  await cache.fetch("https://example.com/form", { method: "POST", fetch: async () => reply });
  expect(await cache.match(page)).toBeUndefined();
});
