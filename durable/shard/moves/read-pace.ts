// Limits the rows that all moves of a source read without a pause, so that heartbeats and requests run in between. It
// counts rows, because the platform's clock stands still while code runs. Platform-free.

import { pause } from "../../../common/time/in-time.ts";
import type { ReplicaTimers } from "../../../common/time/port.ts";

/** Number of reads after which a pause begins. The step that reaches this number is finished first. */
export const READS_PER_TURN = 1_024;
/** The shortest pause is about as long as those reads take on an idle machine. The longest keeps a move going. */
const PAUSE_MS = { min: 40, max: 1_000 };
/**
 * A pause lasts this many of the shard's commits, so that a write passes between two turns. A fixed pause is too short
 * if the machine is slow, or if several sources share its thread. Their reads then make all commits slower.
 */
const PAUSE_PER_COMMIT = 2;
/**
 * How long the commit time from `noteCommit` affects the pauses. After that only the mean does, because that one commit
 * may have been an outlier.
 */
const SAMPLE_MS = 5_000;

interface Load {
  /** Returns the mean time of the shard's commits. */
  readonly commitMs: () => number;
  /** Returns whether changes to a moving slot are piling up. Longer pauses would keep that move from catching up. */
  readonly hasBacklog: () => boolean;
}

export class ReadPace {
  readonly #timers: ReplicaTimers;
  readonly #load: Load;
  #reads = 0;
  #pause: Promise<void> | undefined;
  #sample = { commitMs: 0, untilMs: 0 };

  constructor(timers: ReplicaTimers, load: Load) {
    this.#timers = timers;
    this.#load = load;
  }

  /** Notes the time of a commit that has just ended. The mean lags behind it, and a new leader has no mean yet. */
  noteCommit(commitMs: number): void {
    this.#sample = { commitMs, untilMs: this.#timers.now() + SAMPLE_MS };
  }

  /** Runs `step` as soon as there is no pause, and counts what it adds to `counter`. */
  async run<T>(counter: { readonly reads: number }, step: () => T): Promise<T> {
    // Checks again after each pause. All waiting moves continue together, and the first of them may begin the next
    // pause.
    while (this.#pause !== undefined) await this.#pause;
    const before = counter.reads;
    const result = step();
    this.#reads += counter.reads - before;
    if (this.#reads >= READS_PER_TURN) this.#pause = this.#rest();
    return result;
  }

  async #rest(): Promise<void> {
    await pause(this.#pauseMs(), this.#timers);
    this.#reads = 0;
    this.#pause = undefined;
  }

  #pauseMs(): number {
    if (this.#load.hasBacklog()) return PAUSE_MS.min;
    const sampleMs = this.#timers.now() < this.#sample.untilMs ? this.#sample.commitMs : 0;
    const commitMs = Math.max(this.#load.commitMs(), sampleMs);
    return Math.min(Math.max(PAUSE_PER_COMMIT * commitMs, PAUSE_MS.min), PAUSE_MS.max);
  }
}
