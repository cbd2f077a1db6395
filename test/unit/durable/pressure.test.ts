// When a replica says that its shard is crowded.

import { expect, test } from "vitest";
import { KEY_WORK, Pressure } from "../../../durable/wire/pressure.ts";
import { OBJECT_CALLS_PER_SECOND } from "../../../routing/autopilot/thresholds.ts";

const UNLIMITED = Number.POSITIVE_INFINITY;
const TURN_MS = 50;

interface Load {
  /** The work, as a share of the replica's capacity. */
  readonly share: number;
  readonly keys?: number;
  /** They take turns. Default: each call has its own. */
  readonly isolates?: number;
  readonly isRelayed?: boolean;
  readonly limit?: number;
}

/** Sends the load for four seconds, and returns whether the replica is crowded after each turn of a relay. */
function marksOf({ share, keys = 1, isolates = UNLIMITED, isRelayed = false, limit = UNLIMITED }: Load): boolean[] {
  const pressure = new Pressure(limit);
  const perSecond = (share * Math.min(limit, OBJECT_CALLS_PER_SECOND)) / (1 + KEY_WORK * (keys - 1));
  const reads = Math.round((perSecond * TURN_MS) / 1_000);
  return Array.from({ length: 4_000 / TURN_MS }, (_, turn) => {
    if (isRelayed) return pressure.note(1, reads * keys, turn * TURN_MS, { isolate: "relay", relayedReads: reads });
    const note = (at: number) =>
      pressure.note(1, keys, turn * TURN_MS, { isolate: `${(turn * reads + at) % isolates}` });
    return Array.from({ length: reads }, (_, at) => note(at)).at(-1) === true;
  });
}

function crowdedAtZero(): Pressure {
  const pressure = new Pressure(UNLIMITED);
  for (let at = 0; at < 10 * OBJECT_CALLS_PER_SECOND; at++) pressure.note(1, 1, 0, { isolate: `${at}` });
  return pressure;
}

test.each([
  { share: 0.5, keys: 1, limit: UNLIMITED, expected: false },
  { share: 0.9, keys: 1, limit: UNLIMITED, expected: true },
  { share: 0.5, keys: 100, limit: UNLIMITED, expected: false },
  { share: 0.9, keys: 100, limit: UNLIMITED, expected: true },
  { share: 0.5, keys: 1, limit: 200, expected: false },
  { share: 0.9, keys: 1, limit: 200, expected: true },
])(
  "$share of the capacity, with $keys keys a read and the limit $limit, is crowded on both routes: $expected",
  (load) => {
    expect([marksOf(load).at(-1), marksOf({ ...load, isRelayed: true }).at(-1)]).toEqual([
      load.expected,
      load.expected,
    ]);
  },
);

test.each([1, 100])("the mark of reads with %d keys comes within one turn on both routes", (keys) => {
  const [direct, relayed] = [false, true].map((isRelayed) => marksOf({ share: 2, keys, isRelayed }).indexOf(true));
  expect(direct).toBeGreaterThan(0);
  expect(Math.abs(Number(direct) - Number(relayed))).toBeLessThanOrEqual(1);
});

test.each([
  [UNLIMITED, 30],
  [500, 15],
  [20, 2],
])("with a limit of %d, fewer than %d isolates are no crowd, however often they read", (limit, crowd) => {
  const marks = [crowd - 1, crowd].map((isolates) => marksOf({ share: 3, isolates, limit }).includes(true));
  expect(marks).toEqual([false, true]);
});

test("calls that name no isolate make no crowd, but add to the load of one", () => {
  const pressure = new Pressure(UNLIMITED);
  expect(Array.from({ length: 1_000 }, () => pressure.note(1, 1, 0))).not.toContain(true);
  expect(Array.from({ length: 100 }, (_, at) => pressure.note(1, 1, 0, { isolate: `${at}` }))).toContain(true);
});

test("reads that share a call count only as keys", () => {
  const marksAfter = (calls: number) => {
    const pressure = new Pressure(UNLIMITED);
    return Array.from({ length: 1_000 }, (_, at) => pressure.note(calls, 1, 0, { isolate: `${at}` })).at(-1);
  };
  expect([marksAfter(0), marksAfter(1)]).toEqual([false, true]);
});

test.each([
  [100, true],
  [1_000, false],
  [-3_600_000, false],
])("a flood at 0 ms leaves the shard crowded at %d ms: %s", (nowMs, expected) => {
  expect(crowdedAtZero().note(1, 1, nowMs, { isolate: "one" })).toBe(expected);
});

test("the isolates of a crowd that has left do not count for a later flood", () => {
  const pressure = crowdedAtZero();
  expect(Array.from({ length: 1_000 }, () => pressure.note(1, 1, 1_000, { isolate: "one" }))).not.toContain(true);
});
