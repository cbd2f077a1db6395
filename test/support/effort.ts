// The one setting that scales all property runs and sweeps. A test states its full size, and TEST_EFFORT is the share of
// that size that runs: a little by default, and 1 in the gate. Values above 1 search further.

const { TEST_EFFORT = "0.05" } = process.env;

export const EFFORT = Number(TEST_EFFORT);
if (!(EFFORT > 0 && Number.isFinite(EFFORT))) {
  throw new Error(`TEST_EFFORT is "${TEST_EFFORT}": expected a positive number, such as 0.05 or 1`);
}

/** Whether searches are long enough to reach their rare cases. Only then can a test assert that they did. */
export const IS_FULL_EFFORT = EFFORT >= 1;

/** Scales a number of runs, seeds or steps. The result is at least `least`. */
export function scaled(full: number, least = 1): number {
  return Math.max(least, Math.ceil(full * EFFORT));
}

/** Scales the variants of one scenario. Returns evenly spaced ones, beginning with the first, or all at full effort. */
export function sweep<T>(variants: readonly T[]): T[] {
  const count = Math.min(variants.length, scaled(variants.length));
  return Array.from({ length: count }, (_, at) => variants[Math.floor((at * variants.length) / count)] as T);
}

/** The numbers from 0 to `count - 1`, as a sweep. */
export function sweepBelow(count: number): number[] {
  return sweep(Array.from({ length: count }, (_, at) => at));
}

/** A bound that the number of interesting runs must exceed. A short search only has to have one such run. */
export function coverageBound(full: number): number {
  return IS_FULL_EFFORT ? full : 0;
}
