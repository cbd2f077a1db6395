// Admits the calls of all sources to a target's log, in order of arrival. Platform-free.
//
// Invariant: the calls under way add up to at most one full call (call-size.ts). Heartbeats and clients' writes wait
// behind them. If an append takes a follower too long, it is sent again, and the group falls into repeated elections.

import type { ReplicaTimers } from "../../../common/time/port.ts";

/** Maximum size of the calls that wait, in full calls. It bounds their memory. */
export const WAITING_CALLS_MAX = 4;
/**
 * A finished call keeps its share of the gate for as long again as it took, within these limits. That leaves half of
 * the time to clients.
 */
const REST_MS = { min: 10, max: 1_000 };

interface Call {
  readonly share: number;
  start(): void;
}

export class ImportGate {
  readonly #timers: ReplicaTimers;
  readonly #waiting = new Set<Call>();
  readonly #admitted = new Set<Call>();

  constructor(timers: ReplicaTimers) {
    this.#timers = timers;
  }

  /**
   * Runs `work` once the call is admitted. Resolves with undefined, and does not run it, if too many calls are waiting
   * or `waitMs` passes first.
   */
  run<T>(share: number, waitMs: number, work: () => Promise<T>): Promise<T | undefined> {
    if (sumOf(this.#waiting) + Math.min(share, WAITING_CALLS_MAX) > WAITING_CALLS_MAX)
      return Promise.resolve(undefined);
    return new Promise((resolve) => {
      const cancel = this.#timers.after(waitMs, () => {
        this.#waiting.delete(call);
        resolve(undefined);
        this.#admit();
      });
      const start = () => {
        cancel();
        resolve(this.#work(call, work));
      };
      const call: Call = { share, start };
      this.#waiting.add(call);
      this.#admit();
    });
  }

  #admit(): void {
    for (const call of this.#waiting) {
      if (this.#admitted.size > 0 && sumOf(this.#admitted) + call.share > 1) return;
      this.#waiting.delete(call);
      this.#admitted.add(call);
      call.start();
    }
  }

  async #work<T>(call: Call, work: () => Promise<T>): Promise<T> {
    const startMs = this.#timers.now();
    try {
      return await work();
    } finally {
      const restMs = Math.min(Math.max(this.#timers.now() - startMs, REST_MS.min), REST_MS.max);
      this.#timers.after(restMs, () => {
        this.#admitted.delete(call);
        this.#admit();
      });
    }
  }
}

function sumOf(calls: ReadonlySet<Call>): number {
  return [...calls].reduce((sum, { share }) => sum + share, 0);
}
