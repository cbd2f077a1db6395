// Pure. Estimates how certain it is that a silent replica is gone: an accrual failure detector (Hayashibara, Défago,
// Yared and Katayama, "The φ accrual failure detector", 2004). φ = 1 means that a live replica is this silent once in
// ten times, φ = 3 once in a thousand times. The caller chooses the threshold.
//
// The paper watches heartbeats that arrive at a steady rate. Here there are none, and the silence of a replica that is
// not asked means nothing. So the detector measures how long at least one call (a request or a ping) has waited since
// the last answer. It compares that time with how long answers usually take. Calls that wait at the same time count
// once: a hundred calls in one pause are one piece of evidence.
//
//   calls    ├──────x            ├────────x      x: given up, or overtaken by another replica's answer
//                ├────x
//   silence  ├────────┤     +    ├────────┤      an answer sets it back to nothing
//
// Answer times are assumed to be exponentially distributed, as in Cassandra. This needs only the mean, and is more
// patient than the paper's normal distribution.

/** The part of each silence that does not count: the longest garbage collection seen. */
export const PAUSE_MS = 190;
/**
 * The lowest mean answer time, which is also assumed before the first measurement. Shorter times depend on the
 * scheduler and not on the replica.
 */
export const MEAN_MS_MIN = 5;
/**
 * The longest answer time that enters the mean. Slower answers count as this long: they include time in which the
 * replica waited for an election or a log position, and would delay the detection of a dead replica. If the mean is
 * this long, φ reaches 8 after 3 s of silence. A round trip around the world takes 0.3 s.
 */
export const ANSWER_MS_MAX = 150;
/** Share of the newest answer in the mean. */
const SMOOTHING = 0.1;

export class SilenceDetector {
  #meanMs = MEAN_MS_MIN;
  #isMeasured = false;
  #silentMs = 0;
  /**
   * Waiting time before this moment is not counted again: it is already in `#silentMs`, or an answer has followed it.
   */
  #countedUntilMs = Number.NEGATIVE_INFINITY;

  /** Notes an answer of the replica. `latencyMs`: absent if it was not measured. */
  onAnswer(latencyMs?: number): void {
    this.#silentMs = 0;
    if (latencyMs === undefined) return;
    const weight = this.#isMeasured ? SMOOTHING : 1;
    this.#isMeasured = true;
    const answerMs = Math.min(latencyMs, ANSWER_MS_MAX);
    this.#meanMs = Math.max(MEAN_MS_MIN, this.#meanMs + weight * (answerMs - this.#meanMs));
  }

  /**
   * Notes that a request or ping that began at `startedMs` has no answer yet. Must be called at least once for each of
   * them.
   */
  onSilence(startedMs: number, nowMs: number): void {
    this.#silentMs += Math.max(0, nowMs - Math.max(startedMs, this.#countedUntilMs));
    this.#countedUntilMs = Math.max(this.#countedUntilMs, nowMs);
  }

  /** Sets the silence back to zero, because the caller has reacted to it. */
  restart(nowMs: number): void {
    this.#silentMs = 0;
    this.#countedUntilMs = Math.max(this.#countedUntilMs, nowMs);
  }

  get phi(): number {
    return Math.max(0, this.#silentMs - PAUSE_MS) / (this.#meanMs * Math.LN10);
  }
}
