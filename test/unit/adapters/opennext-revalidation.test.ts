// A revalidation of Next.js takes effect and lasts, and builds leave nothing behind that adds up.

import { AsyncLocalStorage } from "node:async_hooks";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { haloIncrementalCache, haloTagCache } from "../../../client/adapters/opennext.ts";
import { Halo } from "../../../client/index.ts";
import { createTestHalo } from "../../../testing/index.ts";

const YEAR_SECONDS = 31_536_000;
const requests = new AsyncLocalStorage<object>();
let halo: ReturnType<typeof createTestHalo>;

function request<T>(work: () => Promise<T>): Promise<T> {
  vi.setSystemTime(Date.now() + 1_000);
  return requests.run({}, work);
}

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["Date"] });
  vi.stubGlobal("__openNextAls", requests);
  halo = createTestHalo();
});

afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllGlobals();
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
});

describe('revalidateTag(tag, "max")', () => {
  const dataOf = (revalidate: number) => ({ kind: "FETCH", data: {}, revalidate });
  const get = async (key: string) => (key === "built" ? { value: dataOf(YEAR_SECONDS), lastModified: 1 } : null);
  const entries = haloIncrementalCache({ halo: () => halo, prerendered: { name: "assets", get } });
  const tags = haloTagCache({ halo: () => halo });
  const revalidate = (tag: string) =>
    tags.writeTags([{ tag, stale: Date.now(), expire: Date.now() + YEAR_SECONDS * 1_000 }]);
  async function stateOf(key: string, type: "fetch" | "cache" = "fetch") {
    const { lastModified } = (await entries.get(key, type)) ?? {};
    if (await tags.hasBeenRevalidated(["prices"], lastModified)) return "expired";
    return (await tags.isStale(["prices"], lastModified)) ? "stale" : "fresh";
  }

  test("expires a fetch without a lifetime, but not what the same request has stored with one", async () => {
    await request(async () => {
      await entries.set("forced", dataOf(YEAR_SECONDS), "fetch");
      await entries.set("hourly", dataOf(3_600), "fetch");
      await entries.set("/", { type: "app", revalidate: YEAR_SECONDS });
    });
    await request(() => revalidate("prices"));
    const states = request(async () => [await stateOf("forced"), await stateOf("hourly"), await stateOf("/", "cache")]);
    expect(await states).toEqual(["expired", "stale", "stale"]);
  });

  test("expires such a fetch of the build, and one of the same millisecond", async () => {
    await request(() => Promise.all([entries.set("forced", dataOf(YEAR_SECONDS), "fetch"), revalidate("prices")]));
    expect(await request(() => Promise.all([stateOf("built"), stateOf("forced")]))).toEqual(["expired", "expired"]);
  });

  test("leaves such a fetch fresh if it is newer, or has other tags", async () => {
    await request(() => revalidate("prices"));
    await request(() => entries.set("forced", dataOf(YEAR_SECONDS), "fetch"));
    await request(() => revalidate("other"));
    expect(await request(() => stateOf("forced"))).toBe("fresh");
  });
});

describe.for([{}, { onUnavailable: "throw" }, { ttlMs: 60_000 }] as const)("with a client of %j", (options) => {
  /** Returns the requests of a build, which has prerendered the keys that begin with /post. */
  function build(id: string, lastModified: number | undefined) {
    const built = { value: "built", ...(lastModified === undefined ? {} : { lastModified }) };
    const prerendered = { name: "assets", get: async (key: string) => (key.startsWith("/post") ? built : null) };
    const client = () => new Halo({ binding: halo.binding, ...options });
    const entries = haloIncrementalCache({ halo: client, prerendered });
    const run = <T>(work: () => Promise<T>) => {
      vi.stubEnv("OPEN_NEXT_BUILD_ID", id);
      return request(work);
    };
    return {
      read: (key: string, type?: "fetch") => run(async () => (await entries.get(key, type))?.value),
      render: (key: string, type?: "fetch") =>
        run(() => entries.get(key, type).then(() => entries.set(key, "rendered", type))),
      delete: (key: string) => run(() => entries.delete(key)),
    };
  }

  /** Removes all that Halo may remove. Returns the number of values that remain. */
  async function evict(): Promise<number> {
    for (const { key, evictable } of (await halo.scanPage()).items) if (evictable) await halo.delete(key);
    await halo.clock.advance(120_000);
    return await halo.count();
  }

  test.for([1_000, undefined])("eviction brings back nothing that a build of %s has replaced", async (builtMs) => {
    const site = build("a", builtMs);
    await site.render("/post/1");
    await site.delete("/post/2");
    await site.render("/post/3", "fetch");
    expect(await site.read("/post/1")).toBe("rendered");
    await evict();
    const replaced = [await site.read("/post/1"), await site.read("/post/2"), await site.read("/post/3", "fetch")];
    expect(replaced).toEqual([undefined, undefined, undefined]);
    expect(await site.read("/post/3")).toBe("built");
    await site.render("/post/1");
    expect(await site.read("/post/1")).toBe("rendered");
  });

  test("a page that was not prerendered leaves nothing behind", async () => {
    const site = build("a", 1_000);
    await site.render("/search/1");
    await site.delete("/search/2");
    expect(await evict()).toBe(0);
  });

  test("each new build serves its prerendered pages, and keeps no more values than the first", async () => {
    for (let at = 1; at <= 5; at++) {
      const site = build(`${at}`, at * 1_000);
      expect([await site.read("/post/1"), await site.read("/post/2")]).toEqual(["built", "built"]);
      await site.render("/post/1");
      await site.delete("/post/2");
      expect(await evict()).toBe(2);
    }
  });

  test.for([
    ["a", "b"],
    ["b", "a"],
  ] as const)("no page reverts while two builds run, if %s renders before %s", async (order) => {
    const builds = { a: build("a", 1_000), b: build("b", 2_000) };
    for (const id of order) await builds[id].render("/post");
    await evict();
    expect([await builds.a.read("/post"), await builds.b.read("/post")]).toEqual([undefined, undefined]);
  });

  test("a full shard that refuses a later rendering serves neither of the older pages", async () => {
    const site = build("a", 1_000);
    await site.render("/post");
    const set = vi.spyOn(Halo.prototype, "set").mockRejectedValue({ status: 507 });
    await site.render("/post").catch(() => undefined);
    expect([set.mock.calls.length, await site.read("/post")]).toEqual([2, undefined]);
  });

  test("a later rendering of a replaced page costs one write", async () => {
    const site = build("a", 1_000);
    await site.render("/post");
    const set = vi.spyOn(Halo.prototype, "set");
    await site.render("/post");
    expect(set).toHaveBeenCalledOnce();
  });
});

describe("a prerendered page", () => {
  const built = { value: "built", lastModified: 1_000 };
  const entriesOver = (get: () => Promise<typeof built | null>) =>
    haloIncrementalCache({ halo: () => halo, prerendered: { name: "assets", get } });

  test("stays replaced if a later read of its asset fails", async () => {
    const get = vi.fn(async (): Promise<typeof built | null> => built);
    const entries = entriesOver(get);
    await request(async () => {
      await entries.get("/post");
      get.mockResolvedValue(null);
      await entries.set("/post", "rendered");
    });
    get.mockResolvedValue(built);
    await halo.purge({ prefixes: ["next:"] });
    expect(await request(() => entries.get("/post"))).toBeNull();
  });

  test("is not replaced by a slow rendering after Halo has refused a later one", async () => {
    const entries = entriesOver(async () => built);
    await request(async () => {
      await entries.get("/post");
      await request(() => entries.set("/post", "x".repeat(17 * 2 ** 20)).catch(() => undefined));
      await entries.set("/post", "outdated");
    });
    expect(await request(() => entries.get("/post"))).toBeNull();
  });
});
