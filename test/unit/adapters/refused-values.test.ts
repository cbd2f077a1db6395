// If Halo refuses a new value, the old one is not served in its place. eviction.test.ts has the adapters that share
// `KeyValueStore`.

import { cachified } from "@epic-web/cachified";
import { describe, expect, test, vi } from "vitest";
import { haloCache } from "../../../client/adapters/cachified.ts";
import { httpCache } from "../../../client/adapters/http.ts";
import { haloIncrementalCache } from "../../../client/adapters/opennext.ts";
import { haloSessionStorage, type SessionStrategy } from "../../../client/adapters/react-router.ts";
import { type ClientOptions, Halo } from "../../../client/index.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { connect } from "../client/connect.ts";

const FULL = { status: 507, slug: "storage-full" };
const TOO_LARGE = { status: 413, slug: "value-too-large" };
const BROKEN = { status: 500, slug: "internal" };

/** Returns a client whose next writes of values fail, one for each item of `failures`. */
function refusing(options: ClientOptions = {}) {
  const failures: (typeof FULL)[] = [];
  const { edge } = connect();
  const fetch: typeof edge.fetch = (url, init) => {
    if (init.method === "PUT") edge.failNext(...failures.splice(0, 1));
    return edge.fetch(url, init);
  };
  const onError = vi.fn();
  const halo = new Halo({
    url: "https://halo.test/",
    token: edge.token,
    fetch,
    retry: { attemptsMax: 1 },
    onError,
    ...options,
  });
  return { halo, failures, onError };
}

describe.for(["fallback", "throw"] as const)("cachified with onUnavailable: %s", (onUnavailable) => {
  /** Returns what the next caller gets after a forced refresh. */
  async function afterRefresh(fresh: unknown, failure?: typeof FULL) {
    const { halo, failures } = refusing({ onUnavailable });
    const options = { cache: haloCache(halo), key: "menu", ttl: 60_000 };
    await cachified({ ...options, getFreshValue: () => "old" });
    if (failure) failures.push(failure);
    expect(await cachified({ ...options, getFreshValue: () => fresh, forceFresh: true })).toBe(fresh);
    return await cachified({ ...options, getFreshValue: () => "loaded again" });
  }

  test.for([FULL, TOO_LARGE])("loads again after $slug", async (failure) => {
    expect(await afterRefresh("new", failure)).toBe("loaded again");
  });

  test("loads again after a value that JSON cannot hold", async () => {
    expect(await afterRefresh(1n)).toBe("loaded again");
  });

  test("deletes nothing after a write that is stored, or whose outcome is unknown", async () => {
    expect([await afterRefresh("new"), await afterRefresh("new", BROKEN)]).toEqual(["new", "old"]);
  });
});

describe("OpenNext", () => {
  const prerendered = { name: "assets", get: async () => ({ value: "built", lastModified: 1 }) };

  /** Stores a page, and then a replacement that meets `refusals`. */
  async function replaced(options: object, ...refusals: (typeof FULL)[]) {
    const { halo, failures, onError } = refusing();
    const pages = haloIncrementalCache({ halo: () => halo, ...options });
    // Waits for the next millisecond, because the time orders the writes.
    const set = (value: string) => new Promise((resolve) => setTimeout(resolve, 2)).then(() => pages.set("k", value));
    await set("old");
    failures.push(...refusals);
    await set("new").catch(() => undefined);
    return { halo, set, onError, page: async () => (await pages.get("k"))?.value };
  }

  test.for([FULL, TOO_LARGE])("removes the old entry after $slug, and leaves no tombstone", async (refusal) => {
    const { halo, page } = await replaced({}, refusal);
    expect([await page(), await halo.count()]).toEqual([undefined, 0]);
  });

  test("hides the prerendered page too, until a rendering is stored", async () => {
    const { page, set } = await replaced({ prerendered }, TOO_LARGE);
    expect(await page()).toBeUndefined();
    await set("newer");
    expect(await page()).toBe("newer");
  });

  test("reports a refused tombstone, and does not go back to the prerendered page", async () => {
    const { page, onError } = await replaced({ prerendered }, FULL, FULL);
    expect(await page()).toBe("old");
    expect(onError).toHaveBeenCalledOnce();
  });

  test("a deleted page stays deleted after the client's default lifetime", async () => {
    const halo = createTestHalo({ ttlMs: 60_000 });
    const pages = haloIncrementalCache({ halo: () => halo, prerendered });
    await pages.delete("k");
    await halo.clock.advance(120_000);
    expect(await pages.get("k")).toBeNull();
  });
});

test("React Router ends a session whose new data JSON cannot hold", async () => {
  const create = (strategy: SessionStrategy<object>) => ({ strategy, getSession: async () => ({ data: {} }) });
  const { strategy } = haloSessionStorage(create, { halo: createTestHalo(), cookie: {} });
  const id = await strategy.createData({ role: "admin" });
  await expect(strategy.updateData(id, { role: "guest", id: 1n })).rejects.toMatchObject({ slug: "unencodable" });
  expect(await strategy.readData(id)).toBeNull();
});

describe("cache.put", () => {
  const request = (language: string) => new Request("https://site.test/", { headers: { "Accept-Language": language } });
  const page = (body: string) => new Response(body, { headers: { Vary: "Accept-Language" } });

  /** Stores two variants, and then a response for `language` that fails. Returns the bodies of the two variants. */
  async function afterPut(language: string, failure: typeof FULL) {
    const { halo, failures } = refusing();
    const cache = httpCache(halo);
    for (const stored of ["en", "de"]) await cache.put(request(stored), page(stored));
    failures.push(failure);
    await cache.put(request(language), page("new")).catch(() => undefined);
    return await Promise.all(["en", "de"].map(async (stored) => (await cache.match(request(stored)))?.text()));
  }

  test.for([FULL, TOO_LARGE])("removes the old response after $slug", async (failure) => {
    expect(await afterPut("de", failure)).toEqual(["en", undefined]);
    // The first variant holds the index of all variants.
    expect(await afterPut("en", failure)).toEqual([undefined, undefined]);
  });

  test("removes nothing for a new variant, or if the outcome is unknown", async () => {
    expect(await afterPut("fr", FULL)).toEqual(["en", "de"]);
    expect(await afterPut("de", BROKEN)).toEqual(["en", "de"]);
  });
});
