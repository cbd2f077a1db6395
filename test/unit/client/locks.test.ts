// Locks and rate limits: one holder, a token that grows, renewal while the work runs, and the end when it fails.

import fc from "fast-check";
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import {
  HaloLockHeldError,
  HaloLockLostError,
  HaloUnknownOutcomeError,
  type LockLease,
} from "../../../client/index.ts";
import { coverageBound, scaled } from "../../support/effort.ts";
import { later } from "../../support/fake-time.ts";
import { clientOf, connect } from "./connect.ts";
import { TestEdge } from "./test-edge.ts";

beforeEach(() => {
  vi.useFakeTimers();
});
afterEach(() => {
  vi.useRealTimers();
});

describe("an acquisition that its caller has given up leaves no lock", () => {
  /** A client whose first request reaches the shard after `thereMs`, and whose reply then takes `backMs`. */
  function slowFirst(thereMs: number, backMs: number, idempotency = true) {
    const edge = new TestEdge();
    const background: Promise<void>[] = [];
    let sent = 0;
    const fetch: typeof edge.fetch = async (url, init) => {
      if (sent++ > 0) return await edge.fetch(url, init);
      await later(thereMs, undefined);
      return await later(backMs, await edge.fetch(url, { ...init, signal: null }));
    };
    const lock = clientOf(edge, { fetch, idempotency, waitUntil: (work) => background.push(work) }).lock("job");
    return { lock, background, sent: () => sent };
  }

  test.each([
    ["before the shard grants it", 1_000, 0, true],
    ["while the reply is on its way", 0, 1_000, true],
    ["in a client without idempotency keys", 1_000, 0, false],
    ["and the request outlasts the deadline", 5_000, 0, true],
  ])("if the signal aborts %s", async (_, thereMs, backMs, idempotency) => {
    const { lock, background } = slowFirst(thereMs, backMs, idempotency);
    const controller = new AbortController();
    const failed = lock.acquire({ ttlMs: 600_000, signal: controller.signal }).catch((error) => error);
    await vi.advanceTimersByTimeAsync(200);
    controller.abort("gone");
    expect([await failed, background.length]).toEqual(["gone", 2]);
    await vi.advanceTimersByTimeAsync(8_000);
    expect(await lock.inspect()).toBeUndefined();
  });

  test.each([
    ["the release overtakes the request", 1_000, 0],
    ["the reply is late", 0, 1_000],
  ])("if the deadline ends and %s", async (_, thereMs, backMs) => {
    const { lock } = slowFirst(thereMs, backMs);
    const failed = lock.acquire({ ttlMs: 600_000, deadlineMs: 200 }).catch((error) => error);
    await vi.advanceTimersByTimeAsync(3_000);
    expect([await failed, await lock.inspect()]).toEqual([expect.any(HaloUnknownOutcomeError), undefined]);
  });

  test("but does not release that of another holder, and sends nothing if it was aborted before", async () => {
    const { lock, sent } = slowFirst(1_000, 0);
    await expect(lock.acquire({ signal: AbortSignal.abort("gone") })).rejects.toBe("gone");
    expect(sent()).toBe(0);
    const failed = lock.acquire({ ttlMs: 600_000, deadlineMs: 200 }).catch(() => undefined);
    const { token } = await lock.acquire({ ttlMs: 600_000 });
    await vi.advanceTimersByTimeAsync(3_000);
    await failed;
    expect(await lock.inspect()).toMatchObject({ token });
  });
});

describe("a lock", () => {
  test("is held by its caller if the reply to the acquisition is lost", async () => {
    const { halo, edge } = connect();
    edge.failNext("lost");
    const acquired = halo.lock("job").acquire();
    await vi.runAllTimersAsync();
    const lease = await acquired;
    expect(await halo.lock("job").inspect()).toMatchObject({ token: lease.token });
  });

  test("is waited for until waitMs is over", async () => {
    const { halo, edge } = connect();
    const held = await halo.lock("job").acquire({ ttlMs: 60_000 });
    const waiting = clientOf(edge).lock("job").acquire({ waitMs: 5_000 });
    const refused = clientOf(edge)
      .lock("job")
      .acquire({ waitMs: 1_000 })
      .catch((error) => error);
    await vi.advanceTimersByTimeAsync(1_500);
    expect(await refused).toBeInstanceOf(HaloLockHeldError);
    await held.release();
    await vi.advanceTimersByTimeAsync(3_500);
    expect((await waiting).token).toBeGreaterThan(held.token);
  });

  test("is renewed while the work runs, and released after it", async () => {
    const { halo } = connect();
    const working = halo.withLock("job", async ({ token, signal }) => [token, await later(10_000, signal.aborted)], {
      ttlMs: 1_000,
    });
    await vi.advanceTimersByTimeAsync(9_900);
    expect(await halo.lock("job").inspect()).toBeDefined();
    await vi.advanceTimersByTimeAsync(100);
    expect(await working).toEqual([1, false]);
    expect(await halo.lock("job").inspect()).toBeUndefined();
    expect(vi.getTimerCount()).toBe(0);
  });

  test("is released when the work fails, with the work's own error", async () => {
    const { halo } = connect();
    const error = new Error("the work failed");
    await expect(halo.withLock("job", () => Promise.reject(error))).rejects.toBe(error);
    expect(await halo.lock("job").inspect()).toBeUndefined();
  });

  test("survives a renewal that fails, if the next one succeeds in time", async () => {
    const { halo, edge } = connect({ retry: { attemptsMax: 1 } });
    const working = halo.withLock("job", ({ signal }) => later(3_000, signal.aborted), { ttlMs: 1_000 });
    await vi.advanceTimersByTimeAsync(300);
    edge.failNext("refused");
    await vi.advanceTimersByTimeAsync(3_000);
    expect(await working).toBe(false);
  });

  test("that cannot be renewed aborts the work before another can have it", async () => {
    const { halo, edge } = connect({ retry: { attemptsMax: 1 } });
    let lostMs = 0;
    const working = halo
      .withLock(
        "job",
        ({ signal }) => {
          signal.addEventListener("abort", () => {
            lostMs = Date.now();
          });
          return later(5_000, "done");
        },
        { ttlMs: 1_000 },
      )
      .catch((error) => error);
    await vi.advanceTimersByTimeAsync(10);
    const acquiredMs = Date.now() - 10;
    edge.failNext(...Array<"refused">(20).fill("refused"));
    await vi.advanceTimersByTimeAsync(5_000);
    expect(lostMs).toBeGreaterThan(acquiredMs);
    expect(lostMs).toBeLessThanOrEqual(acquiredMs + 1_000);
    expect(await working).toBeInstanceOf(HaloLockLostError);
  });
});

/** Delays of a request and its reply. `isLost`: the request is executed, but its reply does not arrive. */
interface Way {
  readonly thereMs: number;
  readonly backMs: number;
  readonly isLost: boolean;
}

/** A client whose first requests have these delays, one each. Later requests have none. */
function slowClient(edge: TestEdge, ways: Way[]) {
  return clientOf(edge, {
    retry: { attemptsMax: 1 },
    fetch: async (url, init) => {
      const { thereMs, backMs, isLost } = ways.shift() ?? { thereMs: 0, backMs: 0, isLost: false };
      await later(thereMs, undefined);
      const reply = await edge.fetch(url, init);
      await later(backMs, undefined);
      if (isLost) throw new TypeError("socket hang up");
      return reply;
    },
  });
}

describe("the holder of a lock", () => {
  const TTL_MS = 1_000;
  const STEP_MS = 25;
  /** After the last renewal, until its answer and the whole lease are over. */
  const WATCHED_MS = 4_500;
  const anyWay = fc.record({ thereMs: fc.nat(1_500), backMs: fc.nat(1_500), isLost: fc.boolean() });
  /** Only a reply that arrives within the lease lets the holder count on the lock. */
  const timelyWay = fc.record({ thereMs: fc.nat(400), backMs: fc.nat(400), isLost: fc.constant(false) });
  const way = fc.oneof(anyWay, timelyWay);

  test("never counts on the lock after the shard may have released it, however slow the replies are", async () => {
    let held = 0;
    await fc.assert(
      fc.asyncProperty(
        fc.array(way, { minLength: 1, maxLength: 6 }),
        fc.array(fc.nat(900), { maxLength: 4 }),
        async (ways, pauses) => {
          const edge = new TestEdge();
          let lease: LockLease | Error | undefined;
          slowClient(edge, ways)
            .lock("job")
            .acquire({ ttlMs: TTL_MS })
            .then(
              (found) => {
                lease = found;
              },
              (error) => {
                lease = error;
              },
            );
          while (lease === undefined) await vi.advanceTimersByTimeAsync(STEP_MS);
          if (lease instanceof Error) return;
          if (lease.leftMs > 0) held++;
          for (const pauseMs of [...pauses, WATCHED_MS]) {
            lease.renew().catch(() => undefined);
            for (let ms = 0; ms <= pauseMs; ms += STEP_MS) {
              if (lease.leftMs > 0) expect(await edge.holder("job")).toBe(lease.token);
              await vi.advanceTimersByTimeAsync(STEP_MS);
            }
          }
        },
      ),
      { numRuns: scaled(200, 30) },
    );
    expect(held).toBeGreaterThan(coverageBound(50));
  });

  test("counts the lease from its request, not from the reply", async () => {
    const edge = new TestEdge();
    const slow = { thereMs: 0, backMs: 600, isLost: false };
    const acquired = slowClient(edge, [slow, slow]).lock("job").acquire({ ttlMs: TTL_MS });
    await vi.advanceTimersByTimeAsync(600);
    const lease = await acquired;
    expect(lease.leftMs).toBeLessThanOrEqual(400);
    const renewed = lease.renew();
    await vi.advanceTimersByTimeAsync(600);
    await renewed;
    expect(lease.leftMs).toBeLessThanOrEqual(400);
    expect(lease.leftMs).toBeGreaterThan(300);
    expect(lease.expiresAt - Date.now()).toBe(lease.leftMs);
  });

  test("renews a lease that ended before the reply came, and learns if another client has the lock", async () => {
    const edge = new TestEdge();
    const late = { thereMs: 0, backMs: 1_200, isLost: false };
    const acquired = slowClient(edge, [late])
      .lock("job")
      .acquire({ ttlMs: TTL_MS })
      .catch((error) => error);
    await vi.advanceTimersByTimeAsync(1_100);
    await clientOf(edge).lock("job").acquire({ ttlMs: 60_000 });
    await vi.advanceTimersByTimeAsync(200);
    expect(await acquired).toBeInstanceOf(HaloLockLostError);
  });

  test("keeps the lock if the first renewal is never answered", async () => {
    const { halo, edge } = connect();
    const working = halo.withLock("job", ({ signal }) => later(3_000, signal).then(({ aborted }) => aborted), {
      ttlMs: TTL_MS,
    });
    await vi.advanceTimersByTimeAsync(200);
    edge.failNext("hang");
    await vi.advanceTimersByTimeAsync(3_000);
    expect(await working).toBe(false);
  });

  test("gives the lock up in time even if its wall clock was set back", async () => {
    const { halo, edge } = connect({ retry: { attemptsMax: 1 } });
    const startMs = performance.now();
    let lostMs = Number.POSITIVE_INFINITY;
    const work = async ({ signal }: { signal: AbortSignal }) => {
      signal.addEventListener("abort", () => {
        lostMs = performance.now();
      });
      await later(5_000, undefined);
    };
    const working = halo.withLock("job", work, { ttlMs: TTL_MS }).catch((error) => error);
    await vi.advanceTimersByTimeAsync(10);
    vi.setSystemTime(Date.now() - 3_600_000);
    edge.failNext(...Array<"refused">(60).fill("refused"));
    await vi.advanceTimersByTimeAsync(5_000);
    expect(lostMs - startMs).toBeLessThanOrEqual(TTL_MS);
    expect(await working).toBeInstanceOf(HaloLockLostError);
  });

  test("gives the lock up after its machine has slept and the monotonic clock stood still", async () => {
    const { halo, edge } = connect();
    const lease = await halo.lock("job").acquire({ ttlMs: TTL_MS });
    vi.setSystemTime(Date.now() + TTL_MS);
    expect(await edge.holder("job")).toBeUndefined();
    expect(lease.leftMs).toBeLessThanOrEqual(0);
  });

  test("learns that the lock was lost even if the work blocked all timers and succeeded", async () => {
    const { halo } = connect();
    const work = () => {
      vi.setSystemTime(Date.now() + 2 * TTL_MS);
      return "done";
    };
    await expect(halo.withLock("job", work, { ttlMs: TTL_MS })).rejects.toThrow(HaloLockLostError);
  });

  test("does not count on the lock after it has asked to release it", async () => {
    const edge = new TestEdge();
    const quick = { thereMs: 0, backMs: 0, isLost: false };
    const ways = [quick, { ...quick, backMs: 300 }, { ...quick, backMs: 100 }];
    const acquired = slowClient(edge, ways).lock("job").acquire();
    await vi.advanceTimersByTimeAsync(10);
    const lease = await acquired;
    const renewed = lease.renew().catch((error) => error);
    const released = lease.release();
    expect(lease.leftMs).toBe(0);
    await vi.advanceTimersByTimeAsync(400);
    expect(await released).toBe(true);
    expect(await renewed).toBeInstanceOf(HaloLockLostError);
    expect(lease.leftMs).toBe(0);
  });

  test("renews the lock until the work has ended, even if the caller has aborted", async () => {
    const { halo, edge } = connect();
    const controller = new AbortController();
    const work = () => later(5 * TTL_MS, undefined);
    const working = halo.withLock("job", work, { ttlMs: TTL_MS, signal: controller.signal });
    await vi.advanceTimersByTimeAsync(10);
    controller.abort();
    await vi.advanceTimersByTimeAsync(4 * TTL_MS);
    expect(await edge.holder("job")).toBeDefined();
    await vi.advanceTimersByTimeAsync(TTL_MS);
    await working;
    expect(await edge.holder("job")).toBeUndefined();
  });
});

test("the last fraction of a lease sets no timer of 0 ms, during which the clock of a Worker stands still", async () => {
  const edge = new TestEdge();
  const fetch: typeof edge.fetch = (url, init) =>
    init.method === "PUT" ? new Promise(() => {}) : edge.fetch(url, init);
  const timers = vi.spyOn(globalThis, "setTimeout");
  const working = clientOf(edge, { fetch }).withLock("job", () => later(500, undefined), { ttlMs: 250 });
  const failed = expect(working).rejects.toThrow(HaloLockLostError);
  await vi.advanceTimersByTimeAsync(1_000);
  await failed;
  const delays = timers.mock.calls.map(([, ms = 0]) => ms);
  timers.mockRestore();
  expect(delays.filter((ms) => ms > 0 && ms < 1)).toEqual([]);
});

test("a rate limit returns what is left and when to retry", async () => {
  const { halo } = connect();
  const limit = { limit: 2, windowMs: 60_000 } as const;
  expect(await halo.rateLimit("ip", limit)).toMatchObject({ allowed: true, remaining: 1, retryAfterMs: undefined });
  expect(await halo.rateLimit("ip", limit)).toMatchObject({ allowed: true, remaining: 0 });
  const refused = await halo.rateLimit("ip", limit);
  expect(refused).toMatchObject({ allowed: false });
  await vi.advanceTimersByTimeAsync(refused.retryAfterMs ?? 0);
  expect(await halo.rateLimit("ip", limit)).toMatchObject({ allowed: true });
});

test.each(["fixed_window", "sliding_window", "token_bucket"] as const)(
  "a cost above the limit of a %s has the window as its retry time",
  async (algorithm) => {
    const result = await connect().halo.rateLimit("ip", { limit: 2, windowMs: 60_500, cost: 3, algorithm });
    expect(result).toMatchObject({ allowed: false, retryAfterMs: 60_500 });
  },
);

test("a rate limit has an idempotency key only if the caller gives one, because the key costs a write", async () => {
  const { edge, halo } = connect();
  const limit = { limit: 2, windowMs: 60_000 } as const;
  await halo.rateLimit("ip", limit);
  await halo.rateLimit("ip", limit, { idempotencyKey: "once" });
  expect(edge.seen.map(({ headers }) => headers.get("Idempotency-Key"))).toEqual([null, "once"]);
});

test("race: work that returns after a pause of the process has lost its lock, although no timer has fired yet", async () => {
  const { halo } = connect();
  const pause = () => {
    const clock = vi.spyOn(performance, "now").mockReturnValue(performance.now() + 2_000);
    onTestFinished(() => clock.mockRestore());
    vi.setSystemTime(Date.now() + 2_000);
  };
  await expect(halo.lock("job").run(pause, { ttlMs: 1_000 })).rejects.toThrow(HaloLockLostError);
});

test("work that ignores its signal does not succeed after a renewal has found the lock lost", async () => {
  const { halo, edge } = connect();
  const work = () => {
    edge.direct.clock.advance(2_000);
    return later(900, "done");
  };
  const outcome = halo
    .lock("job")
    .run(work, { ttlMs: 1_000 })
    .catch((error) => error);
  await vi.advanceTimersByTimeAsync(1_000);
  expect(await outcome).toBeInstanceOf(HaloLockLostError);
});
