// Objects and the edge get the runtime's clock and timers from this file. An object with a pending timer cannot hibernate,
// so the driver has none while the replica is quiescent.

import { ObjectTimers } from "./object-timers.ts";
import type { ReplicaTimers } from "./port.ts";

/** Returns the global that a fake of Vitest has replaced, because a test may fake its timers before it loads Halo. */
function unfaked<T extends object>(name: string, global: T): T {
  return (global as { clock?: Record<string, T> }).clock?.[`_${name}`] ?? global;
}

const { now } = unfaked("Date", Date);
const setRealTimeout = unfaked("setTimeout", setTimeout);
const clearRealTimeout = unfaked("clearTimeout", clearTimeout);

/**
 * The runtime's clock and timers, as they were at start-up. In Cloudflare's Vitest plugin, an application's tests share
 * their globals with Halo. Their fake timers would run a callback outside the object or request that has set it.
 */
export const runtimeTimers: ReplicaTimers = {
  now,
  after(ms, run) {
    const timer = setRealTimeout(run, ms);
    return () => clearRealTimeout(timer);
  },
};

/**
 * Creates the clock and timers of one Durable Object, or of one invocation of a Worker. An object calls this once and
 * passes the result on: the timers of a second port would hold back the clock of the first. `mapError` gets what a
 * callback throws, and returns what the runtime sees.
 */
export function createTimers(mapError?: (error: unknown) => unknown): ObjectTimers {
  return new ObjectTimers(runtimeTimers, mapError);
}
