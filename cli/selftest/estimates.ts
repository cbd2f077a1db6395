// Pure. Turns timed calls into the figures of a platform profile (verification/platform-figures.ts). Load only adds
// delay, so the estimates use medians and differences.

import type { Latency } from "../../verification/platform-figures.ts";
import { PROBE_OPEN_CALLS, PROBE_TIMER_MS, type TimedCall } from "../../worker/admin/probe-schemas.ts";

/** The median round trip between two objects. A data centre is absent if it is not known. */
export interface Link {
  readonly from: string;
  readonly to: string;
  readonly fromColo?: string | undefined;
  readonly toColo?: string | undefined;
  readonly ms: number;
}

/** The least delay of a late timer that makes the clock experiment conclusive. */
const LATE_MS_MIN = 8;

/** Returns the sample of the nearest rank. Throws if there are no samples. */
export function quantile(samples: readonly number[], share: number): number {
  const found = samples.toSorted((one, other) => one - other)[Math.ceil(share * samples.length) - 1];
  if (found === undefined) throw new Error("nothing was measured");
  return found;
}

/**
 * Computes the latency from batches of samples taken at different times. The median comes from the fastest batch,
 * because load has delayed that batch least.
 */
export function latencyOf(batches: readonly (readonly number[])[]): Latency {
  return { p50Ms: Math.min(...batches.map((batch) => quantile(batch, 0.5))), p99Ms: quantile(batches.flat(), 0.99) };
}

/** The duration of the object's own work, on its own clock. */
export function workMs({ startedAt, endedAt }: TimedCall): number {
  return Math.max(0, endedAt - startedAt);
}

/**
 * Returns how long each object took to start, as the difference between its two calls in `calls`. Both calls include
 * the network delay, but only the first includes the start.
 */
export function startTimes(calls: readonly TimedCall[]): number[] {
  return calls.flatMap(({ tookMs }, at) => (at % 2 === 0 ? Math.max(0, tookMs - (calls[at + 1]?.tookMs ?? 0)) : []));
}

export function tally(names: readonly string[]): Record<string, number> {
  return Object.fromEntries([...Map.groupBy(names, (name) => name)].map(([name, same]) => [name, same.length]));
}

/**
 * Returns, for each data centre, how much longer than `roundTripMs` a call takes. In the model, a call between two data
 * centres costs the larger of their figures. So each data centre gets the figure of the link to its nearest neighbour.
 */
export function distancesOf(links: readonly Link[], roundTripMs: number): Record<string, number> {
  const distances: Record<string, number> = {};
  for (const { fromColo, toColo, ms } of links) {
    if (fromColo === undefined || toColo === undefined || fromColo === toColo) continue;
    const extraMs = Math.max(0, ms - roundTripMs);
    for (const colo of [fromColo, toColo]) distances[colo] = Math.min(distances[colo] ?? extraMs, extraMs);
  }
  return distances;
}

/** Returns the most calls that were open together in any attempt, or null if all were, so that no call had to wait. */
export function openCallsMaxOf(attempts: readonly (readonly TimedCall[])[]): number | null {
  const together = attempts.map((calls) => {
    const firstEndMs = Math.min(...calls.map(({ endedAt }) => endedAt));
    return calls.filter(({ startedAt }) => startedAt < firstEndMs).length;
  });
  const most = Math.max(...together);
  return most === PROBE_OPEN_CALLS ? null : most;
}

/**
 * Whether a late timer sees the time for which it was set. Each attempt has a call with a punctual timer and one with a
 * late timer. Returns undefined if the edge saw no delay, because the timer may then not have been late.
 */
export function isClockHeldBackIn(attempts: readonly (readonly TimedCall[])[]): boolean | undefined {
  const pairs = attempts.flatMap(([punctual, late]) => (punctual && late ? [{ punctual, late }] : []));
  // One more millisecond allows for rounding.
  if (pairs.some(({ late }) => workMs(late) > PROBE_TIMER_MS + 1)) return false;
  const fastest = (which: "punctual" | "late") => Math.min(...pairs.map((pair) => pair[which].tookMs));
  return fastest("late") - fastest("punctual") >= LATE_MS_MIN ? true : undefined;
}

/** Finds the largest number up to `most` that passes, by bisection. 0: none does. */
export async function largestPassing(most: number, passes: (count: number) => Promise<boolean>): Promise<number> {
  let [low, high] = [0, most];
  while (low < high) {
    const middle = Math.ceil((low + high) / 2);
    if (await passes(middle)) low = middle;
    else high = middle - 1;
  }
  return low;
}

/** The most calls that were served within any one second. `servedAt`: the time of each, in milliseconds. */
export function busiestSecond(servedAt: readonly number[]): number {
  const times = servedAt.toSorted((one, other) => one - other);
  let [first, most] = [0, 0];
  for (const [last, time] of times.entries()) {
    while (time - (times[first] ?? time) >= 1_000) first++;
    most = Math.max(most, last - first + 1);
  }
  return most;
}
