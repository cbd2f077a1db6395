// Pure. The clock of the near cache. It never goes back, and it orders events within a millisecond, because a Worker's
// clock stands still while it computes.

/** The step of `tick`. It is small, but still exact when it is added to a Unix time. */
const TICK_MS = 2 ** -10;
/** A step back of up to this size is ignored, because one request's clock may be a little behind another's. */
const JITTER_MS_MAX = 50;

export class SteadyClock {
  readonly #read: () => number;
  #latestMs = Number.NEGATIVE_INFINITY;
  #setBackMs = Number.NEGATIVE_INFINITY;

  constructor(read: () => number) {
    this.#read = read;
  }

  /** When the platform's clock was last found to be behind. The age of any earlier time is unknown. */
  get setBackMs(): number {
    return this.#setBackMs;
  }

  now(): number {
    const readMs = this.#read();
    if (readMs < this.#latestMs - JITTER_MS_MAX) {
      this.#latestMs += TICK_MS;
      this.#setBackMs = this.#latestMs;
    }
    this.#latestMs = Math.max(this.#latestMs, readMs);
    return this.#latestMs;
  }

  /** Returns a time that is later than all earlier results. */
  tick(): number {
    this.#latestMs = this.now() + TICK_MS;
    return this.#latestMs;
  }
}
