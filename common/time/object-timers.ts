// The clock and all timers of one object. Platform-free.
//
// On Cloudflare, `Date.now()` never passes the object's earliest pending timer (workerd, `IoContext::now`). After a
// pause, a call can therefore see a time from before the pause. Such a reading is only a lower bound. With it, a leader
// would trust a leader lease that has ended, a follower would start its promise too early, and an expired value would
// be served.
//
// Invariant: `now()` is never earlier than the arrival of a call or reply that has read it before.
//
// - In a call or reply, `now()` never returns a reading that has reached a timer. It cancels these timers on the
//   platform, which releases the clock, and reads again. Their callbacks run right after the current code.
// - In a timer's callback, the platform shows the time for which the timer was set. Every call and reply that was
//   handled so far arrived before that time, or it would have cancelled the timer. So the callback acts as if it had run
//   on time and its messages were slow, which every protocol here tolerates.
//
// A timer that bypasses this class would hold the clock back unnoticed. biome.json forbids such timers in `durable/`.

import { BoundedTimers } from "./bounded-timers.ts";
import type { ReplicaTimers } from "./port.ts";

/** The shortest delay. A timer of 0 ms would be overdue at once, and run before the events that it should yield to. */
const DELAY_MS_MIN = 1;

interface Timer {
  readonly dueMs: number;
  /** Runs the callback, unless it has run or was cancelled. */
  readonly fire: () => void;
  readonly cancelOnPlatform: () => void;
}

export class ObjectTimers implements ReplicaTimers {
  readonly #platform: ReplicaTimers;
  readonly #mapError: (error: unknown) => unknown;
  /** The timers that are set on the platform, or wait for it in bounded-timers.ts. */
  readonly #pending = new Set<Timer>();
  /** No pending timer is due before this time. */
  #earliestMs = Number.POSITIVE_INFINITY;

  /** `platform`: the runtime's own clock and timers. Nothing else in the object may use them. */
  constructor(platform: ReplicaTimers, mapError = (error: unknown) => error) {
    this.#mapError = mapError;
    this.#platform = new BoundedTimers(platform);
  }

  now(): number {
    let nowMs = this.#platform.now();
    // Loops because, after the due timers are cancelled, the next pending timer may hold the clock back.
    while (nowMs >= this.#earliestMs) {
      this.#fireDue(nowMs);
      nowMs = this.#platform.now();
    }
    return nowMs;
  }

  /** Reads the clock for telemetry. It fires no timer, so the reading is only a lower bound. */
  peek(): number {
    return this.#platform.now();
  }

  /** Records that a call has arrived. Needed if the call may wait for a timer before it first reads the clock. */
  noteArrival(): void {
    this.now();
  }

  after(ms: number, run: () => void): () => void {
    // Rounds up, because the platform drops fractions. A timer that fired before its deadline would be set again and
    // again, each time for 0 ms, and would stop the clock.
    const delayMs = Math.max(DELAY_MS_MIN, Math.ceil(ms));
    let isOver = false;
    const fire = (): void => {
      if (isOver) return;
      isOver = true;
      this.#pending.delete(timer);
      try {
        run();
      } catch (error) {
        throw this.#mapError(error);
      }
    };
    const timer: Timer = { dueMs: this.now() + delayMs, fire, cancelOnPlatform: this.#platform.after(delayMs, fire) };
    this.#pending.add(timer);
    this.#earliestMs = Math.min(this.#earliestMs, timer.dueMs);
    return () => {
      isOver = true;
      if (this.#pending.delete(timer)) timer.cancelOnPlatform();
    };
  }

  /** Takes the timers that are due off the platform, and runs them in order once the current code has ended. */
  #fireDue(nowMs: number): void {
    const due: Timer[] = [];
    this.#earliestMs = Number.POSITIVE_INFINITY;
    for (const timer of this.#pending) {
      if (timer.dueMs <= nowMs) due.push(timer);
      else this.#earliestMs = Math.min(this.#earliestMs, timer.dueMs);
    }
    for (const timer of due.sort((left, right) => left.dueMs - right.dueMs)) {
      this.#pending.delete(timer);
      timer.cancelOnPlatform();
      queueMicrotask(timer.fire);
    }
  }
}
