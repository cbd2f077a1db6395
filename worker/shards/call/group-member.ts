// One replica of a shard, as an edge knows it.

import type { FollowerLag } from "../../../routing/balancing/follower-lag.ts";
import type { AnswerTimer } from "../../../routing/health/answer-timer.ts";
import type { CircuitBreaker } from "../../../routing/health/circuit-breaker.ts";
import type { ReplicaAddress } from "../ports.ts";

export interface GroupMember {
  readonly address: ReplicaAddress;
  readonly breaker: CircuitBreaker;
  /**
   * Round trip of the network in milliseconds, estimated from the regions; 0: this isolate does not know its own
   * region.
   */
  readonly roundTripMs: number;
  /** How much longer its round trip to a majority takes than within one region. 0 too if `roundTripMs` is not known. */
  readonly spreadMs: number;
  /** How long the replica takes to answer reads, most of which need no other replica. */
  readonly readTimer: AnswerTimer;
  /** How long the replica takes to answer writes, which need a majority of the group. */
  readonly writeTimer: AnswerTimer;
  readonly lag: FollowerLag;
  /** When the replica last left a call unanswered. Negative infinity: never. */
  missedMs: number;
  /**
   * Until this time, the replica sheds requests with an urgency value of `shedFrom` or higher (less urgent). The edge
   * keeps most of them back.
   */
  shedUntilMs: number;
  shedFrom: number;
}
