// Keeps the number of an object's timers on the platform far below its limit. Platform-free.
//
// Beyond 10,000 timers, the runtime's `setTimeout` throws (workerd, io/io-timers.h). Each waiting request has a timer, so
// a crowd of them would leave none for Raft. Timers beyond OWN_TIMERS_MAX therefore wait in a queue, and only the first
// of that queue is set on the platform. No timer is refused or postponed, and the earliest one is always on the platform.

import type { ReplicaTimers } from "./port.ts";

/** How many timers get a timer of the platform for themselves. The queue needs one more. */
export const OWN_TIMERS_MAX = 1_000;

interface QueuedTimer {
  readonly dueMs: number;
  readonly run: () => void;
}

export class BoundedTimers implements ReplicaTimers {
  readonly #platform: ReplicaTimers;
  #ownTimers = 0;
  /** Sorted by `dueMs`. Timers with the same time keep the order in which they were set. */
  readonly #queue: QueuedTimer[] = [];
  #cancelFirst: (() => void) | undefined;

  constructor(platform: ReplicaTimers) {
    this.#platform = platform;
  }

  now(): number {
    return this.#platform.now();
  }

  after(ms: number, run: () => void): () => void {
    return this.#ownTimers < OWN_TIMERS_MAX ? this.#setOwn(ms, run) : this.#enqueue({ dueMs: this.now() + ms, run });
  }

  #setOwn(ms: number, run: () => void): () => void {
    let isPending = true;
    const release = (): void => {
      if (isPending) this.#ownTimers--;
      isPending = false;
    };
    const cancel = this.#platform.after(ms, () => {
      release();
      run();
    });
    this.#ownTimers++;
    return () => {
      release();
      cancel();
    };
  }

  #enqueue(timer: QueuedTimer): () => void {
    const at = this.#queue.findLastIndex(({ dueMs }) => dueMs <= timer.dueMs) + 1;
    this.#queue.splice(at, 0, timer);
    if (at === 0) this.#setFirst();
    return () => this.#dequeue(timer);
  }

  #dequeue(timer: QueuedTimer): void {
    const at = this.#queue.indexOf(timer);
    if (at !== -1) this.#queue.splice(at, 1);
    if (at === 0) this.#setFirst();
  }

  #setFirst(): void {
    this.#cancelFirst?.();
    const [first] = this.#queue;
    this.#cancelFirst =
      first &&
      this.#platform.after(Math.max(0, first.dueMs - this.now()), () => {
        this.#dequeue(first);
        first.run();
      });
  }
}
