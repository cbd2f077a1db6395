// One replica of a shard, as an edge knows it.

import { LatencyEstimator } from "../../../common/time/latency-estimator.ts";
import { FollowerLag } from "../../../routing/balancing/follower-lag.ts";
import { CallWindow } from "../../../routing/health/call-window.ts";
import { RefusalCount } from "../../../routing/health/refusal-count.ts";
import { ReplicaHealth } from "../../../routing/health/replica-health.ts";
import type { Region } from "../../../routing/regions/region.ts";
import { majorityRoundTripMs, regionRoundTripMs } from "../../../routing/regions/region-distance.ts";
import type { ReplicaAddress } from "../ports.ts";
import { LeaderRoute } from "./leader-route.ts";

export interface GroupMember {
  readonly address: ReplicaAddress;
  readonly health: ReplicaHealth;
  readonly route: LeaderRoute;
  /** Sets the timeout of writes. They include a commit by a majority, so they are no samples of `health.latency`. */
  readonly writeLatency: LatencyEstimator;
  /** Limits the calls that need the leader. */
  readonly window: CallWindow;
  readonly refusals: RefusalCount;
  readonly lag: FollowerLag;
  /** Network round trip from this edge in milliseconds, estimated from the regions. 0: the edge's region is unknown. */
  readonly roundTripMs: number;
  /** How much longer the replica takes to reach a majority than within one region. 0: the edge's region is unknown. */
  readonly spreadMs: number;
  /** When the replica last served a write or a strong read of this edge as leader. It reached a majority then. */
  ledMs: number;
  /** When the replica last answered a quorum read of this edge. Negative infinity: never, or it has been late since. */
  heardMs: number;
  /** When a quorum read last asked this replica alone in vain. Negative infinity: it has shown a lease since. */
  failedAloneMs: number;
  /** Until `untilMs`, the replica sheds requests whose urgency value is `fromUrgency` or higher (less urgent). */
  shedding: { readonly untilMs: number; readonly fromUrgency: number } | undefined;
}

export interface MemberContext {
  /** Minimum timeout of a call, in milliseconds. */
  readonly silenceMsMin: number;
  /** The region of this isolate. Absent: every replica counts as near until its latency is measured. */
  readonly region?: Region | undefined;
  readonly nowMs: number;
}

/** `voters`: the regions of the shard's voters. */
export function createMember(address: ReplicaAddress, voters: readonly Region[], edge: MemberContext): GroupMember {
  const { region } = address;
  const roundTripMs = edge.region === undefined ? 0 : regionRoundTripMs(edge.region, region);
  const majorityMs = edge.region === undefined ? 0 : majorityRoundTripMs(region, voters);
  return {
    address,
    health: new ReplicaHealth(new LatencyEstimator(edge.silenceMsMin, roundTripMs)),
    route: new LeaderRoute(),
    writeLatency: new LatencyEstimator(edge.silenceMsMin, roundTripMs + majorityMs),
    window: new CallWindow(edge.silenceMsMin + roundTripMs + majorityMs),
    refusals: new RefusalCount(),
    lag: new FollowerLag(edge.nowMs),
    roundTripMs,
    spreadMs: Math.max(0, majorityMs - regionRoundTripMs(region, region)),
    ledMs: Number.NEGATIVE_INFINITY,
    heardMs: Number.NEGATIVE_INFINITY,
    failedAloneMs: Number.NEGATIVE_INFINITY,
    shedding: undefined,
  };
}
