// When a flow is hot, and when it is crowded.

import { expect, it } from "vitest";
import { COUNTED_FLOWS_MAX, type Heat, HotFlows } from "../../../durable/wire/hot-flows.ts";

const UNLIMITED = Number.POSITIVE_INFINITY;

/** Returns the state after each call. The isolates take turns. 0 isolates: the calls name none. */
function note(flows: HotFlows, calls: number, isolates: number, nowMs = 0, flow = "k"): Heat[] {
  return Array.from({ length: calls }, (_, at) => flows.note(flow, nowMs, isolates ? `${at % isolates}` : undefined));
}

it.each([
  [UNLIMITED, 200, 30],
  [500, 100, 15],
  [1, 12, 2],
])("with a limit of %d, a flow is hot from %d calls on, and crowded from %d isolates", (limit, calls, isolates) => {
  const heats = note(new HotFlows(limit), 1_000, isolates);
  expect([heats.indexOf("hot") + 1, heats.indexOf("crowded") + 1]).toEqual([calls, calls + isolates - 1]);
  expect(note(new HotFlows(limit), 1_000, isolates - 1).at(-1)).toBe("hot");
});

it("many isolates that call rarely make no crowd", () => {
  const flows = new HotFlows(UNLIMITED);
  const heats = [0, 1_000, 2_000].flatMap((nowMs) => note(flows, 99, 99, nowMs));
  expect(new Set(heats)).toEqual(new Set(["cold"]));
});

it("the isolates of different windows or flows do not add up", () => {
  const flows = new HotFlows(1);
  const heats = [0, 1_000, 2_000].flatMap((nowMs) =>
    ["a", "b"].flatMap((flow) => Array.from({ length: 20 }, () => flows.note(flow, nowMs, `${flow} ${nowMs}`))),
  );
  expect(new Set(heats)).toEqual(new Set(["cold", "hot"]));
});

it("a call that names no isolate is never told of a crowd", () => {
  const flows = new HotFlows(UNLIMITED);
  note(flows, 300, 30);
  expect([...note(flows, 1, 0), ...note(flows, 1, 1)]).toEqual(["hot", "crowded"]);
});

it.each([
  [1_999, "crowded"],
  [2_000, "cold"],
  [-1, "cold"],
])("a crowd at 0 ms leaves its flow at %d ms %s", (nowMs, expected) => {
  const flows = new HotFlows(UNLIMITED);
  note(flows, 300, 30);
  expect(note(flows, 1, 1, nowMs)).toEqual([expected]);
});

it("a flow that stays hot is no longer crowded one window after its crowd has left", () => {
  const flows = new HotFlows(UNLIMITED);
  note(flows, 300, 30);
  expect([1_000, 2_000].map((nowMs) => note(flows, 300, 1, nowMs).at(-1))).toEqual(["crowded", "hot"]);
});

it("a window counts only COUNTED_FLOWS_MAX flows, and a further one is found in the next", () => {
  const flows = new HotFlows(UNLIMITED);
  for (let at = 0; at < COUNTED_FLOWS_MAX; at++) flows.note(`${at}`, 0);
  expect([0, 1_000].map((nowMs) => note(flows, 300, 30, nowMs).at(-1))).toEqual(["cold", "crowded"]);
});

it("only the calls outside hot flows make an object busy, for two windows", () => {
  const flows = new HotFlows(UNLIMITED);
  note(flows, 1_000, 30);
  const states = [flows.isBusy];
  for (let at = 0; at < 400; at++) flows.note(`${at}`, 0);
  for (const nowMs of [1_000, 2_000]) {
    flows.note("other", nowMs);
    states.push(flows.isBusy);
  }
  expect(states).toEqual([false, true, false]);
});
