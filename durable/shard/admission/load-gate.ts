// Pure. Decides whether a replica accepts a request, by its load and the request's urgency. Less urgent requests are
// refused first, long before the replica is full. So there is still capacity for urgent ones.
//
// There are two measures of load. One is how full the queues are. The other is requests per second, if the deployment
// sets a limit. The platform itself refuses requests above about 1,000 per second and object, whatever their urgency,
// so set the limit below that.

import { DEFAULT_URGENCY, FINISHING_URGENCY, type Refusal } from "../../wire/protocol.ts";

/** By urgency, 0 (first) to 7 (last): the share of the limit up to which such requests are accepted. */
const SHARES: readonly number[] = [1, 1, 1, 0.9, 0.8, 0.7, 0.6, 0.5];
/**
 * When the edge should repeat a refused request. This is long enough for half of a full window to pass. Until then, the
 * edge itself refuses most requests of the same urgency.
 */
export const SHED_RETRY_AFTER_MS = 500;
/** The urgency to which a hot key's calls are demoted. They are then refused once 70 % of a limit is in use. */
export const HOT_KEY_URGENCY = 5;
const WINDOW_MS = 1_000;

/** The share of a limit up to which a request is accepted. */
export function shareOf(urgency: number = DEFAULT_URGENCY): number {
  return SHARES[urgency] ?? 1;
}

/** Returns a refusal if `fill`, the used share of a limit, is too high for this urgency, and otherwise undefined. */
export function shedAt(fill: number, urgency: number | undefined, retryAfterMs: number): Refusal | undefined {
  if (fill < shareOf(urgency)) return undefined;
  const shedFrom = SHARES.findIndex((share) => fill >= share);
  return { status: "overloaded", retryAfterMs, shedFrom };
}

/** Limits the accepted requests per second. Counts them in a sliding window, which it estimates from two fixed ones. */
export class RateGate {
  readonly #perSecondMax: number;
  #window = Number.NEGATIVE_INFINITY;
  #countNow = 0;
  #countBefore = 0;

  constructor(perSecondMax: number) {
    this.#perSecondMax = perSecondMax;
  }

  /**
   * Returns a refusal if the rate is too high for this urgency. Otherwise counts the request, and returns undefined.
   */
  refusal(nowMs: number, urgency: number | undefined): Refusal | undefined {
    const window = Math.floor(nowMs / WINDOW_MS);
    if (window !== this.#window) {
      this.#countBefore = window === this.#window + 1 ? this.#countNow : 0;
      this.#countNow = 0;
      this.#window = window;
    }
    const shareOfBefore = 1 - (nowMs - window * WINDOW_MS) / WINDOW_MS;
    const rate = this.#countBefore * shareOfBefore + this.#countNow;
    // Finishing requests are never refused, but count only up to the default share. A caller may release locks that it
    // does not hold as often as it likes, and would otherwise use up the capacity for urgent requests.
    const isFinishing = urgency === FINISHING_URGENCY;
    const refusal = shedAt(rate / this.#perSecondMax, isFinishing ? DEFAULT_URGENCY : urgency, SHED_RETRY_AFTER_MS);
    if (refusal === undefined) this.#countNow += 1;
    return isFinishing ? undefined : refusal;
  }
}
