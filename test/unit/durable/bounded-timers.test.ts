// An object has at most 10,000 timers on the platform. Its waiting requests must leave enough of them for Raft.

import fc from "fast-check";
import { expect, test } from "vitest";
import { BoundedTimers, OWN_TIMERS_MAX } from "../../../common/time/bounded-timers.ts";
import { ObjectTimers } from "../../../common/time/object-timers.ts";
import { KeyWatch, WATCHERS_MAX } from "../../../durable/shard/mechanisms/key-watch.ts";
import { HeldClock } from "../../../tools/platform/held-clock.ts";
import { TIMERS_MAX } from "../../../tools/platform/profiles.ts";
import { scaled } from "../../support/effort.ts";
import { ManualClock, settle } from "../../support/manual-clock.ts";

const HOUR_MS = 3_600_000;

/** Takes all timers that are set directly on the platform. Returns the functions that cancel them. */
function useUpOwnTimers(timers: Pick<BoundedTimers, "after">): (() => void)[] {
  return Array.from({ length: OWN_TIMERS_MAX }, () => timers.after(HOUR_MS, () => {}));
}

test("the most waiting fills leave the platform's timers free, and delay no other timer", async () => {
  const clock = new ManualClock(0);
  const timers = new ObjectTimers(clock);
  const watch = new KeyWatch();
  const waits = Array.from({ length: WATCHERS_MAX }, (_, at) => watch.wait("k", watch.seen, 20_000 + at, timers));
  expect(watch.size).toBe(WATCHERS_MAX);
  const firedMs: number[] = [];
  timers.after(50, () => firedMs.push(clock.nowMs));
  expect(clock.pending).toBeLessThan(TIMERS_MAX / 5);
  await clock.pass(100);
  expect(firedMs).toEqual([50]);
  watch.wake("k");
  await Promise.all(waits);
  expect(clock.pending).toBe(0);
});

test("queued timers fire once, on time and in order, unless they are cancelled", () => {
  const timer = fc.record({ ms: fc.nat(20), isCancelled: fc.boolean() });
  return fc.assert(
    fc.asyncProperty(fc.array(timer), async (wanted) => {
      const clock = new ManualClock(0);
      const timers = new BoundedTimers(clock);
      useUpOwnTimers(timers);
      const fired: { at: number; ms: number }[] = [];
      const cancels = wanted.map(({ ms }, at) => timers.after(ms, () => fired.push({ at, ms: clock.nowMs })));
      for (const [at, cancel] of cancels.entries()) if (wanted[at]?.isCancelled) cancel();
      expect(clock.pending).toBeLessThanOrEqual(OWN_TIMERS_MAX + 1);
      await clock.pass(20);
      const kept = wanted.flatMap(({ ms, isCancelled }, at) => (isCancelled ? [] : { at, ms }));
      expect(fired).toEqual(kept.toSorted((one, other) => one.ms - other.ms));
      expect(clock.pending).toBe(OWN_TIMERS_MAX);
    }),
    { numRuns: scaled(200) },
  );
});

test("a timer that has fired or was cancelled frees its place once", async () => {
  const clock = new ManualClock(0);
  const timers = new BoundedTimers(clock);
  const cancels = useUpOwnTimers(timers);
  for (const cancel of cancels.slice(0, 10)) cancel();
  await clock.pass(HOUR_MS);
  for (const cancel of cancels) cancel();
  useUpOwnTimers(timers);
  useUpOwnTimers(timers);
  expect(clock.pending).toBe(OWN_TIMERS_MAX + 1);
});

test("overdue timers in the queue do not hold back the clock that a call reads", async () => {
  let realMs = 0;
  const timers = new ObjectTimers(new HeldClock({ now: () => realMs, after: () => () => {}, event: () => 0 }));
  useUpOwnTimers(timers);
  const fired: number[] = [];
  for (const ms of [30, 10, 20, 5_000]) timers.after(ms, () => fired.push(ms));
  realMs = 800;
  expect(timers.now()).toBe(800);
  await settle();
  expect(fired).toEqual([10, 20, 30]);
});
