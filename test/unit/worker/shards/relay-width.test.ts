// How many relays a region needs, and the pace that follows from their number.

import { expect, test } from "vitest";
import { KEY_WORK } from "../../../../durable/wire/pressure.ts";
import {
  keysPerTurnOf,
  RELAY_CALLS_PER_SECOND,
  TURN_MS_MIN,
  turnMsOf,
  Width,
} from "../../../../worker/shards/relay/width.ts";
import { RELAYS, RELAYS_MAX } from "../../../../worker/shards/relay-protocol.ts";

const START_MS = 1_700_000_000_000;
const HOUR_MS = 3_600_000;

interface Load {
  /** The calls of the region, as a number of fully loaded relays. */
  readonly relays: number;
  readonly width?: number;
  readonly keys?: number;
  /** Default: each call has its own. */
  readonly isolate?: string;
  readonly startMs?: number;
  readonly seconds?: number;
  arrivalOf?(sentMs: number): number;
}

/** Sends one relay its share of the load, and returns the width that it then finds necessary. */
function neededAfter(load: Load, estimate = new Width()): number {
  const { relays, width = RELAYS, keys = 1, startMs = START_MS, seconds = 20, arrivalOf = (ms) => ms } = load;
  const stepMs = (1_000 * width) / (relays * RELAY_CALLS_PER_SECOND);
  for (let ms = startMs; ms < startMs + 1_000 * seconds; ms += stepMs)
    estimate.note({ isolate: load.isolate ?? `${ms}`, keys, width, sentMs: ms }, arrivalOf(ms));
  return estimate.needed;
}

test.each([
  [0.1, RELAYS],
  [0.9 * RELAYS, RELAYS],
  [2.5 * RELAYS, 3 * RELAYS],
])("a load for %d relays needs %d, among however many its edges choose", (relays, expected) => {
  const needed = [RELAYS, 3 * RELAYS, RELAYS_MAX].map((width) => neededAfter({ relays, width }));
  expect(needed).toEqual([expected, expected, expected]);
});

test("the width ends at RELAYS_MAX", () => {
  expect(neededAfter({ relays: 2 * RELAYS_MAX, width: RELAYS_MAX })).toBe(RELAYS_MAX);
});

test("the keys of a call add to its work", () => {
  expect(neededAfter({ relays: RELAYS / 2, keys: 1 + 1 / KEY_WORK })).toBe(2 * RELAYS);
});

test("one isolate does not widen the funnel, because it would stay with one relay", () => {
  const load = { relays: RELAYS, keys: 100, seconds: 5 };
  expect(neededAfter(load)).toBeGreaterThan(RELAYS);
  expect(neededAfter({ ...load, isolate: "one" })).toBe(RELAYS);
});

test("a steep rise counts within two seconds, and the width falls again after it", () => {
  const estimate = new Width();
  expect(neededAfter({ relays: 4 * RELAYS, seconds: 2 }, estimate)).toBeGreaterThan(RELAYS);
  expect(neededAfter({ relays: 1, startMs: START_MS + 2_000 }, estimate)).toBe(RELAYS);
});

test("race: the calls that have queued while the relay was frozen are no rise", () => {
  expect(neededAfter({ relays: 0.9 * RELAYS, arrivalOf: () => START_MS + 20_000 })).toBe(RELAYS);
});

test("the estimate follows the load after all clocks were set back", () => {
  const estimate = new Width();
  neededAfter({ relays: 3.5 * RELAYS }, estimate);
  expect(neededAfter({ relays: 1.5 * RELAYS, startMs: START_MS - HOUR_MS }, estimate)).toBe(2 * RELAYS);
});

test.each([HOUR_MS, -HOUR_MS])("one edge whose clock is wrong by %d ms does not change the estimate", (skewMs) => {
  const estimate = new Width();
  neededAfter({ relays: 1.5 * RELAYS }, estimate);
  estimate.note({ isolate: "wrong", keys: 1, width: RELAYS, sentMs: START_MS + 20_000 + skewMs }, START_MS + 20_000);
  expect(estimate.needed).toBe(2 * RELAYS);
});

test("four times as many relays call a shard twice as often, with the same keys in flight", () => {
  expect([turnMsOf(RELAYS, 1), turnMsOf(4 * RELAYS, 1)]).toEqual([TURN_MS_MIN, 2 * TURN_MS_MIN]);
  expect(4 * keysPerTurnOf(4 * RELAYS)).toBe(keysPerTurnOf(RELAYS));
});

test("many lanes lengthen the turn, up to a limit", () => {
  expect(turnMsOf(RELAYS, 20)).toBe(2 * turnMsOf(RELAYS, 10));
  expect(turnMsOf(RELAYS, 2_000)).toBe(turnMsOf(RELAYS, 1_000));
});
