// Keeps a shard's leader in memory while a load runs, because a leader that hibernates forgets its fill leases
// (docs/use/http/fills.md, "Keep a lease"). Any call to the leader will do, so the loads of one shard share their heartbeats.
//
// Invariant: only the timer of a running load sends a heartbeat. So they end with the holder, and the shard needs no timer.

import { nowMs } from "./retry.ts";

/** Cloudflare lets an object hibernate after it has been idle for this long. */
const IDLE_MS = 10_000;
export const HEARTBEAT_MS = IDLE_MS / 2;
/**
 * The most shards that get heartbeats at the same time. The longest lease needs ten, each with a call to a majority of
 * the replicas. With three replicas, that is a third of the 1,000 calls that the free plan allows an invocation.
 */
export const HEARTBEAT_SHARDS_MAX = 16;

/** The heartbeats of one isolate to one deployment. */
export class LeaseHeartbeats {
  /** By home and shard: when the last heartbeat left, on the clock of `nowMs`. */
  readonly #sentMs = new Map<string, number>();

  /**
   * Calls `send` whenever the shard needs a heartbeat, until the returned function is called or the lease ends. Each load
   * has a timer of its own, because Workers may cancel the request of the load that has sent the last heartbeat.
   */
  start(shard: string, leaseMs: number, send: () => Promise<unknown>): () => void {
    let timer: ReturnType<typeof setTimeout> | undefined;
    const schedule = (leftMs: number, delayMs: number) => {
      // The lease ends before the leader can hibernate.
      if (leftMs - delayMs <= IDLE_MS - HEARTBEAT_MS) return;
      timer = setTimeout(() => schedule(leftMs - delayMs, this.#beat(shard, send)), delayMs);
    };
    schedule(leaseMs, HEARTBEAT_MS);
    return () => {
      if (timer !== undefined) clearTimeout(timer);
    };
  }

  /** Sends a heartbeat if it is due, and returns the time until the next one is. A failure only risks a second load. */
  #beat(shard: string, send: () => Promise<unknown>): number {
    const atMs = nowMs();
    for (const [other, sentMs] of this.#sentMs)
      if (atMs < sentMs || atMs - sentMs >= IDLE_MS) this.#sentMs.delete(other);
    const lastMs = this.#sentMs.get(shard);
    if (lastMs !== undefined && atMs - lastMs < HEARTBEAT_MS) return Math.ceil(lastMs + HEARTBEAT_MS - atMs);
    if (lastMs !== undefined || this.#sentMs.size < HEARTBEAT_SHARDS_MAX) {
      this.#sentMs.set(shard, atMs);
      send().catch(() => undefined);
    }
    return HEARTBEAT_MS;
  }
}
