// The adapters for Better Auth and hono-rate-limiter on a simulated clock. test/workerd/adapters/ has the libraries.

import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { haloStorage } from "../../../client/adapters/better-auth.ts";
import { HaloStore } from "../../../client/adapters/hono-rate-limiter.ts";
import { REFUSED_CALLERS_MAX } from "../../../client/adapters/limits.ts";
import { Halo, HaloFullError, HaloUnavailableError } from "../../../client/index.ts";
import type { HaloRequest } from "../../../client/wire/transport.ts";
import { isEvictableNamespace, NO_NAMESPACES } from "../../../settings/namespace-settings.ts";
import { createTestHalo, type TestHalo } from "../../../testing/index.ts";

const DAY_MS = 86_400_000;
const SESSION = JSON.stringify({ session: { token: "t" }, user: {} });

let memory: TestHalo;
/** A client whose defaults suit cached pages. */
let halo: Halo;
let sent: HaloRequest[];
const pass = (ms: number) => vi.setSystemTime(Date.now() + ms);

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["Date"] });
  [memory, sent] = [createTestHalo(), []];
  const request = (one: HaloRequest) => {
    sent.push(one);
    return memory.binding.request(one);
  };
  const defaults = { ttlMs: 5_000, staleWhileRevalidateMs: 600_000, consistency: "eventual" } as const;
  halo = new Halo({ binding: { request }, retry: { backoffMs: 1 }, ...defaults });
});
afterEach(() => vi.useRealTimers());

function storeOf(options: Partial<Parameters<HaloStore["init"]>[0]>, prefix = "api", client = halo): HaloStore {
  const store = new HaloStore(client, { prefix });
  store.init({ windowMs: 60_000, limit: 2, ...options });
  return store;
}

test("sessions and counters are read strongly, and are never evicted", async () => {
  const storage = haloStorage(halo);
  await storage.set("t", SESSION, 60);
  await storage.get("t");
  await storage.increment("n", 60);
  await storeOf({ limit: () => 2 }).increment("ada");
  const namespaces = sent.map(({ headers }) => headers["Halo-Namespace"] ?? "");
  expect(namespaces.map((name) => isEvictableNamespace(NO_NAMESPACES, name))).toEqual(Array(5).fill(false));
  expect(sent[2]?.headers["Halo-Consistency"]).toBe("strong");
});

describe("Better Auth's storage", () => {
  test("keeps the namespaces of its clients apart", async () => {
    await haloStorage(halo.namespace("a")).set("t", SESSION, 60);
    const clients = [halo.namespace("a"), halo.namespace("b"), halo];
    expect(await Promise.all(clients.map((one) => haloStorage(one).get("t")))).toEqual([SESSION, null, null]);
  });

  test.each([SESSION, "text", ""])("ignores the client's lifetimes, and takes 0 as almost over: %s", async (value) => {
    const storage = haloStorage(halo);
    for (const [ttl, leftMs] of [
      [60, 60_000],
      [0, 1_000],
    ] as const) {
      await storage.set("t", value, ttl);
      pass(leftMs - 1);
      expect(await storage.get("t")).toBe(value);
      pass(1);
      expect(await storage.get("t")).toBeNull();
    }
    await storage.set("t", value);
    pass(DAY_MS);
    expect(await storage.get("t")).toBe(value);
  });

  test("never restores a deleted session, but uses other keys again", async () => {
    const storage = haloStorage(halo);
    for (const key of ["t", "other"]) {
      await storage.set(key, SESSION, 60);
      await storage.delete(key);
      await storage.delete(key);
      await storage.set(key, SESSION, 60);
    }
    expect([await storage.get("t"), await storage.get("other")]).toEqual([null, SESSION]);
  });

  test("signs out while the database is full, but refuses to drop a new session from the user's list", async () => {
    const listOf = (...tokens: string[]) =>
      JSON.stringify(tokens.map((token) => ({ token, expiresAt: Date.now() + DAY_MS })));
    await haloStorage(halo).set("t", SESSION, 60);
    await haloStorage(halo).set("active-sessions-ada", listOf("t", "phone"), 60);
    const body = new TextEncoder().encode(JSON.stringify({ type: "/problems/storage-full", status: 507 }));
    const full = { status: 507, headers: { "content-type": "application/problem+json" }, body };
    const request = async (one: HaloRequest) => (one.method === "PUT" ? full : await memory.binding.request(one));
    const storage = haloStorage(new Halo({ binding: { request } }));
    await expect(storage.set("active-sessions-ada", listOf("phone", "new"), 60)).rejects.toThrow(HaloFullError);
    // The calls of Better Auth's `deleteSession`, in its order.
    await storage.set("active-sessions-ada", listOf("phone"), 60);
    await storage.delete("t");
    expect(await storage.get("t")).toBeNull();
  });

  test("takes a value and counts a request once if the reply is lost", async () => {
    const storage = haloStorage(halo);
    await storage.set("code", "1234", 60);
    memory.faults.loseReply({ times: 1 });
    expect([await storage.getAndDelete("code"), await storage.getAndDelete("code")]).toEqual(["1234", null]);
    memory.faults.loseReply({ times: 1 });
    expect(await storage.increment("n", 10)).toBe(1);
    expect(sent).toHaveLength(6);
  });

  test("gives only a new counter its lifetime", async () => {
    const storage = haloStorage(halo);
    const counts = [];
    for (const ms of [1_499, 1, 0]) {
      counts.push(await storage.increment("n", 1.5));
      pass(ms);
    }
    expect(counts).toEqual([1, 2, 1]);
  });

  test.each([60, 7 * 86_400, 365 * 86_400])("limits requests in a window of %i seconds", async (window) => {
    const consume = (max = 1) => haloStorage(halo).consume("ip|/sign-in", { window, max });
    expect(await consume()).toEqual({ allowed: true, retryAfter: null });
    pass(10_000);
    expect(await consume()).toEqual({ allowed: false, retryAfter: window - 10 });
    pass((window - 10) * 1_000);
    expect([(await consume()).allowed, (await consume(0)).allowed]).toEqual([true, false]);
  });
});

describe("the store of hono-rate-limiter", () => {
  test.each([
    ["a number", { windowMs: 60_000 }],
    ["a function", { windowMs: 1_500, limit: () => 2 }],
    ["a month", { windowMs: 30 * DAY_MS }],
    ["a year", { windowMs: 365 * DAY_MS }],
  ])("counts, decrements and expires with %s as its rule", async (_, options) => {
    const store = storeOf(options);
    await store.decrement("ada");
    expect(await store.get("ada")).toBeUndefined();
    await store.increment("ada");
    const { totalHits, resetTime } = await store.increment("ada");
    expect(totalHits).toBe(2);
    expect(Date.now() + options.windowMs - resetTime.getTime()).toBeOneOf([0, 50]);
    await store.decrement("ada");
    expect(await store.get("ada")).toEqual({ totalHits: 1, resetTime });
    pass(options.windowMs);
    expect(await store.increment("ada")).toMatchObject({ totalHits: 1 });
  });

  test("race: refunds that arrive in the next window do not take its counter below zero", async () => {
    const store = storeOf({ windowMs: 365 * DAY_MS });
    await Promise.all([store.increment("ada"), store.increment("ada")]);
    pass(365 * DAY_MS);
    await store.increment("ada");
    await Promise.all([store.decrement("ada"), store.decrement("ada")]);
    expect(await store.increment("ada")).toMatchObject({ totalHits: 1 });
  });

  test("separates prefixes, and sends no key", async () => {
    await storeOf({}, "a").increment("secret");
    expect(await storeOf({}, "b").get("secret")).toBeUndefined();
    expect(sent.filter(({ path }) => path.includes("secret"))).toEqual([]);
  });

  test("refunds once if the reply is lost", async () => {
    const store = storeOf({});
    await Promise.all([store.increment("ada"), store.increment("ada")]);
    memory.faults.loseReply({ times: 1 });
    await store.decrement("ada");
    expect(await store.get("ada")).toMatchObject({ totalHits: 1 });
  });

  test.each([
    ["in the next window", () => pass(60_000)],
    ["after a reset", (store: HaloStore) => store.resetKey("ada")],
  ])("refunds again %s, although a refusal was never decremented", async (_, free) => {
    const store = storeOf({ limit: 1, skipFailedRequests: true });
    await store.increment("ada");
    await store.increment("ada");
    await free(store);
    await store.increment("ada");
    await store.decrement("ada");
    expect(await store.get("ada")).toBeUndefined();
  });

  test("remembers the refusals of a bounded number of callers", async () => {
    const refusal = { allowed: false, remaining: 0, resetAt: Date.now() + 60_000, retryAfterMs: 60_000 } as const;
    const rateLimit = vi.spyOn(Halo.prototype, "rateLimit").mockResolvedValue(refusal);
    onTestFinished(() => rateLimit.mockRestore());
    const store = storeOf({ skipSuccessfulRequests: true });
    for (let caller = 0; caller <= REFUSED_CALLERS_MAX; caller++) await store.increment(`${caller}`);
    rateLimit.mockClear();
    await store.decrement("1");
    expect(rateLimit).not.toHaveBeenCalled();
    await store.decrement("0");
    expect(rateLimit).toHaveBeenCalledOnce();
  });

  test("forgets the refusals of the longest idle caller, not those of one that was refused again", async () => {
    const refusal = { allowed: false, remaining: 0, resetAt: Date.now() + 60_000, retryAfterMs: 60_000 } as const;
    const rateLimit = vi.spyOn(Halo.prototype, "rateLimit").mockResolvedValue(refusal);
    onTestFinished(() => rateLimit.mockRestore());
    const store = storeOf({ skipSuccessfulRequests: true });
    for (const caller of ["active", "idle", "active"]) await store.increment(caller);
    for (let caller = 1; caller < REFUSED_CALLERS_MAX; caller++) await store.increment(`${caller}`);
    rateLimit.mockClear();
    await store.decrement("active");
    expect(rateLimit).not.toHaveBeenCalled();
    await store.decrement("idle");
    expect(rateLimit).toHaveBeenCalledOnce();
  });

  test("rejects without Halo, and refuses to serve two limiters", async () => {
    const store = storeOf({});
    expect(() => store.init({ windowMs: 1, limit: 2 })).toThrow("one store for each limiter");
    memory.faults.unavailable();
    await expect(store.increment("ada")).rejects.toThrow(HaloUnavailableError);
  });
});
