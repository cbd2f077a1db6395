// While Halo is unavailable, getOrSet uses its loader, and locks and rate limits fail promptly. As in a Worker, each call
// has a new client.

import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { ABANDONED_MS } from "../../../client/fills/shared-loads.ts";
import {
  bytes,
  type GetOrSetOptions,
  type Halo,
  type HaloError,
  HaloInvalidRequestError,
  HaloTimeoutError,
  HaloUnauthorizedError,
  type HttpOptions,
  type LoadContext,
  type Loader,
} from "../../../client/index.ts";
import { EdgeCircuit, OPEN_MS } from "../../../client/requests/edge-circuit.ts";
import { callCache, FALLBACK_AFTER_MS } from "../../../client/requests/fallback.ts";
import { sleep } from "../../../client/requests/retry.ts";
import type { Fetch } from "../../../client/wire/transport.ts";
import { later, pass, timed } from "../../support/fake-time.ts";
import { clientOf } from "./connect.ts";
import { type Failure, TestEdge } from "./test-edge.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const NEVER = new Promise<never>(() => undefined);

function isolate() {
  const edge = new TestEdge();
  const errors: HaloError[] = [];
  const world = {
    edge,
    errors,
    sent: 0,
    /** Runs before each request. */
    before: (_method: string, _url: string): Promise<unknown> | undefined => undefined,
    halo: (options: Partial<HttpOptions> = {}): Halo =>
      clientOf(edge, { fetch, onError: (error) => errors.push(error), ...options }),
    get: <T>(key: string, loader: Loader<T>, options?: GetOrSetOptions) =>
      world.halo().getOrSetEntry(key, loader, options),
    failWith(failure: Failure) {
      world.before = () => void edge.failNext(failure);
    },
  };
  const fetch: Fetch = async (url, init) => {
    world.sent++;
    await world.before(init.method ?? "", url);
    return await edge.fetch(url, init);
  };
  return world;
}

const FAILURES: Failure[] = ["hang", "refused", "lost", { status: 502 }];
const REFUSALS: Failure[] = [
  { status: 503, slug: "unavailable", retryAfter: 1 },
  { status: 429, slug: "overloaded", retryAfter: 1 },
  { status: 500, slug: "misconfigured" },
  { status: 507, slug: "plan-quota-exceeded" },
];

describe("getOrSet", () => {
  test.each(FAILURES)("loads within the wait, reports once, and the next call skips Halo: %j", async (failure) => {
    const world = isolate();
    world.failWith(failure);
    const first = await timed(world.get("a", () => 1));
    expect(first.result).toMatchObject({ value: 1, source: "unstored", storeError: world.errors[0] });
    expect(first.ms).toBeLessThan(2_000);
    const { sent } = world;
    expect(await timed(world.get("b", () => 2))).toMatchObject({ result: { value: 2 }, ms: 0 });
    expect(world.errors).toMatchObject([{}, { slug: "circuit-open", cause: { slug: world.errors[0]?.slug } }]);
    await pass(20_000);
    expect(world.sent).toBe(sent);
  });

  test.each(REFUSALS)("loads within the wait, and keeps using an edge that answers: %j", async (failure) => {
    const world = isolate();
    world.failWith(failure);
    const first = await timed(world.get("a", () => 1));
    expect(first.result).toMatchObject({ value: 1, source: "unstored", storeError: world.errors[0] });
    expect(first.ms).toBeLessThan(2_000);
    world.before = () => undefined;
    expect((await timed(world.get("b", () => 2))).result).toMatchObject({ source: "loaded" });
  });

  test.each([{ deadlineMs: 30 }, { fallbackAfterMs: 30 }])("with %j does not affect other calls", async (options) => {
    const world = isolate();
    world.before = () => later(80, 0);
    expect((await timed(world.get("a", () => 1, options))).result).toMatchObject({ source: "unstored" });
    expect((await timed(world.get("b", () => 2))).result).toMatchObject({ source: "loaded" });
  });

  test("race: the ping of a patient caller does not keep the circuit closed for others", async () => {
    const world = isolate();
    world.failWith("hang");
    await timed(world.get("a", () => 1, { fallbackAfterMs: 60_000, deadlineMs: 100 }));
    await timed(world.get("b", () => 1));
    expect((await timed(world.get("c", () => 1))).ms).toBe(0);
  });

  test("without subrequests makes one attempt, and does not affect other calls", async () => {
    const world = isolate();
    world.before = () => Promise.reject(new Error("Too many subrequests."));
    await timed(world.get("a", () => 1));
    expect([world.sent, world.errors]).toMatchObject([1, [{ slug: "platform-limit" }]]);
    world.before = () => undefined;
    expect((await timed(world.get("b", () => 2))).result).toMatchObject({ source: "loaded" });
  });

  test("lets one call probe Halo after a while, and uses Halo again once it answers", async () => {
    const world = isolate();
    world.failWith("hang");
    await timed(world.get("a", () => 1));
    await pass(OPEN_MS);
    const probe = world.get("a", () => 1);
    expect((await timed(world.get("b", () => 1))).ms).toBe(0);
    await timed(probe);
    expect(world.edge.requests).toEqual(["GET /v1/kv/a", "GET /v1/whoami", "GET /v1/kv/a", "GET /v1/whoami"]);
    world.before = () => undefined;
    await pass(OPEN_MS);
    for (const key of "ab") expect((await timed(world.get(key, () => 1))).result).toMatchObject({ source: "loaded" });
  });

  test("does not skip other namespaces, tokens, URLs or connections", async () => {
    const world = isolate();
    world.failWith("hang");
    await timed(world.get("a", () => 1));
    world.before = () => undefined;
    const others = [world.halo().namespace("b"), world.halo({ url: "https://b.test" }), clientOf(world.edge)];
    for (const [at, halo] of others.entries())
      expect((await timed(halo.getOrSetEntry(`${at}`, () => 1))).result).toMatchObject({ source: "loaded" });
    expect((await timed(world.halo({ token: "b" }).getOrSet("a", () => 1))).result).toBeInstanceOf(
      HaloUnauthorizedError,
    );
  });

  test("keeps using Halo while only some keys fail", async () => {
    const world = isolate();
    world.before = (_, url) => (url.endsWith("/bad") ? NEVER : undefined);
    await timed(world.get("good", () => 1));
    await timed(world.get("bad", () => 1));
    expect((await timed(world.get("good", () => 2))).result).toMatchObject({ value: 1, source: "cache" });
  });

  test("does not wait long for a store that hangs, or for a wait that Halo never ends", async () => {
    const world = isolate();
    world.before = (method) => (method === "PUT" ? NEVER : undefined);
    expect(await timed(world.get("a", () => 1))).toMatchObject({ result: { value: 1 }, ms: FALLBACK_AFTER_MS });
    // Another isolate finds the lease of the first, and then Halo stops answering.
    let requests = 0;
    const fetch: Fetch = (url, init) => (requests++ === 0 ? world.edge.fetch(url, init) : NEVER);
    const { result, ms } = await timed(world.halo({ fetch, waitMs: 3_000 }).getOrSet("a", () => 2));
    expect([result, requests, ms < 4_000]).toEqual([2, 3, true]);
  });

  test("hides no error of the caller or the loader, and survives a callback that throws", async () => {
    const world = isolate();
    const load = vi.fn(() => 1);
    for (const failure of [
      { status: 400, slug: "malformed-key" },
      { status: 403, slug: "forbidden" },
      { status: 200 },
    ]) {
      world.failWith(failure);
      expect((await timed(world.get("a", load))).result).toBeInstanceOf(Error);
    }
    world.failWith("hang");
    expect((await timed(world.get("a", load, { onUnavailable: "throw" }))).result).toBeInstanceOf(HaloTimeoutError);
    expect([load.mock.calls, world.errors]).toEqual([[], []]);
    const error = new Error("the origin is down");
    expect((await timed(world.get("a", () => Promise.reject(error)))).result).toBe(error);
    for (const options of [{ ttlMs: 0 }, { fallbackAfterMs: 0 }, { onUnavailable: "allow" }, { onError: 1 }])
      await expect(world.get("a", load, options as never)).rejects.toThrow(HaloInvalidRequestError);
    await expect(world.get("", load)).rejects.toThrow(HaloInvalidRequestError);
    const warn = vi.spyOn(console, "warn").mockReturnValue();
    expect(await world.get("a", load, { onError: () => JSON.parse("{") })).toMatchObject({ value: 1 });
    await pass(0);
    expect(warn).toHaveBeenCalledOnce();
    warn.mockRestore();
  });

  test("does not take the upload of a large value for an outage", async () => {
    const world = isolate();
    world.before = (method) => (method === "PUT" ? later(2_500, 0) : undefined);
    const { result } = await timed(world.halo().getOrSetEntry("a", () => new Uint8Array(1_000_000), bytes));
    expect((result as { source?: string }).source).toBe("loaded");
  });
});

describe("a cold start", () => {
  const coldFor = (world: ReturnType<typeof isolate>, ms: number) => {
    const started = later(ms, 0);
    world.before = () => started;
  };

  test.each([
    [1_300, "cache"],
    [4_000, "loaded"],
  ])("of %i ms runs the loader once, and the next call finds no lease and has the source %s", async (ms, source) => {
    const world = isolate();
    coldFor(world, ms);
    const background: Promise<void>[] = [];
    const load = vi.fn(() => 7);
    await timed(world.get("a", load, { waitUntil: (work) => background.push(work) }));
    await timed(Promise.all(background));
    expect(load).toHaveBeenCalledOnce();
    expect(await timed(world.get("a", load))).toMatchObject({ result: { value: 7, source }, ms: 0 });
  });

  test("race: a value that was loaded before a purge is not stored under a later lease", async () => {
    const world = isolate();
    coldFor(world, 3_000);
    let row = "old";
    expect((await timed(world.get("a", () => row))).result).toMatchObject({ value: "old" });
    row = "new";
    await timed(clientOf(world.edge).purge({ all: true }));
    await pass(2_000);
    expect((await timed(world.get("a", () => row))).result).toMatchObject({ value: "new", source: "loaded" });
  });

  test("releases a late lease if the loader has failed", async () => {
    const world = isolate();
    coldFor(world, 3_000);
    await timed(world.get("a", () => Promise.reject(new Error("down"))));
    await pass(2_000);
    expect(world.edge.requests).toEqual(["GET /v1/kv/a", "GET /v1/whoami", "DELETE /v1/fills/a"]);
  });

  test("race: the next call takes over a lease whose reply never arrived", async () => {
    const world = isolate();
    world.failWith("lost");
    await timed(world.get("a", () => 1, { leaseMs: 60_000 }));
    world.before = () => undefined;
    await pass(OPEN_MS);
    expect(await timed(world.get("a", () => 2))).toMatchObject({ result: { source: "loaded" } });
  });
});

describe("concurrent loads during an outage", () => {
  test.each<Failure>(["hang", "refused"])("are shared, and each caller gets its own object: %s", async (failure) => {
    const world = isolate();
    world.failWith(failure);
    const load = vi.fn(() => later(10, { rows: [1] }));
    const calls = Array.from({ length: 20 }, () => world.halo().getOrSet("a", load));
    const values = (await timed(Promise.all(calls))).result as object[];
    expect([load.mock.calls.length, new Set(values).size]).toEqual([1, 20]);
    expect(values).toEqual(Array(20).fill({ rows: [1] }));
    // A later call does not overlap that load.
    expect((await timed(world.get("a", () => "newer"))).result).toMatchObject({ value: "newer" });
  });

  test.each<[string, (halo: Halo) => Promise<unknown>, string]>([
    ["a purge", (halo) => halo.purge({ tags: ["t"] }), "new"],
    ["a delete of the key", (halo) => halo.delete("a b"), "new"],
    ["a write of the key", (halo) => halo.set("a b", "new"), "new"],
    ["a write of another key", (halo) => halo.set("b", 1), "old"],
  ])("race: %s is acknowledged during the load, and another call begins", async (_, change, value) => {
    const world = isolate();
    world.failWith("refused");
    await timed(world.get("a b", () => 1));
    world.before = () => undefined;
    const slow = world.get("a b", () => later(1_000, "old"));
    await pass(0);
    await timed(change(world.halo()));
    expect((await timed(world.get("a b", () => "new"))).result).toMatchObject({ value, source: "unstored" });
    await timed(slow);
  });

  test("are not shared between keys, namespaces or tokens", async () => {
    const world = isolate();
    world.failWith("hang");
    const callers = [
      [{}, "a"],
      [{}, "b"],
      [{ namespace: "n" }, "a"],
      [{ token: "t" }, "a"],
    ] as const;
    const calls = callers.map(([options, key], at) => world.halo(options).getOrSet(key, () => later(10, at)));
    expect((await timed(Promise.all(calls))).result).toEqual([0, 1, 2, 3]);
  });

  test.each<[string, Loader<unknown>]>([
    ["fails", () => later(10, 0).then(() => Promise.reject(new Error("down")))],
    ["skips its value", ({ skip }: LoadContext) => later(10, "personal").finally(skip)],
    ["returns what cannot be encoded", () => later(10, new Map())],
  ])("pass to the next caller if the loader %s", async (_, loader) => {
    const world = isolate();
    world.failWith("hang");
    const first = world.get("a", loader).catch(() => undefined);
    expect((await timed(world.get("a", () => "own"))).result).toMatchObject({ value: "own" });
    await first;
  });

  test("race: a caller takes over from a cancelled request, but not from a slow one", async () => {
    const world = isolate();
    world.failWith("hang");
    await timed(world.get("a", () => 1));
    void world.get("slow", () => later(3_000, "first"));
    expect((await timed(world.get("slow", () => "own"))).result).toMatchObject({ value: "first" });
    void world.get("a", () => NEVER);
    await pass(0);
    // Workers drop the timers of a cancelled request.
    const nowMs = performance.now();
    vi.clearAllTimers();
    await pass(nowMs - performance.now());
    expect(await timed(world.get("a", () => "own"))).toMatchObject({ result: { value: "own" }, ms: ABANDONED_MS });
  });
});

describe("a lock", () => {
  test("fails promptly, and its work does not run", async () => {
    const world = isolate();
    world.failWith("hang");
    const work = vi.fn();
    const failed = { result: { slug: "unknown-outcome" }, ms: 4_000 };
    expect(await timed(world.halo().withLock("a", work))).toMatchObject(failed);
    expect((await timed(world.halo({ deadlineMs: 5_500 }).withLock("a", work))).ms).toBe(5_500);
    expect(work).not.toHaveBeenCalled();
  });

  test("is released without waiting beyond its lease", async () => {
    const world = isolate();
    const halo = world.halo({ deadlineMs: 15_000 });
    world.before = (method) => (method === "DELETE" ? NEVER : undefined);
    const { result, ms } = await timed(halo.withLock("a", () => "done", { ttlMs: 2_000 }));
    expect([result, ms <= 2_000]).toEqual(["done", true]);
    const lease = await halo.lock("b").acquire({ ttlMs: 500 });
    expect((await timed(lease.release())).result).toBe(false);
  });
});

test("a rate limit throws, allows or refuses, and hides no error of the caller", async () => {
  const world = isolate();
  const rule = { limit: 1, windowMs: 1_000 };
  const limit = (onUnavailable?: "allow" | "refuse", action?: "reset") =>
    timed(world.halo().rateLimit("a", { ...rule, action }, { onUnavailable }));
  world.failWith({ status: 401, slug: "unauthorized" });
  expect((await limit("allow")).result).toBeInstanceOf(HaloUnauthorizedError);
  world.failWith("hang");
  const error = expect.any(HaloTimeoutError);
  expect(await limit("allow")).toMatchObject({ result: { allowed: true, error }, ms: FALLBACK_AFTER_MS });
  expect(await limit("refuse")).toMatchObject({ result: { allowed: false, retryAfterMs: OPEN_MS }, ms: 0 });
  for (const call of [() => limit(), () => limit("allow", "reset")])
    expect(await call()).toMatchObject({ result: { slug: "unknown-outcome" }, ms: 4_000 });
});

test.each([...FAILURES, ...REFUSALS, { status: 504, slug: "unknown-outcome" }])(
  "a rate limit with a fallback reports the outage, with or without retries: %j",
  async (failure) => {
    for (const options of [{}, { retry: { attemptsMax: 1 } }, { idempotency: false }]) {
      const world = isolate();
      world.failWith(failure);
      const limit = world.halo(options).rateLimit("a", { limit: 1, windowMs: 1_000 }, { onUnavailable: "allow" });
      expect((await timed(limit)).result).toMatchObject({ allowed: true, error: world.errors[0] });
      expect(world.errors).toHaveLength(1);
    }
  },
);

test("race: a ping that is answered after its timeout closes the circuit again", async () => {
  const circuit = new EdgeCircuit();
  const reply = Promise.withResolvers<undefined>();
  const checked = circuit.check(() => reply.promise, circuit.answers, 500);
  await vi.advanceTimersByTimeAsync(1_000);
  expect(circuit.isOpen).toBe(true);
  reply.resolve(undefined);
  await checked;
  expect(circuit.isOpen).toBe(false);
});

test("an unlimited wait sends no ping, whose timer would overflow and open the circuit at once", async () => {
  const edge = { circuit: new EdgeCircuit(), ping: vi.fn(() => NEVER) };
  const call = callCache({ edge, fallbackAfterMs: Number.POSITIVE_INFINITY }, { ifOpen: "skip" }, () => later(80, 1));
  await pass(80);
  expect([await call, edge.ping.mock.calls]).toEqual([{ ok: true, value: 1 }, []]);
});

test("race: a pause between attempts ends at once if its signal has already aborted", async () => {
  const reason = new Error("gone");
  expect(await timed(sleep(1_000, AbortSignal.abort(reason)))).toEqual({ result: reason, ms: 0 });
});
