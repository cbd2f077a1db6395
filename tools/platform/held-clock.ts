// An object's clock and timers as Cloudflare runs them, which local workerd does not. The clock never passes the earliest
// timer that is pending or running, and timers are set from that clock (workerd, `IoContext::now` and
// `TimeoutManagerImpl::setTimeoutImpl`).

import type { ReplicaTimers } from "../../common/time/port.ts";

export interface Machine {
  /** The machine's real time, in whole milliseconds. */
  now(): number;
  /** Calls `run` after `ms`, or later. Returns a function that cancels. */
  after(ms: number, run: () => void): () => void;
  /** Identifies the current event. It stays the same while the event's promises settle. */
  event(): unknown;
  /** Whether pending timers hold the clock back. If false, it shows real time, as in local workerd. Default: true. */
  readonly isHeldBack?: boolean | undefined;
}

export class HeldClock implements ReplicaTimers {
  readonly #machine: Machine;
  readonly #pending = new Set<{ readonly dueMs: number }>();
  #running: { readonly dueMs: number; readonly event: unknown } | undefined;

  constructor(machine: Machine) {
    this.#machine = machine;
  }

  /** Number of timers that have neither fired nor been cancelled. */
  get pending(): number {
    return this.#pending.size;
  }

  now(): number {
    let nowMs = this.#machine.now();
    if (this.#machine.isHeldBack === false) return nowMs;
    for (const { dueMs } of this.#pending) nowMs = Math.min(nowMs, dueMs);
    const running = this.#running;
    return running !== undefined && running.event === this.#machine.event() ? Math.min(nowMs, running.dueMs) : nowMs;
  }

  after(ms: number, run: () => void): () => void {
    const timer = { dueMs: this.now() + Math.max(0, Math.trunc(ms)) };
    this.#pending.add(timer);
    const cancel = this.#machine.after(Math.max(0, timer.dueMs - this.#machine.now()), () => {
      if (!this.#pending.delete(timer)) return;
      this.#running = { dueMs: timer.dueMs, event: this.#machine.event() };
      run();
    });
    return () => {
      if (this.#pending.delete(timer)) cancel();
    };
  }
}
