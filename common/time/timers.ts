// The only file in `durable/` that uses the runtime's clock and timers. An object with a pending timer cannot hibernate,
// so the driver has none while the replica is quiescent.

import { ObjectTimers } from "./object-timers.ts";

/**
 * Creates the clock and timers of one Durable Object, or of one invocation of a Worker. An object calls this once and
 * passes the result on: the timers of a second port would hold back the clock of the first. `mapError` gets what a
 * callback throws, and returns what the runtime sees.
 */
export function createTimers(mapError?: (error: unknown) => unknown): ObjectTimers {
  return new ObjectTimers(
    {
      now: () => Date.now(),
      after: (ms, run) => {
        const timer = setTimeout(run, ms);
        return () => clearTimeout(timer);
      },
    },
    mapError,
  );
}
