// Pure. Every threshold by which a cluster sizes itself. The rates rest on Cloudflare's guidance, not on measurement: an
// object serves about 1,000 calls a second, and 200 to 500 if they write. So refusals cause growth at lower rates too.

const HOUR_MS = 3_600_000;

export const OBJECT_CALLS_PER_SECOND = 1_000;

export const THRESHOLDS = {
  /** A replica counts its calls in windows of this length. The lower of the last two is its load. */
  windowMs: 2_000,
  /** The cluster grows if one replica gets more calls than this, without those for its busiest slot. */
  growCallsPerSecond: 0.4 * OBJECT_CALLS_PER_SECOND,
  /** The load of each shard that a resize aims for. */
  targetCallsPerSecond: 0.2 * OBJECT_CALLS_PER_SECOND,
  /** A replica that gets this many calls may be at its capacity. The demand is then unknown. */
  saturatedCallsPerSecond: 0.8 * OBJECT_CALLS_PER_SECOND,
  /**
   * The cluster then grows to at least this many shards, because overloaded ones take slots slowly, which delays the next
   * resize. It is not a factor: one saturated shard among many may only be working off the backlog of the last step.
   */
  saturatedShards: 16,
  /** A replica is overloaded if more than this share of its calls is refused, by itself or by the platform. */
  refusedShare: 0.01,
  /** Refusals at a lower rate than this come from an incident of the platform, which more shards would not end. */
  refusingCallsPerSecondMin: 0.15 * OBJECT_CALLS_PER_SECOND,
  /** Hot keys are no sample of the other shards. Separating them from each other justifies at most this many shards. */
  hotShardsMax: 16,
  /** The least and the greatest factor by which an overloaded cluster grows. */
  overloadStepMin: 4,
  overloadStepMax: 16,
  /** A need of this many times the present shards is urgent. The voters of the new shards are then placed later. */
  urgentStep: 2.5,
  /** The cluster grows if data that cannot be evicted fills more than this share of a shard's budget. */
  growStorageShare: 0.7,
  /** A full shard is split only if more than this share of its budget is outside its largest slot. */
  divisibleStorageShareMin: 0.1,
  /** The share of each shard's budget that a resize aims for. */
  targetStorageShare: 0.35,
  /** A load has lasted if it has filled `lastingMs` of the last `historyMs`. Any other is a burst. */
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
