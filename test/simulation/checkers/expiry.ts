// Nothing expires early, and nothing is served after its time: by the shard's clock, which is never ahead of the clocks of
// the replicas that have led it.

import type { SimClock } from "../../support/clock.ts";
import type { ReadOperation, WriteOperation } from "../history.ts";
import type { ReplicaHost } from "../replica-host.ts";
import type { GroundTruth } from "./ground-truth.ts";
import type { Report } from "./report.ts";

/** Rounding of clocks. */
const TOLERANCE_MS = 2;

export class ExpiryChecker {
  readonly #report: Report;
  readonly #leaders = new Map<number, Set<ReplicaHost>>();

  constructor(report: Report) {
    this.#report = report;
  }

  leads(shard: number, host: ReplicaHost): void {
    const leaders = this.#leaders.get(shard) ?? new Set();
    leaders.add(host);
    this.#leaders.set(shard, leaders);
  }

  /** A reply that shows `clockMs` has left a replica. */
  clockShown(shard: number, clockMs: number, nowMs: number, by: string): void {
    const latestMs = this.#latestMs(shard, nowMs);
    if (clockMs <= latestMs + TOLERANCE_MS) return;
    this.#report(`${by} says it is ${clockMs - latestMs} ms later than any leader's clock shows`);
  }

  /** A read has found nothing. The time in a quorum read's reply is a follower's own, so it excuses no miss. */
  missed({ key, from, returnedMs }: ReadOperation, truth: GroundTruth): void {
    const { value, expiresMs } = (from && truth.stateAt(key, from.index)) ?? {};
    if (value === undefined || expiresMs === undefined) return;
    const leftMs = expiresMs - this.#latestMs(truth.shard, returnedMs);
    if (leftMs > TOLERANCE_MS) this.#report(`a read of ${key} missed ${value} ${leftMs} ms before its expiry`);
  }

  /** The latest time on any clock that has led the shard. Infinite: none has. */
  #latestMs(shard: number, nowMs: number): number {
    const times = [...(this.#leaders.get(shard) ?? [])].map(({ clock }) => clock.at(nowMs));
    return times.length === 0 ? Number.POSITIVE_INFINITY : Math.max(...times);
  }

  /** An entry lives for its whole TTL, counted by whichever clock of the shard shows the least. */
  stored({ key, value, ttlMs, invokedMs, result }: WriteOperation, clocks: readonly SimClock[]): void {
    if (ttlMs === undefined || result?.kind !== "stored") return;
    const earliestMs = Math.min(...clocks.map((clock) => clock.at(invokedMs))) + ttlMs - TOLERANCE_MS;
    if (result.expiresMs !== undefined && result.expiresMs >= earliestMs) return;
    this.#report(`${value} in ${key} expires at ${result.expiresMs}, before ${earliestMs}`);
  }

  read({ key, seen, from, clockMs }: ReadOperation, truth: GroundTruth): void {
    // Time never runs back behind a stamp, or what has expired would come to life again.
    const stampMs = from === undefined ? 0 : truth.stampAt(from.index);
    if (clockMs !== undefined && clockMs < stampMs) {
      this.#report(`a read of ${key} says it is ${clockMs}, the log up to its index says ${stampMs}`);
    }
    if (seen?.expiresMs === undefined || clockMs === undefined || clockMs < seen.expiresMs) return;
    this.#report(`a read of ${key} returned ${seen.value} ${clockMs - seen.expiresMs} ms after its expiry`);
  }
}
