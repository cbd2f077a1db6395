// Pure. Counts calls in flight. If a client disconnects, the runtime drops its request without notice, and the
// request's calls never end. So calls are counted by time window, and only the current and the previous window count.

export class InFlight {
  readonly #windowMs: number;
  #current = { window: Number.NEGATIVE_INFINITY, calls: 0 };
  #previous = this.#current;

  /** A call that never ends counts for between one and two times `windowMs`. */
  constructor(windowMs: number) {
    this.#windowMs = windowMs;
  }

  /** Counts a call. Returns the function that ends it. Calling that again does nothing. */
  begin(nowMs: number): () => void {
    const window = Math.floor(nowMs / this.#windowMs);
    if (window > this.#current.window) [this.#previous, this.#current] = [this.#current, { window, calls: 0 }];
    const counter = this.#current;
    counter.calls += 1;
    let counted = 1;
    return () => {
      counter.calls -= counted;
      counted = 0;
    };
  }

  count(nowMs: number): number {
    const oldest = Math.floor(nowMs / this.#windowMs) - 1;
    return [this.#previous, this.#current].reduce((sum, { window, calls }) => sum + (window >= oldest ? calls : 0), 0);
  }
}
