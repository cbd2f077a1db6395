// Pure. Computes how long to wait for one replica before its silence means something, like TCP's retransmission timer
// (RFC 6298). The wait follows the mean of the answer times and their deviation. So it is long for a distant replica,
// and short for a near one.

/** The constants of the RFC, section 2.3: alpha, beta and K. */
const MEAN_GAIN = 1 / 8;
const DEVIATION_GAIN = 1 / 4;
const DEVIATIONS = 4;

/** The longest wait (section 2.5). Six times the longest round trip between two regions. */
export const TIMEOUT_MS_MAX = 2_000;

/**
 * How long the last answer counts as recent. After that, the deviation is reset as after a first measurement: the
 * replica's group may have gone to sleep, and its next answer then takes a few round trips more. HALO_QUIESCE_MS cannot
 * be shorter than this.
 */
export const RECENT_MS = 500;

export class AnswerTimer {
  readonly #leastMs: number;
  #meanMs: number;
  #deviationMs: number;
  #isMeasured = false;
  #answeredMs = Number.NEGATIVE_INFINITY;
  #backoff = 1;
  #backedOffMs = Number.NEGATIVE_INFINITY;

  /** `leastMs`: the shortest wait. `guessMs`: the assumed answer time until one is measured. */
  constructor(leastMs: number, guessMs: number) {
    this.#leastMs = leastMs;
    this.#meanMs = guessMs;
    this.#deviationMs = guessMs / 2;
  }

  /** Mean answer time in milliseconds. Before the first answer, it is the assumed time. */
  get meanMs(): number {
    return this.#meanMs;
  }

  onAnswer(latencyMs: number, nowMs: number): void {
    this.#answeredMs = nowMs;
    this.#backoff = 1;
    if (!this.#isMeasured) {
      this.#isMeasured = true;
      this.#meanMs = latencyMs;
      this.#deviationMs = latencyMs / 2;
      return;
    }
    this.#deviationMs += DEVIATION_GAIN * (Math.abs(this.#meanMs - latencyMs) - this.#deviationMs);
    this.#meanMs += MEAN_GAIN * (latencyMs - this.#meanMs);
  }

  /**
   * Notes that a request that began at `startedMs` got no answer within its wait. Doubles the next waits. Requests that
   * wait at the same time count once.
   */
  onSilence(startedMs: number, nowMs: number): void {
    if (startedMs < this.#backedOffMs) return;
    this.#backedOffMs = nowMs;
    this.#backoff *= 2;
  }

  /**
   * How long a call that begins now should wait, in milliseconds. `grainMs`: variation that is always possible, however
   * steady the answers were (G in the RFC).
   */
  timeoutMs(nowMs: number, grainMs = 0): number {
    const isRecent = nowMs - this.#answeredMs < RECENT_MS;
    const deviationMs = isRecent ? this.#deviationMs : Math.max(this.#deviationMs, this.#meanMs / 2);
    const timeoutMs =
      Math.max(this.#leastMs, this.#meanMs + Math.max(grainMs, DEVIATIONS * deviationMs)) * this.#backoff;
    return Math.min(timeoutMs, Math.max(TIMEOUT_MS_MAX, this.#leastMs));
  }
}
