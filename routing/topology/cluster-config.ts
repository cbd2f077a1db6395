// Pure. The shape of a cluster when it is bootstrapped, and limits that always apply.

import type { Region } from "../regions/region.ts";

export interface ClusterConfig {
  readonly cluster: string;
  /** Replicas per shard. */
  readonly replicas: number;
  /** One region per replica, or a single region for all of them. */
  readonly regions: readonly Region[];
  /**
   * Whether the first region has the preferred leader of every shard. Absent: the regions take turns from shard to
   * shard.
   */
  readonly leadsFromFirst?: boolean | undefined;
  /** Number of the cluster's incarnation. Absent: 1, which is every cluster that has not lost its home. */
  readonly incarnation?: number | undefined;
  /** The number of shards. */
  readonly shards: number;
}

/**
 * The maximum number of shards in a cluster. With this many, each shard still gets four slots. With fewer slots, the
 * load bound could not be kept.
 */
export const SHARDS_MAX = 256;
/**
 * The possible numbers of replicas in a shard. They are odd, because an even number costs one more replica without
 * surviving more failures. Five replicas survive the failure of any two.
 */
export const REPLICA_COUNTS: readonly number[] = [1, 3, 5];
/** The form of a cluster's name. The name is part of each object's name, in which `:` is the separator. */
export const CLUSTER_NAME = /^[a-z0-9-]{1,32}$/;
/** Matches the cluster name of any home: the main home's cluster name, optionally followed by a dot and a home. */
export const HOME_CLUSTER_NAME = /^[a-z0-9-]{1,32}(?:\.[a-z-]{1,16})?$/;
