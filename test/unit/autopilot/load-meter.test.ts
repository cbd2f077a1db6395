import { expect, test } from "vitest";
import { LastingNeed } from "../../../durable/shard/admission/lasting-need.ts";
import { LoadMeter } from "../../../durable/shard/admission/load-meter.ts";
import { DemandReporter } from "../../../durable/shard/maintenance/demand-reporter.ts";
import { type Demand, needOf } from "../../../routing/autopilot/demand.ts";
import { THRESHOLDS } from "../../../routing/autopilot/thresholds.ts";
import { REFUSALS_KEPT_MS, RefusalCount } from "../../../worker/shards/group/refusal-count.ts";

/** The loads that are measured while each second has its number of calls. */
function loadsOf(perSecond: readonly number[], slotOf: (call: number) => number | undefined = (call) => call) {
  const meter = new LoadMeter(1_000, 1_024);
  return [...perSecond, 1].flatMap((calls, second) =>
    Array.from({ length: calls }, (_, call) => meter.note(slotOf(call), 0, 1_000 * second) ?? []).flat(),
  );
}

test("a burst within one window is no load", () => {
  expect(loadsOf([10, 900, 10, 500, 600]).map(({ calls }) => calls)).toEqual([10, 10, 10, 500]);
});

test("calls for the busiest slot, and for several slots, are not divisible", () => {
  const [load] = loadsOf([100, 100], (call) => (call < 60 ? 7 : call < 70 ? undefined : call));
  expect(load).toEqual({ calls: 100, divisible: 30, busiest: 60, busiestSlot: 7, hot: 0, refused: 0, latest: 30 });
});

test("the calls for further hot slots are not divisible either", () => {
  const [load] = loadsOf([100, 100], (call) => (call < 90 ? call % 3 : call));
  expect(load).toMatchObject({ divisible: 10, busiest: 30, hot: 60 });
});

/** The greatest lasting need after phases such as "6x900/4": six seconds of 900 calls a second to four shards. */
function lastingAfter(phases: string): number {
  const lasting = new LastingNeed(THRESHOLDS);
  let [now, greatest] = [0, 1];
  for (const phase of phases.split(" ")) {
    const [seconds = 0, rate = 0, shards = 1] = phase.split(/\D/).map(Number);
    const [calls, slots] = [rate / shards, 1_024 / shards];
    const load = { calls, divisible: calls, latest: calls, busiest: 0, busiestSlot: 0, hot: 0, refused: 0 };
    for (const endsAt = now + 1_000 * seconds; now < endsAt; now += 2_000) {
      for (let call = 0; call < 2 * calls; call++) lasting.noteCall(slots, now);
      greatest = Math.max(greatest, lasting.noteNeed({ kind: "load", shard: 0, slots, ...load }, rate / 200, now));
    }
  }
  return greatest;
}

test.each([
  ["a burst", "28x1000 60x10", 1],
  ["half a minute", "30x1000", 5],
  ["a burst on top of a steady load", "60x400 6x2000 60x400", 2],
  ["the top of a peak", "14x600 4x1000 14x600", 5],
  ["race: a load that a resize divides", "6x1600 24x1600/16", 8],
  ["bursts that are far apart", "20x1000 120x1 20x1000", 1],
])("the lasting need of %s", (_, phases, shards) => {
  expect(lastingAfter(phases)).toBe(shards);
});

/** The needs that a shard reports while its cluster gets `rate` calls a second, and has `shardsAt(now)` shards. */
async function reportedNeeds(rate: number, shardsAt: (now: number) => number): Promise<ReadonlySet<number>> {
  const needs = new Set<number>();
  let now = 0;
  const slotsOf = () => 1_024 / shardsAt(now);
  const report = async (demand: Demand) => {
    needs.add(needOf(demand, THRESHOLDS).shards);
    return { epoch: 0, isRecorded: false, retryAfterMs: 0 };
  };
  const deps = {
    options: { shard: 0 },
    ports: { timers: { now: () => now }, ownership: { lists: () => true, slotsOf } },
  };
  const autopilot = { range: { min: 1, max: 64 }, thresholds: THRESHOLDS, report };
  const reporter = new DemandReporter(deps as never, autopilot);
  for (let call = 0; now < 6 * THRESHOLDS.windowMs; now += (1_000 * shardsAt(now)) / rate) {
    reporter.noteCall({}, call++ % slotsOf());
    // Lets the Directory's reply arrive.
    await Promise.resolve();
  }
  return needs;
}

test.each([
  [1, 2],
  [1, 4],
  [4, 1],
])("race: a steady load needs the same size whenever a resize from %i to %i shards ends", async (from, to) => {
  for (const windows of [0.5, 1.5, 1.9, 2.5]) {
    const shardsAt = (now: number) => (now < windows * THRESHOLDS.windowMs ? from : to);
    expect(await reportedNeeds(3 * THRESHOLDS.targetCallsPerSecond, shardsAt), `after ${windows} windows`).toEqual(
      new Set([3]),
    );
  }
});

test("an edge reports each refusal once, and no old ones", () => {
  const refusals = new RefusalCount();
  refusals.add(0);
  refusals.add(1);
  expect([refusals.take(2), refusals.take(2)]).toEqual([2, undefined]);
  refusals.add(3);
  expect(refusals.take(3 + REFUSALS_KEPT_MS)).toBeUndefined();
});
