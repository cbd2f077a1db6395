// Pure. Counts the calls that a replica, or the platform in front of it, has refused as overloaded. The edge reports them
// with its next call, for the autopilot. The edge's own refusals never count.

/** Refusals are forgotten once the last one is this old. It is longer than an edge's pause after a refusal. */
export const REFUSALS_KEPT_MS = 4_000;

export class RefusalCount {
  #count = 0;
  #lastAt = Number.NEGATIVE_INFINITY;

  add(now: number): void {
    this.#count = (this.take(now) ?? 0) + 1;
    this.#lastAt = now;
  }

  /** Returns the recent refusals that no earlier call has returned. Undefined: there are none. */
  take(now: number): number | undefined {
    const count = this.#count;
    this.#count = 0;
    return count > 0 && now - this.#lastAt < REFUSALS_KEPT_MS ? count : undefined;
  }
}
