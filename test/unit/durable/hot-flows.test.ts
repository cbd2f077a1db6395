// When a flow is hot, and when an object is busy.

import { expect, it } from "vitest";
import { COUNTED_FLOWS_MAX, HotFlows } from "../../../durable/wire/hot-flows.ts";

const UNLIMITED = Number.POSITIVE_INFINITY;

/** Returns whether the flow is hot after each call. */
function note(flows: HotFlows, calls: number, nowMs = 0, flow = "k"): boolean[] {
  return Array.from({ length: calls }, () => flows.note(flow, nowMs));
}

it.each([
  [UNLIMITED, 200],
  [500, 100],
  [1, 12],
])("with a limit of %d, a flow is hot from %d calls on", (limit, calls) => {
  const heats = note(new HotFlows(limit), 1_000);
  expect([heats.indexOf(true) + 1, heats.lastIndexOf(false) + 2]).toEqual([calls, calls]);
});

it("the calls of different flows, or of more than two windows, do not add up", () => {
  const flows = new HotFlows(UNLIMITED);
  const heats = [0, 1_000, 2_000].flatMap((nowMs) => ["a", "b"].flatMap((flow) => note(flows, 99, nowMs, flow)));
  expect(heats).not.toContain(true);
});

it.each([
  [1_999, true],
  [2_000, false],
  [-1, false],
])("a flood at 0 ms leaves its flow hot at %d ms: %s", (nowMs, expected) => {
  const flows = new HotFlows(UNLIMITED);
  note(flows, 300);
  expect(note(flows, 1, nowMs)).toEqual([expected]);
});

it("a window counts only COUNTED_FLOWS_MAX flows, and a further one is found in the next", () => {
  const flows = new HotFlows(UNLIMITED);
  for (let at = 0; at < COUNTED_FLOWS_MAX; at++) flows.note(`${at}`, 0);
  expect([0, 1_000].map((nowMs) => note(flows, 300, nowMs).at(-1))).toEqual([false, true]);
});

it("only the calls outside hot flows make an object busy, for two windows", () => {
  const flows = new HotFlows(UNLIMITED);
  note(flows, 1_000);
  const states = [flows.isBusy];
  for (let at = 0; at < 400; at++) flows.note(`${at}`, 0);
  for (const nowMs of [1_000, 2_000]) {
    flows.note("other", nowMs);
    states.push(flows.isBusy);
  }
  expect(states).toEqual([false, true, false]);
});
