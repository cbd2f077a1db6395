// When the congestion window shrinks below its usual minimum.

import { expect, it } from "vitest";
import { CallWindow, CONGESTION_MEMORY_MS, OVERDUE_MS, WINDOW_MIN } from "../../../routing/health/call-window.ts";

const PROMPT_MS = 250;
const SLOW_MS = 3_000;

/** `queuedMs`: undefined if the replica is not busy. */
function afterSlowReply(queuedMs: number | undefined): CallWindow {
  const window = new CallWindow(PROMPT_MS);
  if (queuedMs !== undefined) window.onQueued(0, SLOW_MS, queuedMs);
  window.onEnd(0, SLOW_MS);
  return window;
}

/** Fills the window, and returns the number of calls that it took. */
function room(window: CallWindow, nowMs: number): number {
  let calls = 0;
  for (; calls <= WINDOW_MIN && !window.isFull(nowMs); calls++) window.begin(nowMs);
  return calls;
}

it("keeps its minimum if the replica is not busy, or has held the call itself", () => {
  expect(room(afterSlowReply(undefined), SLOW_MS)).toBe(WINDOW_MIN);
  expect(room(afterSlowReply(0), SLOW_MS)).toBe(WINDOW_MIN);
});

it("pauses behind a long queue, and then allows one call, even without a backlog", () => {
  const window = afterSlowReply(SLOW_MS);
  window.onRequest(0, SLOW_MS);
  expect(room(window, 2 * SLOW_MS - OVERDUE_MS - 1)).toBe(0);
  expect(room(window, 2 * SLOW_MS - OVERDUE_MS)).toBe(1);
});

it("ends the pause once a later call shows that the queue was a stall", () => {
  const window = afterSlowReply(SLOW_MS);
  window.onEnd(SLOW_MS - 10, SLOW_MS);
  expect(room(window, SLOW_MS)).toBe(2);
});

it("halves once for calls that were in flight together", () => {
  const window = new CallWindow(PROMPT_MS);
  for (const end of Array.from({ length: 8 }, () => window.begin(0))) {
    window.onQueued(0, OVERDUE_MS, OVERDUE_MS);
    end();
  }
  expect(room(window, OVERDUE_MS)).toBe(4);
});

it("forgets the queue", () => {
  const [window, nowMs] = [afterSlowReply(SLOW_MS), SLOW_MS + CONGESTION_MEMORY_MS];
  window.onRequest(0, nowMs);
  expect(window.queueMs(nowMs)).toBe(0);
  expect(room(window, nowMs)).toBeGreaterThan(WINDOW_MIN);
});
