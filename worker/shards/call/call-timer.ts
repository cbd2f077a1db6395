// The only timer of a call. It is armed for the earliest of the events that the call waits for.

import type { Timers } from "../ports.ts";

export class CallTimer {
  readonly #timers: Timers;
  readonly #onDue: (dueMs: number) => void;
  #dueMs = Number.POSITIVE_INFINITY;
  #needsCall = false;
  #cancel: (() => void) | undefined;

  /** Calls `onDue` with the time for which the timer was armed. The clock may still show a slightly earlier time. */
  constructor(timers: Timers, onDue: (dueMs: number) => void) {
    this.#timers = timers;
    this.#onDue = onDue;
  }

  /** Arms the timer. It fires at `dueMs` or earlier. `isCalling`: the request has a call in flight. */
  arm(dueMs: number, nowMs: number, isCalling: boolean): void {
    // If the timer is due earlier, it stays. Arming it again when it fires costs less than replacing it at every step.
    // Race: a timer that was armed during a call may be shared between requests (shared-timers.ts). After the call has
    // ended, a shared timer no longer keeps this request alive, so it is replaced.
    if (this.#dueMs <= dueMs && (isCalling || !this.#needsCall)) return;
    this.#cancel?.();
    this.#dueMs = dueMs;
    this.#needsCall = isCalling;
    this.#cancel = this.#timers.after(Math.max(0, dueMs - nowMs), () => this.#fire(), isCalling);
  }

  cancel(): void {
    this.#cancel?.();
  }

  #fire(): void {
    const dueMs = this.#dueMs;
    this.#cancel = undefined;
    this.#dueMs = Number.POSITIVE_INFINITY;
    this.#onDue(dueMs);
  }
}
