// Which requests are repeated, when, and with which error a call ends. Timers are fake.

import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import {
  type Halo,
  type HaloError,
  HaloInvalidRequestError,
  HaloNetworkError,
  HaloTimeoutError,
  HaloUnavailableError,
  HaloUnknownOutcomeError,
  text,
} from "../../../client/index.ts";
import { outcomeOf } from "../../support/fake-time.ts";
import { clientOf, connect } from "./connect.ts";
import type { Failure } from "./test-edge.ts";

const UNAVAILABLE: Failure = { status: 503, slug: "unavailable" };
const UNKNOWN_BUT_DONE: Failure = { status: 503, slug: "unknown-outcome", applies: true };

beforeEach(() => {
  vi.useFakeTimers();
});
afterEach(() => {
  vi.useRealTimers();
});

describe("a request is sent again", () => {
  test.each<[string, Failure]>([
    ["no shard can serve it", UNAVAILABLE],
    ["load was shed", { status: 503, slug: "overloaded" }],
    ["the network failed before", "refused"],
    ["the network failed after it was done", "lost"],
    ["its outcome is unknown though it was done", UNKNOWN_BUT_DONE],
    ["the platform failed", { status: 502 }],
    ["there is no answer", "hang"],
  ])("where %s, and a change is made once", async (_, failure) => {
    const { halo, edge } = connect();
    edge.failNext(failure);
    expect(await outcomeOf(halo.incrementEntry("n"))).toMatchObject({ value: 1 });
    expect(edge.seen).toHaveLength(2);
    expect(await edge.text("n")).toBe("1");
    const keys = edge.seen.map(({ headers }) => headers.get("Idempotency-Key"));
    expect(keys[0]).toMatch(/^[0-9a-f-]{36}$/);
    expect(keys[1]).toBe(keys[0]);
  });

  test("with a new idempotency key for each call, or with the caller's own", async () => {
    const { halo, edge } = connect();
    await halo.increment("n");
    await halo.increment("n");
    await halo.increment("n", 1, { idempotencyKey: "mine" });
    await halo.increment("n", 1, { idempotencyKey: "mine" });
    const keys = edge.seen.map(({ headers }) => headers.get("Idempotency-Key"));
    expect(new Set(keys).size).toBe(3);
    expect(await edge.text("n")).toBe("3");
  });

  test("not before the server's Retry-After", async () => {
    const { halo, edge } = connect();
    edge.failNext({ ...UNAVAILABLE, retryAfter: 3 });
    const got = halo.getEntry("k", text);
    await vi.advanceTimersByTimeAsync(2_999);
    expect(edge.seen).toHaveLength(1);
    await vi.advanceTimersByTimeAsync(60);
    expect(edge.seen).toHaveLength(2);
    expect(await got).toBeUndefined();
  });

  test("but not if the pause would pass the deadline: the error comes at once", async () => {
    const { halo, edge } = connect({ deadlineMs: 2_000 });
    edge.failNext({ ...UNAVAILABLE, retryAfter: 3 });
    const startMs = Date.now();
    await expect(halo.get("k", text)).rejects.toThrow(HaloUnavailableError);
    expect(Date.now()).toBe(startMs);
  });

  test("within one deadline for all that a call sends", async () => {
    const { edge } = connect();
    const fetcher: typeof edge.fetch = async (url, init) => {
      await new Promise((resolve) => setTimeout(resolve, 300));
      return await edge.fetch(url, init);
    };
    const startMs = Date.now();
    const halo = clientOf(edge, { fetch: fetcher, deadlineMs: 500 });
    const taken = halo.getAndDelete("k", text).catch((error) => [error, Date.now() - startMs]);
    await vi.advanceTimersByTimeAsync(2_000);
    expect(await taken).toEqual([expect.any(HaloUnknownOutcomeError), 500]);
  });

  test("at most so many times", async () => {
    const { halo, edge } = connect({ retry: { attemptsMax: 3 } });
    edge.failNext(...Array<Failure>(9).fill(UNAVAILABLE));
    expect(await outcomeOf(halo.set("k", "v", text))).toBeInstanceOf(HaloUnavailableError);
    expect(edge.seen).toHaveLength(3);
  });

  test("by one client only as long as its budget lasts", async () => {
    const { halo, edge } = connect({ retry: { attemptsMax: 10 } });
    edge.failNext(...Array<Failure>(200).fill(UNAVAILABLE));
    await outcomeOf(Promise.all(Array.from({ length: 10 }, () => halo.get("k", text).catch(() => undefined))));
    // Ten first attempts, and the budget of twenty retries instead of ninety.
    expect(edge.seen).toHaveLength(30);
  });

  test("but never if the answer would be the same", async () => {
    const { halo, edge } = connect();
    edge.failNext({ status: 400, slug: "malformed-ttl" });
    await expect(halo.set("k", "v", text)).rejects.toThrow(HaloInvalidRequestError);
    edge.failNext({ status: 500, slug: "misconfigured" });
    await expect(halo.get("k", text)).rejects.toMatchObject({ slug: "misconfigured" });
    expect(edge.seen).toHaveLength(2);
  });
});

describe("a change with an unknown outcome", () => {
  test("is not repeated without an idempotency key, and is said to be unknown", async () => {
    const { halo, edge } = connect({ idempotency: false });
    edge.failNext("lost");
    const error = await outcomeOf(halo.incrementEntry("n"));
    expect(error).toBeInstanceOf(HaloUnknownOutcomeError);
    expect((error as HaloError).cause).toBeInstanceOf(HaloNetworkError);
    expect(edge.seen).toHaveLength(1);
    expect(edge.seen[0]?.headers.has("Idempotency-Key")).toBe(false);
  });

  test("without a key is repeated where nothing was done", async () => {
    const { halo, edge } = connect({ idempotency: false });
    edge.failNext(UNAVAILABLE);
    expect(await outcomeOf(halo.incrementEntry("n"))).toMatchObject({ value: 1 });
  });

  test.each<Failure>([
    UNAVAILABLE,
    { status: 429, slug: "overloaded" },
    { status: 401, slug: "unauthorized" },
    { status: 500, slug: "misconfigured" },
    { status: 507, slug: "plan-quota-exceeded" },
    { status: 507, slug: "storage-full" },
  ])("stays unknown when a later attempt certainly did nothing: %j", async (refusal) => {
    for (const first of ["lost", "hang", UNKNOWN_BUT_DONE] as const) {
      const { halo, edge } = connect({ retry: { attemptsMax: 2 } });
      edge.failNext(first, refusal);
      expect(await outcomeOf(halo.incrementEntry("n"))).toBeInstanceOf(HaloUnknownOutcomeError);
    }
  });

  test("is settled by a reply under its idempotency key", async () => {
    const { halo, edge } = connect();
    await halo.set("k", "v", text);
    edge.failNext("lost");
    expect(await outcomeOf(halo.set("k", "w", text, { ifVersion: 9 }))).toMatchObject({ slug: "precondition-failed" });
  });

  test("is never a read", async () => {
    const { halo, edge } = connect({ retry: { attemptsMax: 1 } });
    edge.failNext("refused");
    await expect(halo.get("k", text)).rejects.toThrow(HaloNetworkError);
    edge.failNext("hang");
    expect(await outcomeOf(halo.getEntry("k", text))).toBeInstanceOf(HaloTimeoutError);
  });
});

describe("a stream", () => {
  test("is sent again only if a function can create it anew", async () => {
    const { edge } = connect();
    const fetcher = vi.fn(edge.fetch);
    const halo = clientOf(edge, { fetch: fetcher });
    const streamOf = (content: string) => new Response(content).body ?? new ReadableStream();
    edge.failNext("lost");
    expect(await outcomeOf(halo.setStream("k", streamOf("once")))).toBeInstanceOf(HaloUnknownOutcomeError);
    // There is no second attempt: a runtime may send the rest of the stream, or nothing, as if it were the whole.
    expect(fetcher).toHaveBeenCalledTimes(1);
    edge.failNext("lost");
    expect(await outcomeOf(halo.setStream("k", () => streamOf("again")))).toMatchObject({ created: false });
    expect(await edge.text("k")).toBe("again");
  });
});

describe("an abort", () => {
  test("ends the attempt and rejects with the signal's reason", async () => {
    const { halo, edge } = connect();
    const controller = new AbortController();
    edge.failNext("hang");
    const got = halo.getEntry("k", text, { signal: controller.signal });
    const reason = new Error("the user went away");
    controller.abort(reason);
    await expect(got).rejects.toBe(reason);
    expect(edge.seen).toHaveLength(1);
  });

  test("ends the pause between two attempts", async () => {
    const { halo, edge } = connect();
    const controller = new AbortController();
    edge.failNext({ ...UNAVAILABLE, retryAfter: 5 });
    const got = halo.get("k", text, { signal: controller.signal }).catch((error) => error);
    await vi.advanceTimersByTimeAsync(100);
    controller.abort();
    expect(await got).toMatchObject({ name: "AbortError" });
    expect(vi.getTimerCount()).toBe(0);
  });

  test("before the call sends nothing", async () => {
    const { halo, edge } = connect();
    await expect(halo.get("k", text, { signal: AbortSignal.abort() })).rejects.toMatchObject({ name: "AbortError" });
    expect(edge.seen).toEqual([]);
  });

  test("leaves no timer behind, nor does a success", async () => {
    const { halo } = connect();
    await halo.get("k", text);
    expect(vi.getTimerCount()).toBe(0);
  });
});

test.each<[string, string, (halo: Halo) => Promise<unknown>]>([
  ["a read", "timeout", (halo) => halo.get("k")],
  ["a batch", "timeout", (halo) => halo.getMany(["a", "b"])],
  ["a write", "unknown-outcome", (halo) => halo.set("k", 1)],
  ["a cache", "timeout", (halo) => new Promise((onError) => halo.getOrSet("k", () => 1, { ttlMs: 1_000, onError }))],
])("%s that ends with %s keeps the cause of an earlier attempt in its message", async (_, slug, call) => {
  const { halo, edge } = connect();
  edge.failNext({ status: 503, slug: "overloaded" }, "hang", "hang", "hang", "hang");
  const message = expect.stringMatching(/within \d+ ms, after overloaded/);
  expect(await outcomeOf(call(halo))).toMatchObject({ slug, message });
});
