import { exports } from "cloudflare:workers";
import { Halo } from "halo-cache";
import { createTestHalo } from "halo-cache/testing";
import { embedded } from "halo-cache/worker";
import { afterEach, expect, test, vi } from "vitest";

const DAY_MS = 86_400_000;
const halo = new Halo({ binding: embedded });
const visit = async () => await (await exports.default.fetch("https://example.com/")).json();

afterEach(() => vi.restoreAllMocks().useRealTimers());

test.for([
  ["advancing", () => vi.advanceTimersByTime(DAY_MS)],
  ["advancing asynchronously", () => vi.advanceTimersByTimeAsync(DAY_MS)],
  ["running all timers", () => vi.runAllTimers()],
  ["a later date", () => vi.setSystemTime(Date.now() + DAY_MS)],
  ["an earlier date", () => vi.setSystemTime(0)],
  ["a mock of Date.now", () => vi.useRealTimers().spyOn(Date, "now").mockReturnValue(Date.UTC(2100))],
])("real objects ignore %s", async ([, change]) => {
  vi.useFakeTimers();
  await halo.set("code", 7, { ttlMs: DAY_MS / 2 });
  expect(await visit()).toBe(1);
  await change();
  expect(await visit()).toBe(2);
  const reads = ["strong", "strong", "strong", { boundedMs: 1_000 }, "eventual"];
  expect(await Promise.all(reads.map((consistency) => halo.get("code", { consistency })))).toEqual([7, 7, 7, 7, 7]);
  vi.restoreAllMocks().useRealTimers();
  expect(await visit()).toBe(3);
});

test("a value expires in real time while the fake clock stands still, also in the near cache", async () => {
  vi.useFakeTimers();
  await halo.set("code", 7, { ttlMs: 1_000 });
  while ((await halo.get("code", { consistency: { boundedMs: DAY_MS } })) !== undefined) await scheduler.wait(50);
  expect(await halo.get("code")).toBeUndefined();
});

test("the test double follows fake timers", async () => {
  vi.useFakeTimers();
  const double = createTestHalo();
  await double.set("code", 7, { ttlMs: DAY_MS });
  vi.advanceTimersByTime(DAY_MS);
  expect(await double.get("code")).toBeUndefined();
});
