// The attempts of one call that are in flight. The first answer to any of them counts.

import { type Attempt, NEVER } from "./call-round.ts";

export class Attempts {
  #all: readonly Attempt[] = [];

  get all(): readonly Attempt[] {
    return this.#all;
  }

  get isEmpty(): boolean {
    return this.#all.length === 0;
  }

  /** When the next attempt counts as silent, or ends. */
  get nextDueMs(): number {
    return Math.min(
      NEVER,
      ...this.#all.map(({ silentAtMs, endsAtMs, isSilent }) => (isSilent ? endsAtMs : silentAtMs)),
    );
  }

  add(attempt: Attempt): void {
    this.#all = [...this.#all, attempt];
  }

  /** Ends the attempt. Returns false if the call has already gone on without it, and ignores its result. */
  settle(attempt: Attempt): boolean {
    if (!this.#all.includes(attempt)) return false;
    this.abandon([attempt]);
    return true;
  }

  /** Abandons the attempts whose time is up. Returns whether there were any. */
  expire(nowMs: number): boolean {
    const expired = this.#all.filter(({ endsAtMs }) => nowMs >= endsAtMs);
    for (const { window, startedMs } of expired) window?.onEnd(startedMs, nowMs);
    this.abandon(expired);
    return expired.length > 0;
  }

  /** Stops waiting for these attempts, by default for all. Their replies still count for the replicas' health. */
  abandon(attempts = this.#all): void {
    for (const { release } of attempts) release();
    this.#all = this.#all.filter((attempt) => !attempts.includes(attempt));
  }
}
