// The clock of a test Halo: the system time plus the time that the test has skipped. It manages its own timers, and
// arms a real timer only while a request is in flight. So an idle test Halo does not keep the process alive.

/** The clock of a test Halo. It follows `Date.now()`, including under fake timers. Only `clear()` sets it back. */
export interface TestClock {
  /**
   * Returns milliseconds since the Unix epoch, like `Date.now()`.
   *
   * @example
   * ```ts
   * import { createTestHalo } from "halo-cache/testing";
   *
   * const halo = createTestHalo();
   * await halo.set("code", "1234", { expiresAt: halo.clock.now() + 60_000 });
   * ```
   */
  now(): number;
  /**
   * Advances the clock by `ms` milliseconds. Values, locks and rate limit windows expire as if that time had passed.
   * `Date.now()` and the client's deadlines do not change.
   *
   * @throws {RangeError} If `ms` is negative or not finite.
   * @example
   * ```ts
   * import { createTestHalo } from "halo-cache/testing";
   *
   * const halo = createTestHalo();
   * await halo.set("code", "1234", { ttlMs: 60_000 });
   * halo.clock.advance(60_000);
   * console.log(await halo.get("code")); // undefined
   * ```
   */
  advance(ms: number): void;
}

interface Timer {
  readonly atMs: number;
  readonly run: () => void;
}

export class SkippingClock {
  /** `Date.now()` when this clock last caught up with it. */
  #machineMs = Date.now();
  #nowMs = this.#machineMs;
  readonly #timers = new Set<Timer>();
  #requests = 0;
  #alarm: { readonly atMs: number; readonly id: ReturnType<typeof setTimeout> } | undefined;

  get nowMs(): number {
    this.#catchUp();
    return this.#nowMs;
  }

  advance(ms: number): void {
    if (!(ms >= 0 && ms < Number.POSITIVE_INFINITY)) {
      throw new RangeError(`clock.advance(${ms}): expected milliseconds, 0 or more`);
    }
    this.#catchUp();
    this.#runUntil(this.#nowMs + ms);
  }

  /** The time as the cluster sees it. As in Workers, it does not advance during synchronous execution. */
  readonly now = (): number => this.#nowMs;

  /** Calls `run` after `ms` milliseconds of this clock. Returns a function that cancels the timer. */
  after(ms: number, run: () => void): () => void {
    const timer = { atMs: this.#nowMs + ms, run };
    this.#timers.add(timer);
    this.#setAlarm();
    return () => this.#timers.delete(timer);
  }

  /**
   * Runs a request and fires timers as they become due. Between requests, timers wait for the next use of the clock.
   */
  async during<T>(request: () => Promise<T>): Promise<T> {
    this.#catchUp();
    this.#requests++;
    this.#setAlarm();
    try {
      return await request();
    } finally {
      this.#requests--;
      if (this.#requests === 0) this.#stopAlarm();
    }
  }

  #catchUp(): void {
    const passedMs = this.#passedMs();
    this.#machineMs = Date.now();
    this.#runUntil(this.#nowMs + passedMs);
  }

  /** Milliseconds since this clock last caught up. Never negative, although a test may set the machine's date back. */
  #passedMs(): number {
    return Math.max(0, Date.now() - this.#machineMs);
  }

  /**
   * Moves the time to `endMs`, and runs each timer on the way at its own time. A replica that missed its timers would
   * believe that it had been frozen.
   */
  #runUntil(endMs: number): void {
    for (let next = this.#next(); next !== undefined && next.atMs <= endMs; next = this.#next()) {
      this.#timers.delete(next);
      this.#nowMs = next.atMs;
      next.run();
    }
    this.#nowMs = endMs;
    this.#setAlarm();
  }

  #next(): Timer | undefined {
    let next: Timer | undefined;
    for (const timer of this.#timers) if (next === undefined || timer.atMs < next.atMs) next = timer;
    return next;
  }

  #setAlarm(): void {
    const next = this.#requests === 0 ? undefined : this.#next();
    if (next === undefined || (this.#alarm !== undefined && this.#alarm.atMs <= next.atMs)) return;
    this.#stopAlarm();
    const ring = () => {
      this.#alarm = undefined;
      this.#catchUp();
    };
    const waitMs = next.atMs - this.#nowMs - this.#passedMs();
    this.#alarm = { atMs: next.atMs, id: setTimeout(ring, Math.max(0, waitMs)) };
  }

  #stopAlarm(): void {
    if (this.#alarm !== undefined) clearTimeout(this.#alarm.id);
    this.#alarm = undefined;
  }
}
