// The states of the congestion window.

import fc from "fast-check";
import { expect, it } from "vitest";
import {
  MEMORY_MS,
  OVERDUE_MS,
  PAUSE_MS_MIN,
  REPLICA_WINDOW,
  STALLED_SIZE,
  Window,
} from "../../../../worker/shards/limit/window.ts";

const UNLIMITED = 100;

/** A window whose calls were refused one after the other, until time 0. */
function afterRefusals(count: number): Window {
  const window = new Window(REPLICA_WINDOW, () => 0.5);
  for (let refusal = 0; refusal < count; refusal++) window.shrink(0, 0);
  return window;
}

/** Fills the window, and returns the number of calls that it took. */
function room(window: Window, nowMs: number): number {
  let calls = 0;
  for (; calls < UNLIMITED && !window.isFull(nowMs) && window.pauseMs(nowMs) === 0; calls++) window.enter(nowMs, true);
  return calls;
}

it("pauses from the second refusal on, for longer each time, up to a limit", () => {
  const pauses = [0, 1, 2, 3, 4, 5].map((count) => afterRefusals(count).pauseMs(0) / PAUSE_MS_MIN);
  expect(pauses).toEqual([0, 0, 1, 3, 7, 7]);
});

it("lets only one call leave after a pause, even if that keeps no place", () => {
  const window = afterRefusals(2);
  window.enter(PAUSE_MS_MIN, false);
  expect([room(window, PAUSE_MS_MIN), room(window, 2 * PAUSE_MS_MIN)]).toEqual([0, 1]);
});

it.for([
  { queuedMs: 0, replies: 1, calls: 1 },
  { queuedMs: 0, replies: 5, calls: 5 },
  { queuedMs: REPLICA_WINDOW.queueMsMax, replies: 5, calls: 0 },
])("has room for $calls calls after $replies replies from a queue of $queuedMs ms", ({ queuedMs, replies, calls }) => {
  const window = afterRefusals(4);
  for (let reply = 0; reply < replies; reply++) window.onReply(0, 0, queuedMs, true);
  expect(room(window, 0)).toBe(calls);
});

it("race: does not let a lost call keep the only place after a refusal", () => {
  const window = afterRefusals(1);
  expect([0, PAUSE_MS_MIN - 1, PAUSE_MS_MIN].map((nowMs) => room(window, nowMs))).toEqual([1, 0, 1]);
});

it("does not prolong a pause for a call that bypasses it", () => {
  const window = afterRefusals(2);
  window.enter(PAUSE_MS_MIN - 1, false);
  expect(window.pauseMs(PAUSE_MS_MIN)).toBe(0);
});

it("pauses only briefly for a queue that is a little too long", () => {
  const window = afterRefusals(0);
  for (let reply = 0; reply < 5; reply++) window.onReply(0, 0, REPLICA_WINDOW.queueMsMax + 10, false);
  expect(window.pauseMs(0)).toBe(30);
});

it("race: halves once for calls that were in flight together", () => {
  const window = afterRefusals(0);
  for (const leave of Array.from({ length: 8 }, () => window.enter(0, true))) {
    window.onReply(0, OVERDUE_MS, OVERDUE_MS, false);
    leave?.();
  }
  expect(room(window, OVERDUE_MS)).toBe(4);
});

it.for([
  { backlog: STALLED_SIZE, calls: STALLED_SIZE },
  { backlog: STALLED_SIZE - 1, calls: UNLIMITED },
])("has room for $calls calls after a stall, with a backlog of $backlog", ({ backlog, calls }) => {
  const window = afterRefusals(0);
  window.onStall(0);
  window.onRequest(backlog);
  expect(room(window, 0)).toBe(calls);
});

it.for([MEMORY_MS, -2 * OVERDUE_MS])("is unlimited again when the clock shows %d", (nowMs) => {
  expect(room(afterRefusals(4), nowMs)).toBe(UNLIMITED);
});

it("race: lets a call leave within seconds after any history, although no request frees its place", () => {
  const event = fc.tuple(fc.constantFrom("enter", "reply", "shrink", "onStall"), fc.nat(1_000), fc.nat(60_000));
  fc.assert(
    fc.property(fc.array(event, { maxLength: 40 }), (events) => {
      const window = afterRefusals(0);
      let nowMs = 0;
      for (const [kind, afterMs, queuedMs] of events) {
        nowMs += afterMs;
        if (kind === "reply") window.onReply(nowMs, nowMs, queuedMs, false);
        else if (kind === "enter") window.enter(nowMs, true);
        else window[kind](nowMs, nowMs);
      }
      expect(room(window, nowMs + 4 * OVERDUE_MS)).toBeGreaterThan(0);
    }),
  );
});
