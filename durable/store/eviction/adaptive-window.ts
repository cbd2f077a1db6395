// Pure. Decides how much of the storage is protected for new values, whatever their popularity. A large share is best
// if keys live briefly, a small one if the same keys stay popular. The hit ratio shows which is the case. The share
// changes in steps. As long as the ratio improves, the next step has the same direction; when the ratio gets worse, the
// opposite one (Einziger, Eytan, Friedman, Manes 2018).

const SHARE_START = 0.05;
const SHARE_MIN = 0.01;
const SHARE_MAX = 0.8;
const STEP_START = 0.0625;
/** Length of a step relative to the one before. Steps get shorter, so that the share settles. */
const STEP_DECAY = 0.98;
/** Change of the hit ratio above which steps start at full length again, because clients' requests have changed. */
const RESTART_CHANGE = 0.05;
/**
 * Number of reads between two steps, for each key in the shard. A step also waits for at least READS_MIN reads, so that
 * the hit ratio is meaningful.
 */
const READS_PER_KEY = 4;
const READS_MIN = 10_000;

export class AdaptiveWindow {
  /** Protected share of the keys, from 0 to 1. */
  share = SHARE_START;
  #step = STEP_START;
  #hits = 0;
  #reads = 0;
  #lastRatio = 0;

  /** Counts a read. `keys`: number of keys in the shard. */
  note(isHit: boolean, keys: number): void {
    this.#reads += 1;
    if (isHit) this.#hits += 1;
    if (this.#reads >= READS_MIN && this.#reads >= keys * READS_PER_KEY) this.#climb();
  }

  #climb(): void {
    const ratio = this.#hits / this.#reads;
    if (ratio < this.#lastRatio) this.#step = -this.#step;
    const isNew = Math.abs(ratio - this.#lastRatio) > RESTART_CHANGE;
    this.#step = isNew ? Math.sign(this.#step) * STEP_START : this.#step * STEP_DECAY;
    this.share = Math.min(SHARE_MAX, Math.max(SHARE_MIN, this.share + this.#step));
    this.#lastRatio = ratio;
    this.#hits = 0;
    this.#reads = 0;
  }
}
