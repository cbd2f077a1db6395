// Pure. Every threshold by which a cluster sizes itself. The rates come from Cloudflare's guidance, not from
// measurement: an object serves about 1,000 calls a second, or 200 to 500 if they write. An object may serve fewer, so
// refused calls cause growth at lower rates too.

const HOUR_MS = 3_600_000;

export const OBJECT_CALLS_PER_SECOND = 1_000;
/**
 * The share of a call for which the autopilot counts a key of a relay's batch. That is what a key in memory costs on workerd. If
 * keys cost more, the readers that relays refuse cause the growth, but only from `refusingCallsPerSecondMin` on.
 */
export const MERGED_KEY_CALLS = 0.01;

export const THRESHOLDS = {
  /** A replica counts its calls in windows of this length. The lower of the last two is its load. */
  windowMs: 2_000,
  /** The cluster grows if one replica gets more calls than this, not counting the calls for its busiest slot. */
  growCallsPerSecond: 0.4 * OBJECT_CALLS_PER_SECOND,
  /** The load of each shard that a resize aims for. */
  targetCallsPerSecond: 0.2 * OBJECT_CALLS_PER_SECOND,
  /** A replica that gets this many calls may be at its capacity. The demand is then unknown. */
  saturatedCallsPerSecond: 0.8 * OBJECT_CALLS_PER_SECOND,
  /**
   * If a replica is saturated, the cluster grows to at least this many shards at once. Overloaded shards take slots
   * slowly, which would delay a second resize. This is a fixed number and not a factor, because one saturated shard
   * among many may only be working off the backlog of the last resize.
   */
  saturatedShards: 16,
  /** A replica is overloaded if more than this share of its calls is refused, by itself or by the platform. */
  refusedShare: 0.01,
  /**
   * Refusals cause growth only if the replica gets at least this many calls. At lower rates, they come from an incident
   * of the platform, which more shards would not end.
   */
  refusingCallsPerSecondMin: 0.15 * OBJECT_CALLS_PER_SECOND,
  /** The most shards to which a cluster grows to separate hot keys. One shard's hot keys say nothing about others. */
  hotShardsMax: 16,
  /** The least and the greatest factor by which an overloaded cluster grows. */
  overloadStepMin: 4,
  overloadStepMax: 16,
  /**
   * Growth is urgent if the cluster needs this many times its present shards. The placement search for the voters of
   * the new shards is then postponed.
   */
  urgentStep: 2.5,
  /** The cluster grows if data that cannot be evicted fills more than this share of a shard's budget. */
  growStorageShare: 0.7,
  /** A full shard is split only if more than this share of its budget is outside its largest slot. */
  divisibleStorageShareMin: 0.1,
  /** The share of each shard's budget that a resize aims for. */
  targetStorageShare: 0.35,
  /** A load is lasting if it was present for `lastingMs` within the last `historyMs`. Any other load is a burst. */
  lastingMs: 30_000,
  historyMs: 120_000,
  /** How long the need of a burst is remembered. It exceeds `reportEveryMs`, so that hourly bursts keep their shards. */
  burstMemoryMs: 2 * HOUR_MS,
  /** How long a lasting need, and an operator's resize, are remembered. It spans a weekend. */
  memoryMs: 78 * HOUR_MS,
  /** A replica repeats an unchanged need after this time. */
  reportEveryMs: HOUR_MS,
  /** A replica whose report cannot cause a resize repeats it after this time. */
  retryMs: 60_000,
  /** Edited settings remove shards or replicas only after they have been the same for this long. */
  settleMs: HOUR_MS / 4,
};

export type Thresholds = Readonly<typeof THRESHOLDS>;
