import { expect, test, vi } from "vitest";

test("real objects ignore timers that were faked before Halo was loaded", async () => {
  vi.useFakeTimers({ now: 0 }).resetModules();
  const [{ Halo }, { embedded }] = await Promise.all([import("halo-cache"), import("halo-cache/worker")]);
  const halo = new Halo({ binding: embedded });
  await halo.set("code", 7, { ttlMs: 3_600_000 });
  vi.advanceTimersByTime(3_600_000);
  expect(await halo.get("code")).toBe(7);
  vi.useRealTimers();
  expect(await halo.increment("code")).toBe(8);
});
