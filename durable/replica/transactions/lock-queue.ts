// The leader's queue for keys that transactions have locked. Requests get their keys in order of arrival, all at once.
// The queue only provides fairness: the store itself refuses a mutation of a locked key. Platform-free.
//
// A key is locked by an intent in the store, or by a latch in this memory. A participant has a latch until its intent is
// applied, and a coordinator until its decision is.

import { Shares } from "../../store/shares.ts";
import type { Store } from "../../store/store.ts";
import type { Intent } from "../../store/transactions/marks.ts";
import type { FinishMutation } from "../../store/transactions/steps.ts";

/** Maximum number of requests that wait. Their bytes count towards the write queue's limit. */
export const LOCK_WAITERS_MAX = 4_096;

export const LOCKED_REASON = "a transaction has locked the key, and has not ended in time";

/** Single keys, or all keys for which the function returns true. */
export type Keys = readonly string[] | ((key: string) => boolean);

export interface Claim {
  readonly keys: Keys;
  /** `read` and `write` need the keys for a moment. `latch` keeps them, so it must not overtake any waiting request. */
  readonly mode: "read" | "write" | "latch";
}

export interface Waiter extends Claim {
  readonly deadlineMs: number;
  readonly bytes?: number | undefined;
  /** Id of the caller's token (shares.ts). Absent: an administrator, or a reader. */
  readonly owner?: string | undefined;
  /** Whether undecided transactions in the way are aborted at once. */
  readonly aborts?: boolean | undefined;
  /** Called once: with true while the keys are free, or with false if the wait ends without them. Must run no turn. */
  settle(isFree: boolean): void;
}

export class LockQueue {
  readonly #context: { readonly store: Store };
  readonly #latched = new Set<string>();
  readonly #shares = new Shares(LOCK_WAITERS_MAX);
  #waiting: Waiter[] = [];
  /** Intents whose end is on its way into the log. A mutation that is queued now comes after it, and need not wait. */
  readonly ending = new Map<Intent, FinishMutation>();
  /** Number of bytes of the waiting requests. */
  bytes = 0;

  constructor(context: { readonly store: Store }) {
    this.#context = context;
  }

  get waiting(): number {
    return this.#waiting.length;
  }

  get latched(): number {
    return this.#latched.size;
  }

  /** Whether no key is locked. Requests check this first, so that they pay nothing without transactions. */
  get isIdle(): boolean {
    return this.#latched.size === 0 && this.#context.store.marks.transactions.locks.size === 0;
  }

  /** Whether a request that arrives now need not wait. */
  isFree(claim: Claim): boolean {
    if (this.#isLocked(claim)) return false;
    return claim.mode !== "latch" || !new Wanted(this.#waiting).overlaps(claim.keys);
  }

  /** Returns a test for keys of a transaction: whether a waiting request wants that transaction aborted. */
  unwanted(): (keys: readonly string[]) => boolean {
    const wanted = new Wanted(this.#waiting.filter(({ aborts }) => aborts === true));
    return (keys) => wanted.overlaps(keys);
  }

  wait(waiter: Waiter): void {
    if (!this.#shares.hasRoom(waiter.owner)) {
      waiter.settle(false);
      return;
    }
    this.#shares.take(waiter.owner);
    this.bytes += waiter.bytes ?? 0;
    this.#waiting.push(waiter);
  }

  /** Latches free keys. Returns the function that releases them. */
  latch(keys: readonly string[]): () => void {
    for (const key of keys) this.#latched.add(key);
    return () => {
      for (const key of keys) this.#latched.delete(key);
    };
  }

  /** Called at the end of a turn. Ends the waits that are over, in order of arrival. */
  turnEnded(nowMs: number, leads: boolean): void {
    if (this.#waiting.length === 0) return;
    const waiters = this.#waiting;
    this.#waiting = [];
    const earlier = new Wanted([]);
    for (const waiter of waiters) {
      const isOver = !leads || nowMs >= waiter.deadlineMs;
      if (!isOver && (this.#isLocked(waiter) || (waiter.mode === "latch" && earlier.overlaps(waiter.keys)))) {
        this.#waiting.push(waiter);
        earlier.add(waiter);
        continue;
      }
      this.#shares.giveBack(waiter.owner);
      this.bytes -= waiter.bytes ?? 0;
      waiter.settle(!isOver);
    }
  }

  #isLocked({ keys, mode }: Claim): boolean {
    const { locks } = this.#context.store.marks.transactions;
    const isLocked = (key: string): boolean => {
      const intent = locks.get(key);
      if (mode === "read") return intent !== undefined;
      return this.#latched.has(key) || (intent !== undefined && !this.ending.has(intent));
    };
    return (typeof keys === "function" ? [...locks.keys(), ...this.#latched].filter(keys) : keys).some(isLocked);
  }
}

/** The keys that some requests wait for. */
class Wanted {
  readonly #keys = new Set<string>();
  readonly #ranges: ((key: string) => boolean)[] = [];

  constructor(claims: readonly Claim[]) {
    for (const claim of claims) this.add(claim);
  }

  add({ keys }: Claim): void {
    if (typeof keys === "function") this.#ranges.push(keys);
    else for (const key of keys) this.#keys.add(key);
  }

  overlaps(keys: Keys): boolean {
    if (typeof keys === "function") return [...this.#keys].some(keys);
    return keys.some((key) => this.#keys.has(key) || this.#ranges.some((covers) => covers(key)));
  }
}
