// The shard's time, as this replica knows it. Expiry and staleness follow this clock. Platform-free.

import { CLOCK_DRIFT_MAX } from "../../../common/time/replica-timing.ts";
import type { RaftNode } from "../../raft/raft-node.ts";
import type { Store } from "../../store/store.ts";

interface ShardClockDeps {
  readonly core: RaftNode;
  readonly store: Store;
}

export class ShardClock {
  readonly #deps: ShardClockDeps;

  constructor(deps: ShardClockDeps) {
    this.#deps = deps;
  }

  /**
   * The shard's time. This is the leader's clock, because the leader stamps batches. A follower counts on from the
   * leader's last message, at the slowest rate that the leader's clock may have. So a follower is never ahead, and no
   * entry expires early.
   */
  at(nowMs: number): number {
    const { leaderClock, role } = this.#deps.core.status;
    if (role === "leader") return Math.max(nowMs, this.#deps.store.clockMs);
    if (leaderClock === undefined) return this.#deps.store.clockMs;
    const sinceMs = Math.floor((nowMs - leaderClock.receivedMs) * (1 - CLOCK_DRIFT_MAX));
    return Math.max(leaderClock.sentAtMs + sinceMs, this.#deps.store.clockMs);
  }
}
