// Lets callers wait until a key changes. These callers have missed a value, and another caller holds its fill lease.
// Platform-free.

import type { ReplicaTimers } from "../../../common/time/port.ts";
import type { Mutation, Outcome } from "../../store/command.ts";
import { commandOf, isKeyMutation } from "../../store/commands/table.ts";
import { unlockedBy } from "../../store/commands/transaction-steps.ts";
import { Shares } from "../../store/state/shares.ts";

/** Maximum number of callers that wait at the same time. */
export const WATCHERS_MAX = 10_000;

export class KeyWatch {
  readonly #waiting = new Map<string, Set<() => void>>();
  readonly #shares = new Shares(WATCHERS_MAX);
  size = 0;
  /** A counter that grows with every change that may wake a caller. */
  seen = 0;

  /**
   * Resolves with true when the key may have changed since `seen`, and after `waitMs` at the latest. Resolves with
   * false at once if `waitMs` is 0 or this `owner` has too many waiting callers (shares.ts).
   *
   * The caller passes the value that `seen` had when it read the key. It starts to wait in a later turn, so it would
   * otherwise miss a change in between.
   */
  wait(key: string, seen: number, waitMs: number, timers: ReplicaTimers, owner?: string): Promise<boolean> {
    if (seen !== this.seen) return Promise.resolve(true);
    if (waitMs <= 0 || !this.#shares.hasCapacity(owner)) return Promise.resolve(false);
    return new Promise((resolve) => {
      const waiting = this.#waiting.get(key) ?? new Set();
      this.#waiting.set(key, waiting);
      const done = (): void => {
        cancel();
        if (!waiting.delete(done)) return;
        this.size--;
        this.#shares.giveBack(owner);
        if (waiting.size === 0) this.#waiting.delete(key);
        resolve(true);
      };
      const cancel = timers.after(waitMs, done);
      waiting.add(done);
      this.size++;
      this.#shares.take(owner);
    });
  }

  /**
   * Wakes the callers that wait for keys which `mutations` have changed. Called when these mutations were just applied.
   */
  applied(mutations: readonly Mutation[], outcomes: readonly Outcome[] = []): void {
    this.seen++;
    if (this.size === 0) return;
    for (const key of unlockedBy(outcomes)) this.#wakeKey(key);
    for (const logged of mutations) {
      const mutation = logged.kind === "decide" ? logged.transaction : logged;
      if (mutation.kind === "purge") this.wakeAll();
      else if (isKeyMutation(mutation)) for (const key of commandOf(mutation).wakes(mutation)) this.#wakeKey(key);
    }
  }

  wake(key: string): void {
    this.seen++;
    this.#wakeKey(key);
  }

  wakeAll(): void {
    this.seen++;
    for (const key of [...this.#waiting.keys()]) this.#wakeKey(key);
  }

  #wakeKey(key: string): void {
    const waiting = this.#waiting.get(key);
    if (waiting !== undefined) for (const done of [...waiting]) done();
  }
}
