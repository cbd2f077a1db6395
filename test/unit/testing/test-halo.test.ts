// What the test Halo adds to a client: a clock that tests move, faults that they ask for, and a binding.

import { setImmediate } from "node:timers/promises";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import {
  Halo,
  HaloNetworkError,
  HaloUnavailableError,
  HaloUnknownOutcomeError,
  op,
  text,
} from "../../../client/index.ts";
import { createTestHalo } from "../../../testing/index.ts";

const halo = createTestHalo();

beforeEach(() => halo.clear());
afterEach(() => void vi.useRealTimers());

async function stored(key: string): Promise<string | undefined> {
  return await halo.get(key, text);
}

describe("the clock", () => {
  test("skips time for values, and follows the machine's clock", async () => {
    vi.useFakeTimers();
    await halo.set("k", "v", text, { ttlMs: 60_000 });
    halo.clock.advance(30_000);
    vi.advanceTimersByTime(29_999);
    expect(await stored("k")).toBe("v");
    halo.clock.advance(1);
    expect(await stored("k")).toBeUndefined();
  });

  test("never goes back, whatever date the test sets", async () => {
    vi.useFakeTimers();
    const nowMs = halo.clock.now();
    await halo.set("k", "v", text, { ttlMs: 60_000 });
    vi.setSystemTime(0);
    expect(halo.clock.now()).toBe(nowMs);
    vi.advanceTimersByTime(60_000);
    expect(await stored("k")).toBeUndefined();
  });

  test("ends the wait of callers, however much it skips", async () => {
    const [started, loading] = [Promise.withResolvers<void>(), Promise.withResolvers<string>()];
    const load = () => {
      started.resolve();
      return loading.promise;
    };
    const first = halo.getOrSetEntry("k", load, text);
    await started.promise;
    const second = halo.getOrSetEntry("k", () => "second", text);
    await setImmediate();
    halo.clock.advance(3_600_000);
    expect(await second).toMatchObject({ value: "second", source: "loaded" });
    loading.resolve("first");
    expect(await first).toMatchObject({ value: "first", source: "unstored" });
  });

  test.each([-1, Number.NaN, Number.POSITIVE_INFINITY])("refuses to skip %d milliseconds", (ms) => {
    expect(() => halo.clock.advance(ms)).toThrow(RangeError);
  });
});

test("needs no timer for calls that have nothing to wait for, and leaves none behind", async () => {
  vi.useFakeTimers();
  await halo.batch([op.incrementEntry("a"), op.incrementEntry("b")]);
  // After writes that came together, a replica would wait for others like them.
  await halo.set("c", "3", text);
  await Promise.all([halo.incrementEntry("a"), halo.purge({ keys: ["b"] })]);
  expect([await stored("a"), await stored("b"), await stored("c")]).toEqual(["2", undefined, "3"]);
  expect(vi.getTimerCount()).toBe(0);
});

describe("faults", () => {
  test("refuse requests, which change nothing", async () => {
    halo.faults.unavailable();
    await expect(halo.set("k", "v", text)).rejects.toThrow(HaloUnavailableError);
    await expect(halo.get("k", text)).rejects.toThrow(HaloUnavailableError);
    halo.faults.clear();
    expect(await stored("k")).toBeUndefined();
  });

  test("lose replies to requests that are carried out", async () => {
    halo.faults.loseReply({ times: 2 });
    await expect(halo.set("k", "v", text)).rejects.toThrow(HaloUnknownOutcomeError);
    await expect(halo.get("k", text)).rejects.toThrow(HaloNetworkError);
    expect(await stored("k")).toBe("v");
  });

  test("affect no request with `times: 0`", async () => {
    halo.faults.unavailable({ times: 0 });
    await halo.set("k", "v", text);
    expect(await stored("k")).toBe("v");
  });

  test("hold requests back until the clock has moved", async () => {
    vi.useFakeTimers();
    halo.faults.delay(2_000, { times: 1 });
    const storing = halo.set("k", "v", text);
    expect(await stored("k")).toBeUndefined();
    await vi.advanceTimersByTimeAsync(1_000);
    expect(await stored("k")).toBeUndefined();
    halo.clock.advance(1_000);
    await storing;
    expect(await stored("k")).toBe("v");
  });

  test.each([
    ["a key", { key: "a/1 é" }, ["a/1 é"]],
    ["a pattern", { key: /^a/ }, ["a/1 é", "a2"]],
    ["reads", { on: "read" }, []],
    ["writes of a key", { on: "write", key: "b" }, ["b"]],
  ] as const)("are for %s, alone and in batches", async (_, options, refused) => {
    const keys = ["a/1 é", "a2", "b"];
    halo.faults.unavailable(options);
    const one = await Promise.allSettled(keys.map((key) => halo.incrementEntry(key)));
    const batches = await Promise.allSettled(
      keys.map((key) => halo.batch([op.incrementEntry(key), op.getEntry("c", text)])),
    );
    const expected = keys.map((key) => ((refused as readonly string[]).includes(key) ? "rejected" : "fulfilled"));
    expect(one.map(({ status }) => status)).toEqual(expected);
    expect(batches.map(({ status }) => status)).toEqual(expected);
  });

  test("tell reads from writes", async () => {
    halo.faults.unavailable({ on: "read" });
    await halo.set("k", "v", text);
    for (const read of [
      () => halo.getEntry("k", text),
      () => halo.batch([op.getEntry("k", text)]),
      () => halo.count(),
    ]) {
      await expect(read()).rejects.toThrow(HaloUnavailableError);
    }
  });

  test("meet the keys of transactions and purges", async () => {
    halo.faults.unavailable({ key: "{o}n" });
    const calls = [
      () => halo.transaction({ onSuccess: [op.incrementEntry("{o}n")] }),
      () => halo.transaction({ compare: [{ key: "{o}n" }], onSuccess: [op.incrementEntry("{o}m")] }),
      () => halo.purge({ keys: ["{o}n"] }),
    ];
    for (const call of calls) await expect(call()).rejects.toThrow(HaloUnavailableError);
    await halo.purge({ all: true });
  });
});

test("another client uses the binding, and repeats requests as in production", async () => {
  const bound = new Halo({ binding: halo.binding });
  halo.faults.loseReply({ times: 1 });
  expect(await bound.increment("n")).toBe(1);
  expect(await stored("n")).toBe("1");
});

test("clear removes values, locks and faults", async () => {
  await halo.set("k", "v", text);
  await halo.lock("job").acquire();
  halo.faults.unavailable();
  halo.clear();
  expect(await stored("k")).toBeUndefined();
  await halo.lock("job").acquire();
});

test("clear forgets skipped time", async () => {
  halo.clock.advance(3_600_000);
  halo.clear();
  await halo.set("offer", "10 %", text, { expiresAt: new Date(Date.now() + 1_800_000) });
  expect(await stored("offer")).toBe("10 %");
  halo.clock.advance(1_801_000);
  expect(await stored("offer")).toBeUndefined();
});

test("race: a write that is delayed across clear does not reach the next test", async () => {
  halo.faults.delay(20);
  const late = halo.set("k", "v", text);
  await setImmediate();
  halo.clear();
  await late;
  expect(await stored("k")).toBeUndefined();
});

test("values that are changed after a call stay as they were stored", async () => {
  const value = new Uint8Array(1_500_000);
  await halo.setStream("k", new Blob([value]));
  const read = async () => {
    const chunks: Uint8Array[] = [];
    const stream = await halo.getStream("k");
    if (stream !== undefined)
      for await (const chunk of stream as unknown as AsyncIterable<Uint8Array>) chunks.push(chunk);
    return chunks;
  };
  for (const chunk of await read()) chunk.fill(1);
  expect((await read()).every((chunk) => chunk.every((byte) => byte === 0))).toBe(true);
});

test("advancing the clock ends the pause after a failed refresh of a weaker getOrSet", async () => {
  const halo = createTestHalo({ consistency: "eventual" });
  await halo.set("k", "old", { ttlMs: 1_000, staleWhileRevalidateMs: 60_000 });
  halo.clock.advance(5_000);
  expect(await halo.getOrSet("k", () => Promise.reject(new Error("down")), { onRefreshError() {} })).toBe("old");
  halo.clock.advance(5_000);
  expect(await halo.getOrSet("k", () => "new")).toBe("new");
});

test.for([
  { name: "only reads", onSuccess: [op.get("session")] },
  { name: "also writes", onSuccess: [op.get("session"), op.increment("views")] },
])("a transaction that $name extends a sliding lifetime", async ({ onSuccess }) => {
  const halo = createTestHalo();
  await halo.set("session", "Ada", { slidingMs: 60_000 });
  for (let visit = 0; visit < 3; visit++) {
    halo.clock.advance(40_000);
    expect((await halo.transaction({ onSuccess })).results[0]).toBe("Ada");
  }
});
