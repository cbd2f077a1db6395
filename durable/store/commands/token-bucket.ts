// Pure. The arithmetic of a token bucket, which holds `limit` tokens and gains as many, evenly, in each `windowMs`.
//
// The state is a single take: the bucket lacked `cost` tokens at `atMs`, and has been refilling since. It stores no
// fraction of a token, so no rounding error adds up. Before `atMs`, the bucket lacks even more. This is the generic cell
// rate algorithm (ITU-T I.371), with its arrival time as a pair of integers.

interface Rate {
  readonly limit: number;
  readonly windowMs: number;
}

/** A cost that was allowed at a time. */
export interface Take {
  readonly atMs: number;
  readonly cost: number;
}

/** The number of tokens that the bucket lacks at `nowMs`, rounded up. */
export function missingTokens({ limit, windowMs }: Rate, state: Take | undefined, nowMs: number): number {
  return state === undefined ? 0 : Math.max(0, state.cost + scaledUp(state.atMs - nowMs, limit, windowMs));
}

/** The first millisecond at which the bucket lacks at most `missing` tokens. */
export function refilledMs({ limit, windowMs }: Rate, state: Take, missing: number): number {
  return state.atMs + scaledUp(state.cost - missing, windowMs, limit);
}

/** The state after a take. */
export function withTake(rate: Rate, state: Take | undefined, take: Take): Take {
  if (state === undefined || missingTokens(rate, state, take.atMs) === 0) return take;
  // Skips whole windows, so that the cost stays below twice the limit even if the bucket is never full.
  const windows = Math.max(0, Math.floor((take.atMs - state.atMs) / rate.windowMs));
  return { atMs: state.atMs + windows * rate.windowMs, cost: state.cost - windows * rate.limit + take.cost };
}

/** `value × factor ÷ divisor`, rounded up. The product may exceed 2⁵³. */
function scaledUp(value: number, factor: number, divisor: number): number {
  const product = BigInt(value) * BigInt(factor);
  // The division of BigInts rounds towards zero.
  return Number((product > 0n ? product + BigInt(divisor - 1) : product) / BigInt(divisor));
}
