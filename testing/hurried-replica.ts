// A replica whose writes take no real time to wait for space. In a deployment, such a write waits for eviction or garbage
// collection, and its client retries it if that takes too long. Here the wait would hang under fake timers, and the test's
// client never retries. So this skips the time on the test's clock, and repeats what the replica has postponed. The replica
// alone decides what fits.

import type { ReplicaTimers } from "../common/time/port.ts";
import { COLLECTION_WAIT_MS } from "../durable/shard/admission/pass-schedule.ts";
import type { ShardReplica } from "../durable/shard/shard-replica.ts";
import { AWAITS_EVICTION } from "../durable/shard/writes/batch-path.ts";
import { CHECK_INTERVAL_MS } from "../durable/shard/writes/eviction-wait.ts";
import type { BatchItem, BatchReply, BatchRequest, WriteReply, WriteRequest } from "../durable/wire/protocol.ts";
import type { SkippingClock } from "./clock.ts";

/** How long a request is repeated while no write succeeds. A wait for garbage collection has ended by then. */
const STALL_MS_MAX = 2 * COLLECTION_WAIT_MS;
/** Enough turns for a pass over a million rows. The replica's timers do what is left after them. */
const EVICTION_TURNS_MAX = 4_096;

export class HurriedReplica {
  readonly replica: ShardReplica;
  readonly #clock: SkippingClock;
  /** The skip that is about to happen. All waiting writes share it. */
  #skipping: Promise<void> | undefined;
  /** The number of postponed requests that wait for that skip. */
  #postponed = 0;
  /** When a write has last succeeded. */
  #writtenMs = 0;

  constructor(clock: SkippingClock, create: (timers: ReplicaTimers) => ShardReplica) {
    this.#clock = clock;
    this.replica = create({
      now: clock.now,
      after: (ms, run) => {
        // The timer may be the pause of a write that waits for space.
        void this.#skip();
        return clock.after(ms, run);
      },
    });
  }

  async write(request: WriteRequest): Promise<WriteReply> {
    const startedMs = this.#clock.now();
    for (;;) {
      const reply = await this.replica.write(request);
      if (reply.status === "ok") this.#written();
      if (reply.status !== "overloaded" || !(await this.#maybePause(startedMs))) return reply;
    }
  }

  async batch(request: BatchRequest, startedMs = this.#clock.now()): Promise<BatchReply> {
    const first = await this.replica.batch(request);
    if (first.status !== "ok") return first;
    if (first.items.some(({ kind }) => kind === "outcome")) this.#written();
    if (!first.items.some(awaitsSpace) || !(await this.#maybePause(startedMs))) return first;
    // The reads are repeated too, because they must see all writes of their batch.
    const isOpen = request.operations.map(({ kind }, at) => kind === "get" || first.items[at]?.kind === "not_done");
    const operations = request.operations.filter((_, at) => isOpen[at]);
    const second = await this.batch({ ...request, operations }, startedMs);
    if (second.status !== "ok") return first;
    const later = [...second.items];
    return { ...second, items: first.items.map((item, at) => (isOpen[at] && later.shift()) || item) };
  }

  /** Finishes the eviction that a write has caused. A deployment does that in the background, a moment later. */
  #written(): void {
    this.#writtenMs = this.#clock.now();
    for (let turns = 0; turns < EVICTION_TURNS_MAX; turns++) if (!this.replica.maybeEvict()) return;
  }

  /** Lets time pass before a request is repeated, unless the replica has made no progress for too long. */
  async #maybePause(startedMs: number): Promise<boolean> {
    if (this.#clock.now() >= Math.max(startedMs, this.#writtenMs) + STALL_MS_MAX) return false;
    this.#postponed += 1;
    await this.#skip();
    return true;
  }

  /** After the current turn, advances the clock to the next check of the waiting writes, if there are any. */
  #skip(): Promise<void> {
    // Uses a promise, because fake timers may replace `queueMicrotask`.
    this.#skipping ??= Promise.resolve().then(() => {
      const isAwaited = this.#postponed > 0 || this.replica.pendingWork["writes that wait for eviction"] !== 0;
      if (isAwaited) this.#clock.advance(CHECK_INTERVAL_MS);
      // Comes last. Otherwise a timer that is set during the skip would cause another, before any write has checked.
      this.#skipping = undefined;
      this.#postponed = 0;
    });
    return this.#skipping;
  }
}

function awaitsSpace(item: BatchItem): boolean {
  return item.kind === "not_done" && item.reason === AWAITS_EVICTION.reason;
}
