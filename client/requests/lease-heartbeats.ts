// Keeps a shard's leader in memory while a load runs, because a leader that hibernates forgets its fill leases
// (docs/use/http/fills.md, "Keep a lease"). Any call to the leader will do, so the loads of one shard share their heartbeats.
//
// Invariant: only the timer of a running load sends a heartbeat. So they end with the holder, and the shard needs no timer.

import { nowMs } from "./retry.ts";

/** Cloudflare lets an object hibernate after it has been idle for this long. */
const IDLE_MS = 10_000;
export const HEARTBEAT_MS = IDLE_MS / 2;
/** The deadline of a heartbeat, which ends it before the next one is due. */
export const HEARTBEAT_DEADLINE_MS = HEARTBEAT_MS - 1_000;
/**
 * The most shards that get heartbeats at the same time. The longest lease needs ten calls, so heartbeats take at most a
 * sixth of the 1,000 that the free plan allows an invocation.
 */
export const HEARTBEAT_SHARDS_MAX = 16;

/** Sends one heartbeat, and resolves with whether the shard has answered. */
type Send = () => Promise<boolean>;

/** The heartbeats of one isolate to one deployment. */
export class LeaseHeartbeats {
  /** The last heartbeat, by home and shard. `sentMs` is on the clock of `nowMs`. */
  readonly #last = new Map<string, { readonly sentMs: number; hasFailed: boolean }>();

  /**
   * Calls `send` whenever the shard needs a heartbeat, until the returned function is called or the lease ends. Each load
   * has a timer of its own, because Workers may cancel the request of the load that has sent the last heartbeat.
   */
  start(shard: string, leaseMs: number, send: Send): () => void {
    // Clears the failure of the last heartbeat, because the shard has just granted a lease. The record is copied, so
    // that a heartbeat that is still in flight cannot mark it as failed.
    const last = this.#last.get(shard);
    if (last !== undefined) this.#last.set(shard, { ...last, hasFailed: false });
    let timer: ReturnType<typeof setTimeout> | undefined;
    const schedule = (leftMs: number, delayMs: number) => {
      // No heartbeat is needed if the lease ends before the leader can hibernate.
      if (leftMs - delayMs > IDLE_MS - HEARTBEAT_MS)
        timer = setTimeout(() => schedule(leftMs - delayMs, this.#beat(shard, send)), delayMs);
    };
    schedule(leaseMs, HEARTBEAT_MS);
    return () => {
      if (timer !== undefined) clearTimeout(timer);
    };
  }

  /**
   * Sends a heartbeat if it is due, and returns the time until the next one is. A failure ends the heartbeats of the
   * shard's running loads. Their leases are probably lost, and each further heartbeat would cost the edge many calls.
   */
  #beat(shard: string, send: Send): number {
    const atMs = nowMs();
    for (const [other, { sentMs }] of this.#last)
      if (atMs < sentMs || atMs - sentMs >= IDLE_MS) this.#last.delete(other);
    const last = this.#last.get(shard);
    if (last?.hasFailed) return Number.POSITIVE_INFINITY;
    if (last !== undefined && atMs - last.sentMs < HEARTBEAT_MS) return Math.ceil(last.sentMs + HEARTBEAT_MS - atMs);
    if (last !== undefined || this.#last.size < HEARTBEAT_SHARDS_MAX) {
      const own = { sentMs: atMs, hasFailed: false };
      this.#last.set(shard, own);
      void send()
        .catch(() => false)
        .then((isAnswered) => (own.hasFailed = !isAnswered));
    }
    return HEARTBEAT_MS;
  }
}
