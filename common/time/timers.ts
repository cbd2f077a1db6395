// Objects and the edge get the runtime's clock and timers from this file. An object with a pending timer cannot hibernate,
// so the driver has none while the replica is quiescent.

import { ObjectTimers } from "./object-timers.ts";
import type { ReplicaTimers } from "./port.ts";

/** Returns the real global, even if Vitest has replaced it. A test may install fake timers before it loads Halo. */
function unfaked<T extends object>(name: string, global: T): T {
  return (global as { clock?: Record<string, T> }).clock?.[`_${name}`] ?? global;
}

const { now } = unfaked("Date", Date);
const setRealTimeout = unfaked("setTimeout", setTimeout);
const clearRealTimeout = unfaked("clearTimeout", clearTimeout);

/**
 * The runtime's real clock and timers, captured at start-up. In Cloudflare's Vitest plugin, an application's tests
 * share their globals with Halo. A test's fake timers would run a callback outside the object or request that set it.
 */
export const runtimeTimers: ReplicaTimers = {
  now,
  after(ms, run) {
    const timer = setRealTimeout(run, ms);
    return () => clearRealTimeout(timer);
  },
};

/**
 * Creates the clock and timers of one Durable Object, or of one invocation of a Worker. An object must call this once
 * and pass the result on, because the timers of a second instance would hold back the clock of the first. `mapError`
 * converts an error that a callback throws into the error that the runtime sees.
 */
export function createTimers(mapError?: (error: unknown) => unknown): ObjectTimers {
  return new ObjectTimers(runtimeTimers, mapError);
}
