// Pure. Estimates the latency of a peer as TCP does (RFC 6298): a moving average and a moving mean deviation. Timeouts,
// hedge delays, failure detection and load balancing all derive from these two numbers.

/** Alpha, beta and K of RFC 6298, section 2.3. */
const MEAN_GAIN = 1 / 8;
const DEVIATION_GAIN = 1 / 4;
const TIMEOUT_DEVIATIONS = 4;

/** Mean + 3 deviations is about the 95th percentile of an exponential distribution, and above that of a normal one. */
const TAIL_DEVIATIONS = 3;
/** The tail latency exceeds the mean by at least this share, however steady the samples are. */
const TAIL_MARGIN = 0.25;

/** Maximum timeout (section 2.5): six times the longest round trip between two regions. */
export const TIMEOUT_MS_MAX = 2_000;

/**
 * After this time without a sample, the peer's group may be quiescent, and its next reply may take more round trips.
 * The deviation then counts as at least half the mean. HALO_QUIESCE_MS cannot be shorter than this.
 */
export const RECENT_MS = 500;

/**
 * After this time without a sample, the estimate is stale, and the next sample replaces the mean. So a replica that was
 * slow once gets requests again.
 */
export const STALE_MS = 10_000;

/**
 * The most that a stale sample may add to the initial timeout, if that sample may include an object's start. This is
 * about the 99th percentile of a cold start. The limit is needed because creating an object takes seconds, which says
 * nothing about how long its next start will take.
 */
export const START_MS_MAX = 700;

export class LatencyEstimator {
  readonly #timeoutMsMin: number;
  readonly #startTimeoutMsMax: number;
  #meanMs: number;
  #deviationMs: number;
  #sampledMs = Number.NEGATIVE_INFINITY;
  /** Whether the last sample may include the start of an object. */
  #isProvisional = false;
  #backoff = 1;
  #backedOffMs = Number.NEGATIVE_INFINITY;

  /** `initialMs`: the assumed latency until the first sample. */
  constructor(timeoutMsMin: number, initialMs: number) {
    this.#timeoutMsMin = timeoutMsMin;
    this.#meanMs = initialMs;
    this.#deviationMs = initialMs / 2;
    this.#startTimeoutMsMax = initialMs + TIMEOUT_DEVIATIONS * this.#deviationMs + START_MS_MAX;
  }

  get meanMs(): number {
    return this.#meanMs;
  }

  /** Whether there is no sample, or none within STALE_MS. */
  isStale(nowMs: number): boolean {
    return nowMs - this.#sampledMs > STALE_MS;
  }

  /**
   * Records a reply, and ends the backoff. `latencyMs` is undefined if the reply's time is not a fair sample.
   * `mayHaveStarted` says that the time may include a cold start. The next sample without a cold start then resets the
   * estimate. Otherwise the timeout would stay above a second for dozens of calls, and hide a stalled peer for that
   * long.
   */
  onReply(latencyMs: number | undefined, nowMs: number, mayHaveStarted = false): void {
    this.#backoff = 1;
    if (latencyMs === undefined) return;
    const isFirst = this.#sampledMs === Number.NEGATIVE_INFINITY || (this.#isProvisional && !mayHaveStarted);
    this.#isProvisional = mayHaveStarted;
    const errorMs = latencyMs - this.#meanMs;
    if (isFirst) this.#deviationMs = latencyMs / 2;
    else this.#deviationMs += DEVIATION_GAIN * (Math.abs(errorMs) - this.#deviationMs);
    this.#meanMs += isFirst || this.isStale(nowMs) ? errorMs : MEAN_GAIN * errorMs;
    this.#sampledMs = nowMs;
  }

  /** Doubles the timeout, because a call that began at `startedMs` has timed out. Concurrent calls count once. */
  onTimeout(startedMs: number, nowMs: number): void {
    if (startedMs < this.#backedOffMs) return;
    this.#backedOffMs = nowMs;
    this.#backoff *= 2;
  }

  /** The timeout for a call that begins now. `marginMs`: the minimum allowance above the mean (G in the RFC). */
  timeoutMs(nowMs: number, marginMs = 0): number {
    const limitMs = this.#isProvisional && this.isStale(nowMs) ? this.#startTimeoutMsMax : TIMEOUT_MS_MAX;
    const boundMs = Math.min(this.#boundMs(nowMs, TIMEOUT_DEVIATIONS, marginMs), limitMs);
    const timeoutMs = Math.max(this.#timeoutMsMin, boundMs) * this.#backoff;
    return Math.min(timeoutMs, Math.max(TIMEOUT_MS_MAX, this.#timeoutMsMin));
  }

  /** A latency that about 95 % of replies stay below. Undefined if the estimate is stale. */
  tailMs(nowMs: number): number | undefined {
    return this.isStale(nowMs) ? undefined : this.#boundMs(nowMs, TAIL_DEVIATIONS, TAIL_MARGIN * this.#meanMs);
  }

  #boundMs(nowMs: number, deviations: number, marginMs: number): number {
    const isRecent = nowMs - this.#sampledMs < RECENT_MS;
    const deviationMs = isRecent ? this.#deviationMs : Math.max(this.#deviationMs, this.#meanMs / 2);
    return this.#meanMs + Math.max(marginMs, deviations * deviationMs);
  }
}
