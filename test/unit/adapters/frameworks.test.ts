// What OpenNext, Astro and React Router expect of their adapters, and the races between requests. For the frameworks
// themselves, see `npm run test:frameworks`.

import { AsyncLocalStorage } from "node:async_hooks";
import { readFileSync } from "node:fs";
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { haloSessionDriver } from "../../../client/adapters/astro.ts";
import { haloIncrementalCache, haloTagCache } from "../../../client/adapters/opennext.ts";
import { haloSessionStorage, type SessionStrategy } from "../../../client/adapters/react-router.ts";
import { Halo, HaloUnavailableError, text } from "../../../client/index.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { passUntil } from "../../support/fake-time.ts";

let halo: ReturnType<typeof createTestHalo>;
const requests = new AsyncLocalStorage<object>();
const pass = (ms: number) => vi.setSystemTime(Date.now() + ms);
/** A client whose defaults suit cached texts. */
const withDefaults = () =>
  new Halo({ binding: halo.binding, codec: text, ttlMs: 5_000, staleWhileRevalidateMs: 600_000 });

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["Date"] });
  vi.stubGlobal("__openNextAls", requests);
  halo = createTestHalo();
});

afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllGlobals();
  vi.unstubAllEnvs();
});

describe("OpenNext", () => {
  const cache = haloIncrementalCache({ halo: () => halo });
  const tags = haloTagCache({ halo: () => halo });
  const stateAt = async (timeMs: number | undefined, tag = "a") => {
    if (await tags.hasBeenRevalidated(["other", tag], timeMs)) return "expired";
    return (await tags.isStale(["other", tag], timeMs)) ? "stale" : "fresh";
  };

  test("any key keeps a large page, apart from other types and builds", async () => {
    const [key, value] = [`/../${"ü".repeat(2_000)}`, { html: "x".repeat(1_100_000) }];
    await cache.set(key, value);
    expect(await cache.get(key, "cache")).toEqual({ value, lastModified: Date.now() });
    expect(await cache.get(key, "fetch")).toBeNull();
    vi.stubEnv("OPEN_NEXT_BUILD_ID", "second");
    expect(await cache.get(key)).toBeNull();
  });

  test("the page of the build is served until it is replaced or deleted", async () => {
    const prerendered = { name: "assets", get: async () => ({ value: "built" }) };
    const both = haloIncrementalCache({ halo: () => halo, prerendered });
    expect([both.name, await both.get("/"), await both.get("/", "composable")]).toEqual([
      "assets",
      { value: "built" },
      null,
    ]);
    await requests.run({}, async () => {
      await both.set("/", "rendered");
      expect((await both.get("/"))?.value).toBe("rendered");
      await both.delete("/");
    });
    expect(await both.get("/")).toBeNull();
  });

  test("a slow rendering undoes neither a revalidation nor a later rendering", async () => {
    const slow = {};
    await requests.run(slow, () => cache.get("/"));
    pass(10);
    await tags.writeTags(["a"]);
    pass(10);
    await requests.run(slow, () => cache.set("/", "old"));
    expect(await stateAt((await cache.get("/"))?.lastModified)).toBe("expired");
    await cache.set("/", "new");
    await requests.run(slow, () => cache.set("/", "old"));
    expect((await cache.get("/"))?.value).toBe("new");
  });

  test("older entries are stale, then expired; newer ones and other tags stay fresh", async () => {
    const nowMs = Date.now();
    await tags.writeTags([
      { tag: "a", stale: nowMs, expire: nowMs + 100 },
      { tag: "b", stale: nowMs, expire: Number.POSITIVE_INFINITY },
    ]);
    expect([await stateAt(nowMs), await stateAt(nowMs, "A")]).toEqual(["stale", "fresh"]);
    pass(100);
    expect([await stateAt(nowMs), await stateAt(nowMs + 1), await stateAt(nowMs, "b")]).toEqual([
      "expired",
      "fresh",
      "stale",
    ]);
    expect([await tags.getLastRevalidated(["a", "c"]), await tags.getLastRevalidated([])]).toEqual([nowMs, 0]);
  });

  test("a revalidation with `expire: 0` expires an entry at once, and one with `max` only makes it stale", async () => {
    const nowMs = Date.now();
    await tags.writeTags([
      { tag: "a", stale: nowMs, expire: nowMs },
      { tag: "b", stale: nowMs, expire: nowMs + 365 * 86_400_000 },
    ]);
    expect([await stateAt(nowMs, "a"), await stateAt(nowMs, "b")]).toEqual(["expired", "stale"]);
  });

  test("a revalidation survives a milder one, an earlier one that comes late, and the client's lifetime", async () => {
    const nowMs = Date.now();
    const { writeTags } = haloTagCache({ halo: withDefaults });
    await writeTags([{ tag: "a", expire: nowMs }]);
    await writeTags([{ tag: "a", stale: nowMs + 1 }]);
    await writeTags([{ tag: "a", stale: nowMs - 9, expire: nowMs - 9 }]);
    pass(3_600_000);
    expect(await stateAt(nowMs - 1)).toBe("expired");
  });

  test("a request reads a tag once, and sees its own revalidation even after a slow read", async () => {
    await requests.run({}, async () => {
      const reply = Promise.withResolvers<undefined[]>();
      const getEntries = vi.spyOn(Halo.prototype, "getEntries").mockReturnValueOnce(reply.promise);
      const slow = tags.isStale(["a"], 1);
      await passUntil(() => getEntries.mock.calls.length > 0);
      await tags.writeTags(["a"]);
      reply.resolve([undefined, undefined]);
      await slow;
      expect(await stateAt(1)).toBe("expired");
      halo.faults.unavailable();
      expect(await stateAt(1)).toBe("expired");
    });
  });

  test("a failure is never taken for a fresh page, or for a stored revalidation", async () => {
    halo.faults.unavailable();
    await expect(stateAt(1)).rejects.toThrow(HaloUnavailableError);
    await expect(tags.writeTags(["a"])).rejects.toThrow(HaloUnavailableError);
  });

  test("a revalidation rejects if Halo has refused one of its tags", async () => {
    const full = Object.assign(new Error("full"), { status: 507 });
    const results = [{ ok: true }, { ok: false, error: full }];
    const batch = vi.spyOn(Halo.prototype, "batch").mockRejectedValueOnce({ name: "HaloBatchError", results });
    onTestFinished(() => batch.mockRestore());
    await expect(tags.writeTags(["a", "b"])).rejects.toBe(full);
  });

  describe.each(["fallback", "throw"] as const)("after a failed read with onUnavailable: %s", (onUnavailable) => {
    const onError = vi.fn();
    const client = () => new Halo({ binding: halo.binding, onError, onUnavailable });
    const prerendered = { name: "assets", get: vi.fn(async () => ({ value: "built" })) };
    const pages = haloIncrementalCache({ halo: client, prerendered });
    const pageTags = haloTagCache({ halo: client });
    /** OpenNext takes an error of either cache for a miss. Halo has recovered when the rendering ends. */
    const fail = async (read: () => Promise<unknown>) => {
      halo.faults.unavailable();
      await read().catch(() => null);
      halo.faults.clear();
      onError.mockClear();
    };

    test.each([
      ["a page", () => pages.get("/")],
      ["data", () => pages.get("data", "fetch")],
      ["tags", () => pageTags.hasBeenRevalidated(["a"], 1)],
    ])("of %s, only that request stores nothing, and it reports that", async (_, read) => {
      await requests.run({}, async () => {
        await fail(read);
        await pages.get("/other");
        await pages.set("/", "not found");
      });
      expect(onError.mock.calls).toMatchObject([[{ slug: "write-skipped", cause: expect.any(HaloUnavailableError) }]]);
      expect((await pages.get("/"))?.value).toBe("built");
      await requests.run({}, () => pages.set("/", "rendered"));
      expect((await pages.get("/"))?.value).toBe("rendered");
    });

    test("of the build's files, the request stores nothing", async () => {
      prerendered.get.mockRejectedValueOnce(new Error("the assets did not answer"));
      await requests.run({}, () => pages.get("/").catch(() => pages.set("/", "not found")));
      expect((await pages.get("/"))?.value).toBe("built");
    });

    test("the request still deletes pages and revalidates tags", async () => {
      await requests.run({}, async () => {
        await fail(() => pages.get("/"));
        await Promise.all([pages.delete("/"), pageTags.writeTags(["a"])]);
      });
      expect([await pages.get("/"), await stateAt(1)]).toEqual([null, "expired"]);
    });

    test("outside a request, later writes are stored", async () => {
      await fail(() => pages.get("/"));
      await pages.set("/", "rendered");
      expect((await pages.get("/"))?.value).toBe("rendered");
    });
  });
});

describe("Astro", () => {
  test("a session lasts from its last change, and its key does not reveal its id", async () => {
    const driver = haloSessionDriver({ halo: withDefaults(), ttlMs: 60_000 })();
    for (const value of ["[1]", "[2]"]) {
      await driver.setItem("secret", value);
      pass(59_000);
      expect(await driver.getItem("secret")).toBe(value);
    }
    expect((await halo.scanPage()).items[0]?.key).toMatch(/^session:astro:[0-9a-f]{64}$/);
    pass(2_000);
    expect(await driver.getItem("secret")).toBeNull();
  });

  test("a logout that is not awaited completes, and a slow request does not undo it", async () => {
    const waitUntil = vi.fn();
    const driver = haloSessionDriver({ halo, waitUntil })();
    await driver.setItem("id", "[1]");
    void driver.removeItem("id");
    expect(waitUntil).toHaveBeenCalledOnce();
    await waitUntil.mock.lastCall?.[0];
    await driver.setItem("id", "[2]");
    expect(await driver.getItem("id")).toBeNull();
  });

  test("a logout in an outage rejects, and the session is still valid afterwards", async () => {
    const driver = haloSessionDriver({ halo })();
    await driver.setItem("id", "[1]");
    halo.faults.unavailable();
    await expect(driver.removeItem("id")).rejects.toThrow(HaloUnavailableError);
    halo.faults.clear();
    expect(await driver.getItem("id")).toBe("[1]");
  });
});

describe("React Router", () => {
  /** Like the framework's `createSessionStorage`, it keeps the id in the cookie even if that has no data. */
  const create = (strategy: SessionStrategy<null>) => ({
    ...strategy,
    getSession: async (id?: string | null) => ({ id: id ?? "", data: (id && (await strategy.readData(id))) || {} }),
  });
  const open = () =>
    haloSessionStorage(create, { halo: withDefaults(), cookie: null, ttlMs: 60_000, tags: ({ user }) => [user] });

  test("a session ends with its cookie, or else after the default lifetime", async () => {
    const { createData, readData, updateData } = open();
    const data = { user: "ada" };
    const ids = [await createData(data, new Date(Date.now() + 30_000)), await createData(data), await createData(data)];
    await updateData(ids[2] ?? "", data, new Date(0));
    for (const expected of [
      [data, data, null],
      [null, data, null],
      [null, null, null],
    ]) {
      pass(25_000);
      expect(await Promise.all(ids.map(readData))).toEqual(expected);
    }
  });

  test("the page views of a guest store no session", async () => {
    const { createData, getSession } = haloSessionStorage(create, { halo, cookie: null });
    let cookie = "";
    for (let view = 0; view < 3; view++) cookie = await createData((await getSession(cookie)).data);
    expect((await halo.scanPage()).items).toEqual([]);
  });

  test("a session that is emptied ends, and its id is not used again", async () => {
    const storage = haloSessionStorage(create, { halo, cookie: null });
    const id = await storage.createData({ user: "ada" });
    await storage.updateData(id, {});
    expect(await storage.getSession(id)).toEqual({ id: "", data: {} });
  });

  test.each(["logout", "purge"])("a slow request does not undo a %s, and the id is not used again", async (end) => {
    const storage = open();
    const id = await storage.createData({ user: "ada" });
    await storage.updateData(id, { user: "ada", visits: 1 });
    expect(await storage.getSession(id)).toEqual({ id, data: { user: "ada", visits: 1 } });
    await (end === "logout" ? storage.deleteData(id) : halo.purge({ tags: ["ada"] }));
    await storage.updateData(id, { user: "ada", visits: 2 });
    expect(await storage.getSession(id)).toEqual({ id: "", data: {} });
  });
});

test.each(["next/open-next.config.ts", "astro/src/sessions.ts", "react-router/app/sessions.server.ts"])(
  "the documentation shows the example's %s",
  (file) => {
    const read = (name: string) => readFileSync(new URL(`../../../${name}`, import.meta.url), "utf8");
    const pages = ["docs/use/frameworks.md", "docs/use/frameworks/nextjs.md"];
    expect(pages.map(read).join()).toContain(read(`examples/frameworks/${file}`));
  },
);
