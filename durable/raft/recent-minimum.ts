// Pure. The minimum of recent values, in constant space. Keeps one minimum for the current window of values and one for
// the window before.

/** Number of values in one window. A minimum is forgotten after 64 to 128 further values. */
const WINDOW = 64;

export class RecentMinimum {
  #before = Number.POSITIVE_INFINITY;
  #now = Number.POSITIVE_INFINITY;
  #count = 0;

  /** The smallest recent value. Infinite before the first value. */
  get value(): number {
    return Math.min(this.#before, this.#now);
  }

  note(value: number): void {
    this.#now = Math.min(this.#now, value);
    this.#count += 1;
    if (this.#count < WINDOW) return;
    this.#before = this.#now;
    this.#now = Number.POSITIVE_INFINITY;
    this.#count = 0;
  }
}
