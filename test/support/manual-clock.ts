// Time that moves when a test says so. Timers run in order; after each one every promise that can settle has settled.

import { TimerQueue } from "./timer-queue.ts";

/** Vitest's fake timers replace the global. */
const { setImmediate } = globalThis;

/** Lets every promise that can settle do so. */
export function settle(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/** Waiting for something for longer than this, in the clock's time, means that it does not come. */
const TIMEOUT_MS = 30_000;

export class ManualClock {
  nowMs: number;
  readonly #timers = new TimerQueue();

  constructor(startMs = 1_700_000_000_000) {
    this.nowMs = startMs;
  }

  /** Counts all timers that were ever started. */
  get started(): number {
    return this.#timers.added;
  }

  get pending(): number {
    return this.#timers.pending;
  }

  readonly now = (): number => this.nowMs;

  /** Returns a function that cancels. */
  readonly after = (ms: number, run: () => void): (() => void) => this.#timers.add(this.nowMs + Math.max(0, ms), run);

  async pass(ms: number): Promise<void> {
    const untilMs = this.nowMs + ms;
    await settle();
    while (this.#runNext(untilMs)) await settle();
    this.nowMs = untilMs;
  }

  /** Lets time pass until the promise settles, and returns its result. */
  async until<T>(promise: T | Promise<T>): Promise<T> {
    let isSettled = false;
    const watched = Promise.resolve(promise).finally(() => {
      isSettled = true;
    });
    watched.catch(() => undefined);
    await this.when(() => isSettled, "nothing is left to happen that could settle this");
    return watched;
  }

  /** Lets time pass until the condition holds. */
  async when(condition: () => boolean, failure?: string): Promise<void> {
    await settle();
    const giveUpMs = this.nowMs + TIMEOUT_MS;
    while (!condition()) {
      if (!this.#runNext(giveUpMs)) throw new Error(failure ?? `it never came to: ${condition}`);
      await settle();
    }
  }

  /** Runs the next timer. Returns false if there is none. */
  async step(): Promise<boolean> {
    const hasRun = this.#runNext(Number.POSITIVE_INFINITY);
    if (hasRun) await settle();
    return hasRun;
  }

  #runNext(untilMs: number): boolean {
    const timer = this.#timers.take(untilMs);
    if (timer === undefined) return false;
    this.nowMs = Math.max(this.nowMs, timer.atMs);
    timer.run();
    return true;
  }
}
