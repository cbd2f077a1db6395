// The shard's time, as this replica knows it. Expiry and staleness follow this clock. Platform-free.

import { CLOCK_DRIFT_MAX } from "../../../common/time/replica-timing.ts";
import type { RaftNode } from "../../raft/raft-node.ts";
import type { Store } from "../../store/store.ts";

interface ShardClockDeps {
  readonly core: RaftNode;
  readonly store: Store;
}

/** Another replica's clock in a message, and this replica's clock when that message arrived. */
export interface ClockReading {
  readonly sentAtMs: number;
  readonly receivedMs: number;
}

export class ShardClock {
  readonly #deps: ShardClockDeps;
  /**
   * The reading that `confirm` has adopted. It is used until the next message of a leader, which also corrects a jump
   * of this replica's clock.
   */
  #confirmed: { readonly reading: ClockReading | undefined; readonly replaces: ClockReading | undefined } | undefined;

  constructor(deps: ShardClockDeps) {
    this.#deps = deps;
  }

  /**
   * The shard's time. This is the leader's clock, because the leader stamps batches. A follower counts on from the
   * leader's last message or from `confirm`, at the slowest rate that the leader's clock may have. So a follower is
   * never ahead, and no entry expires early.
   */
  at(nowMs: number): number {
    const { leaderClock, role } = this.#deps.core.status;
    if (role === "leader") return Math.max(nowMs, this.#deps.store.clockMs);
    const reading = this.#confirmed?.replaces === leaderClock ? this.#confirmed?.reading : leaderClock;
    return Math.max(countedOn(reading, nowMs), this.#deps.store.clockMs);
  }

  /** Adopts the earliest of these clock readings. They must include a reading of the last leader's clock. */
  confirm(readings: readonly ClockReading[]): void {
    const [reading] = readings.toSorted((left, right) => countedOn(left, 0) - countedOn(right, 0));
    this.#confirmed = { reading, replaces: this.#deps.core.status.leaderClock };
  }
}

function countedOn(reading: ClockReading | undefined, nowMs: number): number {
  if (reading === undefined) return Number.NEGATIVE_INFINITY;
  return reading.sentAtMs + Math.floor((nowMs - reading.receivedMs) * (1 - CLOCK_DRIFT_MAX));
}
