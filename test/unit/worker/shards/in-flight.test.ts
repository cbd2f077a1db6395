import fc from "fast-check";
import { expect, test } from "vitest";
import { InFlight } from "../../../../worker/shards/limit/in-flight.ts";

const WINDOW_MS = 1_000;

test("a call that never ends counts until the end of the next window", () => {
  const calls = new InFlight(WINDOW_MS);
  const end = calls.begin(WINDOW_MS - 1);
  expect([WINDOW_MS, 2 * WINDOW_MS - 1, 2 * WINDOW_MS].map((nowMs) => calls.count(nowMs))).toEqual([1, 1, 0]);
  // Its late end takes nothing from newer calls.
  calls.begin(WINDOW_MS);
  calls.begin(2 * WINDOW_MS);
  end();
  expect(calls.count(2 * WINDOW_MS)).toBe(2);
});

test("the count is exact while no call takes longer than a window", () => {
  const call = fc.record({ startMs: fc.nat(5 * WINDOW_MS), tookMs: fc.nat(WINDOW_MS) });
  fc.assert(
    fc.property(fc.array(call), fc.nat(6 * WINDOW_MS), (all, nowMs) => {
      const calls = new InFlight(WINDOW_MS);
      const begun = all.filter(({ startMs }) => startMs <= nowMs).sort((one, other) => one.startMs - other.startMs);
      const ends = begun.map(({ startMs }) => calls.begin(startMs));
      const ended = ends.filter((_, at) => (begun[at]?.startMs ?? 0) + (begun[at]?.tookMs ?? 0) <= nowMs);
      for (const end of ended) end();
      expect(calls.count(nowMs)).toBe(begun.length - ended.length);
    }),
  );
});
