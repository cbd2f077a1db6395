// Finds how many calls through a service binding one request may make.

import { type BindingCalls, PROBE_BINDING_CALLS_MAX } from "../../worker/admin/probe-schemas.ts";
import type { Bound } from "./assumptions.ts";
import { messageOf } from "./outcome.ts";

/**
 * The number of calls in the first request, just above the documented limits of 32 invocations and 50 subrequests. This
 * short request gives a result even if the long request exceeds its CPU time.
 */
const SHORT_CALLS = 64;
/** The most requests of each length. */
const ATTEMPTS = 3;
export const BINDING_CALLS_TOTAL_MAX = ATTEMPTS * (SHORT_CALLS + PROBE_BINDING_CALLS_MAX);

/**
 * Finds the limit with `count`, which sends one request that makes up to `calls` calls. The platform's errors have no
 * code. So a number counts as the limit only if two requests fail after that many calls, and no request gets further.
 * Rejects if no call succeeds.
 */
export async function findBindingCalls(count: (calls: number) => Promise<BindingCalls>): Promise<Bound> {
  const results: BindingCalls[] = [];
  const most = () => Math.max(0, ...results.map(({ succeeded }) => succeeded));
  const atLeast = (stoppedBy: string): Bound => {
    if (most() === 0) throw new Error(`no call to HaloEntrypoint succeeded: ${stoppedBy}`);
    return { value: most(), stoppedBy };
  };
  for (const calls of [SHORT_CALLS, PROBE_BINDING_CALLS_MAX]) {
    for (let attempt = 0; attempt < ATTEMPTS && most() < calls; attempt++) {
      try {
        results.push(await count(calls));
      } catch (error) {
        return atLeast(`a request failed (${messageOf(error)})`);
      }
      const failures = results.filter(({ succeeded, hasFailed }) => hasFailed && succeeded === most());
      if (failures.length < 2) continue;
      return most() > 0 ? { value: most() } : atLeast("check that the Worker's entry file exports it");
    }
    if (most() < calls) return atLeast("the calls failed at varying points, or ran out of time");
  }
  return atLeast("the probe makes no more calls");
}
