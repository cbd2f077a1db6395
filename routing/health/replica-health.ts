// Pure. The health of a replica as reported to people and to repairs: alive, suspect or dead. The circuit breaker
// decides within milliseconds which replica to ask. This state must be reliable, so it changes more slowly in both
// directions.
//
//   alive ──(its breaker opens)──▶ suspect ──(for CONFIRM_MS, and CONFIRM_PINGS in a row got no answer)──▶ dead
//     ▲                               ▲  │                                                                   │
//     └──(it answers, for a hold)─────┼──┘◀───────────────────────(it answers)───────────────────────────────┘
//
// Each relapse within FLAP_WINDOW_MS doubles the hold. So a replica that comes and goes stays suspect, instead of
// becoming alive ten times a minute.

export type HealthState = "alive" | "suspect" | "dead";

/**
 * The shortest time for which a replica is suspect before it counts as dead. Longer than the restart of an object or a
 * deploy.
 */
export const CONFIRM_MS = 3_000;
/**
 * The fewest unanswered pings in a row after which a suspect replica counts as dead. The requests that opened the
 * breaker may all have failed with one broken connection. Pings are sent one after another, so two failures are better
 * evidence.
 */
export const CONFIRM_PINGS = 2;
export const HOLD_MS_MIN = 1_000;
export const HOLD_MS_MAX = 60_000;
/**
 * How long a replica must stay alive after a failure. If it fails again earlier, it is flapping, and its hold doubles.
 */
export const FLAP_WINDOW_MS = 120_000;

export class ReplicaHealth {
  #state: HealthState = "alive";
  /** When the replica last became suspect, or failed again while it was suspect. */
  #suspectedSinceMs = Number.NEGATIVE_INFINITY;
  #aliveSinceMs = Number.NEGATIVE_INFINITY;
  /** While suspect or dead: since when it answers again. Undefined if it does not answer. */
  #answersSinceMs: number | undefined;
  /** Unanswered pings in a row since it became suspect. */
  #pingsFailed = 0;
  #holdMs = HOLD_MS_MIN;

  get state(): HealthState {
    return this.#state;
  }

  /** Since when the replica has been in doubt. Valid only while it is suspect or dead. */
  get suspectedSinceMs(): number {
    return this.#suspectedSinceMs;
  }

  onPing(hasAnswered: boolean): void {
    this.#pingsFailed = hasAnswered ? 0 : this.#pingsFailed + 1;
  }

  /**
   * Updates the state. `isAnswering`: whether the replica's circuit breaker is closed. Returns whether the state has
   * changed.
   */
  observe(isAnswering: boolean, nowMs: number): boolean {
    const before = this.#state;
    if (isAnswering) this.#answers(nowMs);
    else this.#isSilent(nowMs);
    return this.#state !== before;
  }

  #answers(nowMs: number): void {
    if (this.#state === "alive") return;
    this.#answersSinceMs ??= nowMs;
    this.#state = "suspect";
    if (nowMs - this.#answersSinceMs < this.#holdMs) return;
    this.#state = "alive";
    this.#aliveSinceMs = nowMs;
    this.#answersSinceMs = undefined;
  }

  #isSilent(nowMs: number): void {
    if (this.#state === "alive") {
      const isFlapping = nowMs - this.#aliveSinceMs < FLAP_WINDOW_MS;
      this.#doubt(nowMs, isFlapping ? this.#holdMs * 2 : HOLD_MS_MIN);
    } else if (this.#answersSinceMs !== undefined) {
      this.#doubt(nowMs, this.#holdMs * 2);
    } else if (nowMs - this.#suspectedSinceMs >= CONFIRM_MS && this.#pingsFailed >= CONFIRM_PINGS) {
      this.#state = "dead";
    }
  }

  #doubt(nowMs: number, holdMs: number): void {
    this.#state = "suspect";
    this.#suspectedSinceMs = nowMs;
    this.#answersSinceMs = undefined;
    this.#pingsFailed = 0;
    this.#holdMs = Math.min(holdMs, HOLD_MS_MAX);
  }
}
