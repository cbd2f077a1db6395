import fc from "fast-check";
import { describe, expect, test } from "vitest";
import {
  DECISION_REPEAT_MS,
  DECISIONS_MAX,
  type LoggedDecision,
  withDecision,
} from "../../../durable/wire/decision-log.ts";
import { decideReplicas, decideShards, type Situation } from "../../../routing/autopilot/decision.ts";
import { type Demand, type Load, needOf } from "../../../routing/autopilot/demand.ts";
import {
  type Bounds,
  firstMemory,
  peakOf,
  withBounds,
  withNeed,
  withReport,
} from "../../../routing/autopilot/memory.ts";
import { THRESHOLDS } from "../../../routing/autopilot/thresholds.ts";

const HOUR_MS = 3_600_000;
const DEFAULT: Bounds = { min: 1, max: 64, replicas: 3 };

const load = (shards: number, calls: number, more: Partial<Load> = {}): Demand => ({
  ...{ kind: "load", shard: 0, slots: 1_024 / shards, busiestSlot: 17 },
  ...{ calls, divisible: calls, busiest: 0, hot: 0, refused: 0, latest: more.divisible ?? calls, ...more },
});
const size = (shards: number, share: number): Demand => ({ kind: "size", shard: 0, slots: 1_024 / shards, share });

function decided(shards: number, more: Partial<Situation>, bounds = DEFAULT) {
  return decideShards({ now: 0, shards, memory: firstMemory(bounds, shards, 0, THRESHOLDS), ...more }, THRESHOLDS);
}

/** Shards with `kept` budgets of unevictable data, of which the first has `fullest`. */
function storing(shards: number, kept: number, fullest = kept / shards) {
  return Array.from({ length: shards }, (_, at) => {
    const keptBytes = at === 0 ? fullest : (kept - fullest) / (shards - 1);
    return { usedBytes: keptBytes, keptBytes, budgetBytes: 1, namespaces: [] };
  });
}

describe("growth", () => {
  test.each([
    ["400 calls a second", 1, load(1, 400), undefined],
    ["401 calls a second", 1, load(1, 401), 2],
    ["a need between two powers of two", 1, load(1, 520), 4],
    ["a need just above a power of two", 16, load(16, 500), 40],
    ["a rise within the first window", 1, load(1, 410, { latest: 790 }), 4],
    ["a burst in the last window", 1, load(1, 100, { latest: 1_000 }), undefined],
    ["a saturated shard", 2, load(2, 1_000), 16],
    ["refusals at a substantial rate", 2, load(2, 150, { refused: 2 }), 8],
    ["refusals at a low rate", 2, load(2, 149, { refused: 50 }), undefined],
    ["five hot keys", 1, load(1, 1_000, { divisible: 0, busiest: 200, hot: 800, refused: 500 }), 4],
    ["hot keys that still share one of 16 shards", 16, load(16, 1_000, { divisible: 0, busiest: 500, hot: 500 }), 16],
    ["rare refusals", 2, load(2, 300, { refused: 2 }), undefined],
    ["refusals that show the demand", 1, load(1, 700, { refused: 1_400 }), 12],
    ["a replica that serves next to nothing", 1, load(1, 1, { refused: 5_000 }), undefined],
    ["scans, which every shard would get", 1, load(1, 900, { divisible: 0 }), undefined],
    ["load beside a hot key", 1, load(1, 990, { divisible: 410, busiest: 580 }), 2],
    ["70% of the budget", 2, size(2, 0.7), undefined],
    ["71% of the budget", 2, size(2, 0.71), 4],
    ["a need above the maximum", 32, load(32, 1_000), 64],
  ])("%s", (_, shards, demand, count) => {
    expect(decided(shards, { demand })?.count).toBe(count);
  });

  test("a hot key is logged and causes no split, even with refusals", () => {
    const demand = load(1, 1_000, { divisible: 50, busiest: 950, refused: 3_000 });
    expect(decided(1, { demand })).toEqual({ count: 1, reason: expect.stringContaining("a hot key in slot 17") });
  });

  test("a full shard is split only for the data outside its largest slot", () => {
    const beside = (otherShare: number) => ({ ...size(2, 0.9), largestSlot: { slot: 17, otherShare } });
    expect([0.05, 0.2].map((share) => decided(2, { demand: beside(share) })?.count)).toEqual([2, 5]);
  });

  test("one step takes a saturated shard to ten times its capacity, although no refusal has reached it yet", () => {
    expect(decided(1, { demand: load(1, 1_000) })?.count).toBeGreaterThan(10);
  });

  test("race: one of 16 shards is saturated by the backlog of the last step, and asks only for what it has measured", () => {
    const counts = [0, 20].map(
      (refused) => decided(16, { demand: load(16, 1_000, { refused }) }, { ...DEFAULT, max: 256 })?.count,
    );
    expect(counts).toEqual([80, 82]);
  });

  test("the plan's storage limits growth while there are surplus replicas", () => {
    expect(decided(1, { demand: load(1, 1_000), shardsOnPlan: 2 })?.count).toBe(2);
    expect(decided(2, { shardsOnPlan: 2 }, { min: 5, max: 5, replicas: 1 })).toBeUndefined();
  });

  test("only a large step is urgent", () => {
    expect([410, 1_000].map((calls) => decided(8, { demand: load(8, calls) })?.isUrgent)).toEqual([false, true]);
  });

  test("no measurement shrinks the cluster, or takes it above the maximum", () => {
    const rate = fc.nat(5_000);
    fc.assert(
      fc.property(
        fc.constantFrom(1, 2, 8, 64),
        fc.integer({ min: 1, max: 64 }),
        rate,
        rate,
        (shards, max, calls, refused) => {
          const { count = shards } =
            decided(shards, { demand: load(shards, calls, { refused }) }, { ...DEFAULT, max }) ?? {};
          expect(count).toBeGreaterThanOrEqual(shards);
          expect(count).toBeLessThanOrEqual(Math.max(shards, max));
        },
      ),
    );
  });
});

describe("shrinking", () => {
  /** Returns each change as [hour, shards]. `needAt`: what the replicas report in each hour. */
  function changesWithin(
    days: number,
    needAt: (hour: number) => number,
    more: Partial<Situation> = {},
    bounds = DEFAULT,
  ) {
    let [shards, memory] = [16, firstMemory(bounds, 16, 0, THRESHOLDS)];
    const changes: number[][] = [];
    for (let hour = 0; hour < 24 * days; hour++) {
      const now = hour * HOUR_MS;
      memory = withNeed(memory, needAt(hour), now, THRESHOLDS);
      const { count } = decideShards({ now, shards, memory, ...more }, THRESHOLDS) ?? {};
      if (count === undefined) continue;
      shards = count;
      changes.push([hour, count]);
    }
    return changes;
  }

  test("an idle cluster shrinks after 78 hours, in one step", () => {
    expect(changesWithin(9, () => 1).join(" ")).toBe("78,1");
  });

  test("a burst is undone after two hours, but does not displace the need that has lasted", () => {
    const steady = withNeed(firstMemory(DEFAULT, 1, 0, THRESHOLDS), 3, 0, THRESHOLDS);
    const memory = withReport(steady, 48, 1, 0, THRESHOLDS);
    expect([1, 2].map((hours) => decided(48, { now: hours * HOUR_MS, memory })?.count)).toEqual([undefined, 3]);
  });

  test("race: hot keys that growth has separated stay apart", () => {
    const { shards } = needOf(load(16, 500, { divisible: 0, busiest: 500 }), THRESHOLDS);
    expect(changesWithin(9, () => shards)).toEqual([]);
  });

  test("one busy hour on each working day keeps the shards over the weekend", () => {
    expect(changesWithin(28, (hour) => (hour % 24 === 0 && (hour / 24) % 7 < 5 ? 9 : 1))).toEqual([]);
  });

  test("it stops at the daily peak, at the minimum, and at what the unevictable data needs", () => {
    expect(changesWithin(9, (hour) => (hour % 24 === 0 ? 3 : 1)).at(-1)).toEqual([78, 3]);
    expect(changesWithin(9, () => 1, {}, { ...DEFAULT, min: 3 }).at(-1)).toEqual([78, 3]);
    expect(changesWithin(9, () => 1, { stored: storing(16, 2) }).at(-1)).toEqual([78, 6]);
  });

  test("batches over several slots keep the shards that they load", () => {
    const { shards } = needOf(load(16, 300, { divisible: 0 }), THRESHOLDS);
    expect(changesWithin(9, () => shards)).toEqual([]);
  });

  test("it merges no data into a shard that a large hash tag would make split again", () => {
    expect(changesWithin(9, () => 1, { stored: storing(16, 2.6, 0.68) })).toEqual([]);
    expect(changesWithin(9, () => 1, { stored: storing(16, 2.6, 0.17) })).toEqual([[78, 7]]);
  });

  test("the memory has the maximum of the last 78 hours, in a bounded list", () => {
    fc.assert(
      fc.property(
        fc.array(fc.integer({ min: 1, max: 999 }), { minLength: 1, maxLength: 200, size: "max" }),
        (needs) => {
          let memory = firstMemory(DEFAULT, 1, 0, THRESHOLDS);
          for (const [hour, need] of needs.entries()) memory = withNeed(memory, need, hour * HOUR_MS, THRESHOLDS);
          expect(peakOf(memory, (needs.length - 1) * HOUR_MS)).toBe(Math.max(...needs.slice(-78)));
          expect(memory.peaks.length).toBeLessThanOrEqual(79);
        },
      ),
    );
  });
});

describe("edited settings", () => {
  const [small, large] = [
    { min: 2, max: 2, replicas: 3 },
    { min: 4, max: 4, replicas: 5 },
  ];

  test("a lowered maximum leaves enough shards for the data that cannot be evicted", () => {
    const at = (kept: number) => decided(8, { now: HOUR_MS, stored: storing(8, kept) }, small)?.count;
    expect([at(0), at(2), at(7)]).toEqual([2, 3, 8]);
  });

  test("old and new variables side by side never take anything away", () => {
    const side = fc.constantFrom(small, large);
    fc.assert(
      fc.property(fc.array(fc.tuple(side, side), { maxLength: 30 }), (runs) => {
        let memory = firstMemory(large, 4, 0, THRESHOLDS);
        for (const [run, [own, callers]] of runs.entries()) {
          // The Directory or the cron trigger has the large settings in every second run.
          const now = run * 600_000;
          memory = withBounds(memory, own, run % 2 === 0 ? large : callers, now, THRESHOLDS);
          expect(decideShards({ now, shards: 4, memory }, THRESHOLDS)).toBeUndefined();
          expect(decideReplicas({ now, shards: 4, memory }, [5], THRESHOLDS)).toBeUndefined();
        }
      }),
    );
  });
});

test("the log of decisions is bounded, and a lasting condition has one entry", () => {
  let log: readonly LoggedDecision[] = [];
  for (let at = 0; at < 2 * DECISIONS_MAX; at++) log = withDecision(log, { decidedAt: 0, action: `${at}`, reason: "" });
  expect(log).toHaveLength(DECISIONS_MAX);
  const repeated = (decidedAt: number) => withDecision(log, { decidedAt, action: "40", reason: "" });
  expect(repeated(DECISION_REPEAT_MS - 1)).toBe(log);
  const entries = repeated(DECISION_REPEAT_MS).filter(({ action }) => action === "40");
  expect(entries).toEqual([{ decidedAt: DECISION_REPEAT_MS, action: "40", reason: "" }]);
});
