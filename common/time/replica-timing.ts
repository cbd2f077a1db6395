// Pure. The times of heartbeats, leader leases and elections, and their defaults.

/** Times that must be the same for all replicas of a deployment. */
export interface ReplicaTiming {
  /**
   * Time after which the leader sends a member the next append, if there is a reason for one (see
   * LeaderState.heartbeatDueMs).
   */
  readonly heartbeatMs: number;
  /**
   * How long a follower refuses to vote after it has heard from the leader. The leader's lease lasts this long, minus
   * the clock drift. A group whose replicas are far apart uses longer leases, up to `electionMinMs` (see
   * LeaderState.grantMs).
   */
  readonly leaseMs: number;
  /** Replaces `leaseMs` while the nearest majority answers the leader within FAR_ROUND_TRIP_MS. */
  readonly nearLeaseMs: number;
  /**
   * The shortest election timeout, after which a replica that knows no leader campaigns. Each timeout is drawn
   * uniformly between this value and `electionMaxMs`.
   */
  readonly electionMinMs: number;
  readonly electionMaxMs: number;
  /** How long a candidate waits for votes before it asks again. Later votes still count. */
  readonly campaignMs: number;
  /** How long the group stays active without a client request before it becomes quiescent. */
  readonly quiesceAfterMs: number;
}

/** Default times. They suit replicas up to about 200 ms apart. */
export const DEFAULT_TIMING: ReplicaTiming = {
  heartbeatMs: 75,
  // Longer than the longest garbage collection seen in a busy isolate (190 ms), so that such a pause causes no
  // election.
  leaseMs: 300,
  // Shorter than `leaseMs`, so that a dead leader is replaced sooner. While clients use the lease, more than 100 ms of it
  // are left at any time. After a longer pause, the leader needs one round of messages to renew it.
  nearLeaseMs: 200,
  // Clearly longer than any pause: a needless election stops the shard for more than 300 ms.
  electionMinMs: 600,
  electionMaxMs: 900,
  campaignMs: 250,
  quiesceAfterMs: 5_000,
};

/** Largest difference between the rates of two clocks in a group, as a fraction. */
export const CLOCK_DRIFT_MAX = 0.05;

/**
 * How far a replica's clock may be behind its leader's, in milliseconds. If a value expires within this time, a quorum
 * read leaves the answer to the leader. With a larger skew, a quorum read may return a value after its expiry, but it
 * never hides a value before its expiry.
 */
export const CLOCK_SKEW_MS_MAX = 5_000;
