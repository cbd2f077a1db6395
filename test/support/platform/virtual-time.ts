// One simulated clock for the platform, the client and the test. It only advances while the test waits for something.

import { AsyncLocalStorage } from "node:async_hooks";
import { ManualClock, settle } from "../manual-clock.ts";
import { hasRealWork } from "../real-work.ts";
import { seedRandomness } from "./randomness.ts";

/** A wait that has lasted this many timers never ends. */
const STEPS_MAX = 2_000_000;

export class VirtualTime {
  readonly #clock = new ManualClock();
  /** Rejects each promise that the test or its client waits for, with the step at which the wait began. */
  readonly #waits = new Map<(error: unknown) => void, number>();
  #steps = 0;
  #isRunning = false;

  get nowMs(): number {
    return this.#clock.nowMs;
  }

  /** Counts the timers that have fired. */
  get steps(): number {
    return this.#steps;
  }

  /** Sets a timer of the platform, which does not make time advance. Returns a function that cancels it. */
  after(ms: number, run: () => void): () => void {
    return this.#clock.after(ms, run);
  }

  /** Advances time until the promise settles. Rejects if no timer is left that could settle it. */
  until<T>(promise: Promise<T>): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      this.#waits.set(reject, this.#steps);
      promise.finally(() => this.#waits.delete(reject)).then(resolve, reject);
      if (!this.#isRunning) void this.#run();
    });
  }

  pass(ms: number): Promise<void> {
    return this.until(new Promise((resolve) => this.after(ms, resolve)));
  }

  /** Puts the process's clocks, timers and randomness under this object's control. Returns the undo function. */
  install(seed: number): () => void {
    const real = { setTimeout, clearTimeout, setInterval, clearInterval, Date };
    const realMethods = [Date.now, performance.now, AbortSignal.timeout] as const;
    const clear = (timer?: { cancel?: () => void }) =>
      timer?.cancel === undefined ? real.clearTimeout(timer as never) : timer.cancel();
    const restoreRandomness = seedRandomness(seed);
    Object.assign(globalThis, {
      setTimeout: (run: (...args: unknown[]) => void, ms = 0, ...args: unknown[]) =>
        this.#clientTimer(ms, () => run(...args)),
      Date: new Proxy(Date, {
        construct: (target, args, type) => Reflect.construct(target, args.length > 0 ? args : [Date.now()], type),
      }),
      setInterval: (run: () => void, ms: number) => this.#interval(ms, run),
      clearTimeout: clear,
      clearInterval: clear,
    });
    Date.now = () => Math.floor(this.nowMs);
    performance.now = () => this.nowMs;
    AbortSignal.timeout = (ms) => {
      const controller = new AbortController();
      const abort = () => controller.abort(new DOMException("The operation timed out.", "TimeoutError"));
      // The listeners run in the invocation that has made the signal.
      this.after(ms, AsyncLocalStorage.bind(abort));
      return controller.signal;
    };
    return () => {
      this.#waits.clear();
      Object.assign(globalThis, real);
      [Date.now, performance.now, AbortSignal.timeout] = realMethods;
      restoreRandomness();
    };
  }

  /** An interval never ends by itself, so it does not make time advance. */
  #interval(ms: number, run: () => void) {
    const tick = () => {
      timer.cancel = this.after(ms, tick);
      run();
    };
    const timer = { cancel: this.after(ms, tick) };
    return timer;
  }

  #clientTimer(ms: number, run: () => void) {
    const { promise, resolve } = Promise.withResolvers<void>();
    const start = () =>
      this.after(ms, () => {
        resolve();
        run();
      });
    let cancel = start();
    this.until(promise).catch(() => undefined);
    return {
      cancel() {
        resolve();
        cancel();
      },
      refresh() {
        cancel();
        cancel = start();
      },
    };
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    try {
      await settle();
      while (this.#waits.size > 0) {
        if (hasRealWork()) {
          await settle();
          continue;
        }
        const [oldest = 0] = ++this.#steps % 1_024 === 0 ? this.#waits.values() : [this.#steps];
        if (this.#steps - oldest >= STEPS_MAX || !(await this.#clock.step()))
          throw new Error("the test waits for ever");
      }
    } catch (error) {
      for (const reject of this.#waits.keys()) reject(error);
      this.#waits.clear();
    }
    this.#isRunning = false;
  }
}
