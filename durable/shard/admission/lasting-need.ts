// Pure. Tells a lasting load from a burst. A need for more shards has lasted if the load was at least half of the rate
// that caused it, for `lastingMs` within `historyMs`. So the top of a peak counts, but a burst on top of a steady load
// does not.
//
// Rates are per slot here, so that a resize does not change them. The resize that a load causes restarts the load
// meter, and would lower a rate for the whole shard.

import type { LoadDemand } from "../../../routing/autopilot/demand.ts";
import type { Thresholds } from "../../../routing/autopilot/thresholds.ts";

interface Window {
  readonly index: number;
  /** Calls per second and slot. */
  rate: number;
  /** The need that was measured in this window, and the rate that caused it. */
  need?: { readonly shards: number; readonly rate: number };
}

export class LastingNeed {
  readonly #thresholds: Thresholds;
  /** The windows of the last `historyMs` that have had a call, oldest first. */
  #windows: Window[] = [];

  constructor(thresholds: Thresholds) {
    this.#thresholds = thresholds;
  }

  /** `slots`: the shard's number of slots. At least 1. */
  noteCall(slots: number, now: number): void {
    this.#windowAt(now).rate += 1_000 / this.#thresholds.windowMs / slots;
  }

  /** Notes that a load needs `shards`, and returns the greatest recent need that has lasted. */
  noteNeed({ calls, latest, slots }: LoadDemand, shards: number, now: number): number {
    const { lastingMs, windowMs } = this.#thresholds;
    this.#windowAt(now).need = { shards, rate: Math.max(calls, latest) / slots };
    const rates = this.#windows.map(({ rate }) => rate).sort((one, other) => other - one);
    const sustained = rates[Math.ceil(lastingMs / windowMs) - 1] ?? 0;
    return Math.max(...this.#windows.map(({ need }) => (need && need.rate <= 2 * sustained ? need.shards : 1)));
  }

  #windowAt(now: number): Window {
    const { historyMs, windowMs } = this.#thresholds;
    const index = Math.floor(now / windowMs);
    const last = this.#windows.at(-1);
    if (last?.index === index) return last;
    const window = { index, rate: 0 };
    // A clock that was set back discards the windows of its future.
    const recent = this.#windows.filter((one) => one.index < index && (index - one.index) * windowMs < historyMs);
    this.#windows = [...recent, window];
    return window;
  }
}
