// Pure. Estimates a quantile of recent latencies in a few hundred bytes. Each bucket of the histogram is a quarter
// wider than the one before, so the result is at most a quarter too high. The counts are halved regularly, so that old
// samples lose weight.

const GROWTH = 1.25;
const FIRST_BUCKET_MS = 1;
/** Number of buckets. The last one stands for 1.25^44 ms, which is 18 seconds, and everything above. */
const BUCKETS = 45;
/** The number of samples after which all counts are halved. */
export const SAMPLES_PER_HALVING = 1_000;
/** The fewest samples from which a quantile is estimated. */
export const SAMPLES_MIN = 20;

export class LatencyQuantile {
  readonly #counts = new Float64Array(BUCKETS);
  #total = 0;
  #sinceHalving = 0;

  add(latencyMs: number): void {
    const bucket = Math.ceil(Math.log(Math.max(latencyMs, FIRST_BUCKET_MS)) / Math.log(GROWTH));
    const index = Math.min(bucket, BUCKETS - 1);
    this.#counts[index] = (this.#counts[index] ?? 0) + 1;
    this.#total += 1;
    this.#sinceHalving += 1;
    if (this.#sinceHalving === SAMPLES_PER_HALVING) this.#halve();
  }

  /**
   * The latency in milliseconds that `share` of the requests do not exceed. Undefined with fewer than SAMPLES_MIN
   * samples.
   */
  at(share: number): number | undefined {
    if (this.#total < SAMPLES_MIN) return undefined;
    let left = this.#total * share;
    // Loops by index, because this runs for every read that may be hedged, and `entries()` would allocate for each
    // bucket.
    for (let index = 0; index < BUCKETS; index++) {
      left -= this.#counts[index] ?? 0;
      if (left <= 0) return FIRST_BUCKET_MS * GROWTH ** index;
    }
    return FIRST_BUCKET_MS * GROWTH ** (BUCKETS - 1);
  }

  #halve(): void {
    this.#sinceHalving = 0;
    this.#total = 0;
    for (const [index, count] of this.#counts.entries()) {
      this.#counts[index] = count / 2;
      this.#total += count / 2;
    }
  }
}
