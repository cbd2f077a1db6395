// Limits the rows that all moves of a source read without a pause, so that heartbeats and requests run in between. It
// counts rows, because the platform's clock stands still while code runs. Platform-free.

import { pause } from "../../../common/time/in-time.ts";
import type { ReplicaTimers } from "../../../common/time/port.ts";

/** Number of reads after which a pause begins. The step that reaches this number is finished first. */
export const READS_PER_TURN = 1_024;
/** About as long as those reads take. */
const PAUSE_MS = 40;

export class ReadPace {
  readonly #timers: ReplicaTimers;
  #reads = 0;
  #pause: Promise<void> | undefined;

  constructor(timers: ReplicaTimers) {
    this.#timers = timers;
  }

  /** Runs `step` as soon as there is no pause, and counts what it adds to `counter`. */
  async run<T>(counter: { readonly reads: number }, step: () => T): Promise<T> {
    // Race: all waiting moves continue together, and the first of them may begin the next pause.
    while (this.#pause !== undefined) await this.#pause;
    const before = counter.reads;
    const result = step();
    this.#reads += counter.reads - before;
    if (this.#reads >= READS_PER_TURN) this.#pause = this.#rest();
    return result;
  }

  async #rest(): Promise<void> {
    await pause(PAUSE_MS, this.#timers);
    this.#reads = 0;
    this.#pause = undefined;
  }
}
