// The load generator's clock, as a port. Tests pass their own, so that they can simulate long pauses without waiting.

import { setImmediate, setTimeout } from "node:timers/promises";

export interface LoadClock {
  /** Monotonic time in milliseconds, with a fraction. */
  nowMs(): number;
  /** Resolves when `nowMs()` has reached `timeMs`. */
  waitUntil(timeMs: number): Promise<void>;
}

/** Node's timers can fire this much late, which would count as latency. So the last part of a wait polls the clock. */
const TIMER_SLACK_MS = 1.5;

export const SYSTEM_CLOCK: LoadClock = {
  nowMs: () => performance.now(),
  async waitUntil(timeMs) {
    const sleepMs = Math.floor(timeMs - TIMER_SLACK_MS - performance.now());
    if (sleepMs > 0) await setTimeout(sleepMs);
    // Polls once per turn of the event loop, so that replies are still read on time.
    while (performance.now() < timeMs) await setImmediate();
  },
};
