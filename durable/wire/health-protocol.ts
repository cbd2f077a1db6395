// Pure. What the Directory stores about the health of the cluster.

export interface HealthView {
  /** Result of the latest health check. Absent before the first one. */
  readonly healthCheck?: HealthCheckRecord | undefined;
  /** When the pause of background work ends, by the Directory's clock. Absent: there is no pause. */
  readonly pausedUntilMs?: number | undefined;
}

/** The result of a health check. The next health check continues from it. */
export interface HealthCheckRecord {
  readonly atMs: number;
  readonly epoch: number;
  /** Index of the first shard that the next health check asks. Each health check asks a limited number of shards. */
  readonly nextShard: number;
  readonly unreachable: readonly UnreachableReplica[];
  readonly underReplicated: readonly UnderReplicatedShard[];
  readonly diverged: readonly DivergedShard[];
  /** Number of objects that are due to be wiped and may still hold data. Absent: none. */
  readonly unwiped?: number | undefined;
  /** Where the next health check continues to wipe: an index in the list of these objects. Absent: 0. */
  readonly nextWipe?: number | undefined;
  /** The latest replacement of a replica by a health check. Absent: there was none. */
  readonly replaced?: { readonly atMs: number; readonly name: string; readonly epoch: number } | undefined;
  /** For each shard, how many replicas health checks have replaced because they shared an isolate. Absent: none. */
  readonly separated?: readonly { readonly shard: number; readonly times: number }[] | undefined;
}

export interface UnreachableReplica {
  readonly shard: number;
  readonly name: string;
  /** Time of the first health check that the replica did not answer. It has answered no health check since. */
  readonly sinceMs: number;
}

export interface UnderReplicatedShard {
  readonly shard: number;
  /** Names of listed replicas that do not answer or are not voters. */
  readonly missing: readonly string[];
}

/** A shard whose replicas have applied the same entries but hold different data. */
export interface DivergedShard {
  readonly shard: number;
  /** Log index at which the replicas were compared. */
  readonly index: number;
  /** Names of the replicas that differ from the majority. */
  readonly differing: readonly string[];
}
