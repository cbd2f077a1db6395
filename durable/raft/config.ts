// Pure. The timing and the limits of one replica. Durations are in milliseconds of the replica's own clock. The clocks
// of a group may show different times, but must run at nearly the same rate (CLOCK_DRIFT_MAX).

import { invariant } from "../../common/invariant.ts";
import { LatencyEstimator } from "../../common/time/latency-estimator.ts";
import { DEFAULT_TIMING, type ReplicaTiming } from "../../common/time/replica-timing.ts";

export interface ReplicationLimits {
  /** Maximum number of unanswered appends from a leader to one follower. */
  readonly appendsInFlightMax: number;
  /**
   * Maximum size of the entries in one append. A single entry may be larger. For the members of a group, leader.ts sets
   * lower limits.
   */
  readonly appendBytesMax: number;
  /** Maximum size of the uncommitted entries. The leader refuses proposals beyond it. */
  readonly uncommittedBytesMax: number;
  /** Maximum size of the recent entries that are kept in memory for followers. Older entries are read from storage. */
  readonly logCacheBytesMax: number;
  /**
   * Maximum number of requests in a second that a quiescent leader serves without waking its group (rounds.ts). 0: every
   * request wakes the group.
   */
  readonly quiescentRequestsMax: number;
  /** Least time between the campaigns of a replica that restarts again and again. Safety does not depend on it. */
  readonly restartPauseMs: number;
}

export interface ReplicationConfig extends ReplicaTiming, ReplicationLimits {
  /** Whether the host has memory for the cache of recent log entries. Default: always. */
  readonly mayCacheLog?: () => boolean;
  /** This replica's member id, unique over all placements of the shard. */
  readonly id: string;
  /** Longest round trip between two members of the group. */
  readonly roundTripMsMax: number;
  /** Returns random numbers in [0, 1). In simulations, these depend on a seed. */
  readonly random: () => number;
}

export const DEFAULT_LIMITS: ReplicationLimits = {
  appendsInFlightMax: 8,
  appendBytesMax: 4 * 1024 * 1024,
  uncommittedBytesMax: 2 * 1024 * 1024,
  logCacheBytesMax: 2 * 1024 * 1024,
  // At this rate, the calls to followers cost as much as three objects that stay in memory with their heartbeats.
  quiescentRequestsMax: 40,
  // Enough for a distant caller to report the replica, and for the followers to elect its successor.
  restartPauseMs: 1_800,
};

/** Returns the timing for a lease of `leaseMs`. Heartbeats and elections keep their proportion to the lease. */
export function timingFor({
  leaseMs,
  quiesceAfterMs,
}: Pick<ReplicaTiming, "leaseMs" | "quiesceAfterMs">): ReplicaTiming {
  const scale = leaseMs / DEFAULT_TIMING.leaseMs;
  return {
    heartbeatMs: Math.floor(leaseMs / 4),
    leaseMs,
    nearLeaseMs: DEFAULT_TIMING.nearLeaseMs * scale,
    electionMinMs: DEFAULT_TIMING.electionMinMs * scale,
    electionMaxMs: DEFAULT_TIMING.electionMaxMs * scale,
    campaignMs: DEFAULT_TIMING.campaignMs * scale,
    quiesceAfterMs,
  };
}

/**
 * A group counts as far apart if its round trip is at least this long. A renewal in the last third of a near lease
 * would then arrive too late. Round trips within one region are shorter.
 */
export const FAR_ROUND_TRIP_MS = 60;

/**
 * After this long without an append, a member gets a heartbeat from an awake leader that is not suspected. An idle object
 * hibernates after ten seconds, and its next instance could not release its lease grant when the group quiesces. It would
 * then campaign whenever it is started.
 */
export const KEEP_ALIVE_MS = 8_000;

/** How much later one follower may get a heartbeat than another. */
export const HEARTBEAT_SKEW_MS = 20;

/**
 * How long before the end of its lease grant a follower asks for pre-votes if it suspects the leader. This is a
 * fraction of the lease, and enough for a round trip around the world.
 */
export const PRE_VOTE_LEAD = 1 / 3;
/** Minimum time between two rounds of pre-votes, however many callers wait. It also lets a rival finish its election. */
export const CAMPAIGN_PAUSE_MS = 40;
/**
 * Shortest time for which a candidate waits for the pre-votes of all voters: one of them may be a live leader that had no
 * reason to send anything. This is longer than a pause for garbage collection, and than the usual start of an object.
 */
export const LEADER_ANSWER_MS_MIN = 250;

/** The shortest time for which a leader waits for a follower, however fast it usually answers. */
export const ANSWER_DUE_MS_MIN = 30;

/** Assumed time of a durable write, and of the start of a hibernated object (verification/platform-figures.ts). */
const ASSUMED_WRITE_MS = 12;

/**
 * Estimates how long a member takes to store an entry or a vote and to answer. A woken object has no measurement. Until
 * the first one, the estimate is the round trip between the regions, the member's start and its write.
 */
export function answerEstimator({ roundTripMsMax }: ReplicationConfig): LatencyEstimator {
  return new LatencyEstimator(ANSWER_DUE_MS_MIN, roundTripMsMax + 2 * ASSUMED_WRITE_MS);
}

/**
 * Whether the replicas are near each other. Only then may the leader skip followers and serve requests while quiescent,
 * because distant replicas need a lease for fast reads.
 */
export function isNearGroup({ config }: { readonly config: ReplicationConfig }): boolean {
  return config.quiescentRequestsMax > 0 && config.roundTripMsMax < FAR_ROUND_TRIP_MS;
}

/** How long a message of a live leader may take to arrive, in milliseconds. */
export function leaderAnswerMs({ roundTripMsMax }: ReplicationConfig): number {
  return Math.max(roundTripMsMax, LEADER_ANSWER_MS_MIN);
}

export function checkConfig(config: ReplicationConfig): void {
  const { heartbeatMs, leaseMs, nearLeaseMs, electionMinMs, electionMaxMs } = config;
  invariant(heartbeatMs > 0 && heartbeatMs * 2 <= leaseMs, "leaseMs must be at least twice heartbeatMs");
  invariant(heartbeatMs * 2 <= nearLeaseMs, "nearLeaseMs must be at least twice heartbeatMs");
  invariant(nearLeaseMs <= leaseMs, "nearLeaseMs must be at most leaseMs: it is the shorter of the two");
  invariant(leaseMs <= electionMinMs, "electionMinMs must be at least leaseMs: no campaign while a lease may live");
  invariant(electionMinMs < electionMaxMs, "electionMaxMs must be above electionMinMs");
}
