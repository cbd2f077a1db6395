// One direction of the network between two processes: whether bytes pass, and with which delay. All connections between
// the two processes use the same route. Delays are measured on the machine's monotonic clock.

export class Route {
  readonly #distanceMs: number;
  #isCut = false;
  #slowedByMs = 0;
  readonly #watchers = new Set<() => void>();

  /** `distanceMs`: the delay while nothing is wrong. */
  constructor(distanceMs = 0) {
    this.#distanceMs = distanceMs;
  }

  get isCut(): boolean {
    return this.#isCut;
  }

  get delayMs(): number {
    return this.#distanceMs + this.#slowedByMs;
  }

  /** Holds everything that is sent from now on, as TCP does while it retransmits. */
  cut(): void {
    this.#isCut = true;
  }

  /** Ends the cut. The held bytes arrive late and in order. */
  join(): void {
    this.#isCut = false;
    for (const watcher of [...this.#watchers]) watcher();
  }

  /** Delays everything that is sent from now on by so much more than the distance. 0: ends that. */
  slow(ms: number): void {
    this.#slowedByMs = ms;
  }

  /** Calls `watcher` at the end of each cut. Returns a function that removes it. */
  onJoin(watcher: () => void): () => void {
    this.#watchers.add(watcher);
    return () => this.#watchers.delete(watcher);
  }
}
