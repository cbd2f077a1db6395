// Pure. What the Directory stores about the health of the cluster.

import type { ReplicaPlacement } from "../../routing/topology/topology.ts";
import type { CompactionRecord } from "./compaction-protocol.ts";
import type { LoggedDecision } from "./decision-log.ts";

export { limitOf } from "../persistence/port/storage-limit.ts";

/**
 * How long to wait for a replica's status. Its object may have to be loaded first, which takes a few hundred
 * milliseconds.
 */
export const ANSWER_DEADLINE_MS = 2_000;
/** How long a replica waits for a peer's answer to a test call. It must report the failure within ANSWER_DEADLINE_MS. */
export const PING_DEADLINE_MS = 1_500;
/** A test call is sent again after this time, which exceeds the round trip between any two regions. */
export const PING_ATTEMPT_MS = 400;
/** Maximum number of attempts for a call to a replica, if the attempts fail at once. They share one deadline. */
export const REPLICA_ATTEMPTS_MAX = 4;
/**
 * How long a status call waits for the lookup of the replica's data centre. A slow lookup must not make the replica
 * look unreachable.
 */
export const COLO_WAIT_MS = 300;

/**
 * What can be wrong with a replica that answers:
 * - `full`, `quota`: its storage refuses writes at that limit.
 * - `write_failed`: its writes fail with another error.
 * - `lost_entries`: it has quarantined damaged data, and cannot lead until it has received that data again.
 * - `damaged`: it is its shard's only voter, and cannot read some blocks.
 * - `outbound`: it reaches no other replica.
 * - `inbound`: no other replica reaches it.
 */
export const REPLICA_FAULTS = [
  "full",
  "quota",
  "write_failed",
  "lost_entries",
  "damaged",
  "outbound",
  "inbound",
] as const;
export type ReplicaFault = (typeof REPLICA_FAULTS)[number];

/** When a cluster started empty, by the Directory's clock. */
export interface ClusterStart {
  readonly atMs: number;
  /** The HALO_CLUSTER that this Worker started before. Absent: none is known in this jurisdiction. */
  readonly formerCluster?: string | undefined;
}

export interface HealthView {
  /** The recent decisions of the autopilot, newest first. Absent: it has made none. */
  readonly decisions?: readonly LoggedDecision[] | undefined;
  /** Absent before the first replica has started, and after a recovery. */
  readonly started?: ClusterStart | undefined;
  /** Result of the latest health check. Absent before the first one. */
  readonly healthCheck?: HealthCheckRecord | undefined;
  /** When the pause of background work ends, by the Directory's clock. Absent: there is no pause. */
  readonly pausedUntilMs?: number | undefined;
  /** For each shard, when a replica last reported a refused write, by the Directory's clock. Absent: none has. */
  readonly refusedWrites?: readonly RefusedWrite[] | undefined;
  /** Names of the present and former standbys that may hold data. Absent: none is known. */
  readonly standbys?: readonly string[] | undefined;
  /** Whether the recovery that began this incarnation may have looked for the standbys in the wrong region. */
  readonly hadEmptyStandbys?: boolean | undefined;
}

export interface RefusedWrite {
  readonly shard: number;
  readonly atMs: number;
}

/** The result of a health check. The next health check continues from it. */
export interface HealthCheckRecord {
  readonly atMs: number;
  readonly epoch: number;
  /** Index of the first shard that the next health check asks. Each health check asks a limited number of shards. */
  readonly nextShard: number;
  readonly unreachable: readonly UnreachableReplica[];
  readonly faulty: readonly FaultyReplica[];
  readonly underReplicated: readonly UnderReplicatedShard[];
  readonly cannotCommit: readonly BlockedShard[];
  /** For each shard, a number that changes whenever one of its replicas writes to its log, or fails to. */
  readonly activity: readonly { readonly shard: number; readonly sum: number }[];
  readonly diverged: readonly DivergedShard[];
  /** Number of objects that are due to be wiped and may still hold data. Absent: none. */
  readonly unwiped?: number | undefined;
  /**
   * The epoch of the latest removal of a shard, and when a health check first saw it. Absent if no removed shard waits
   * to be wiped.
   */
  readonly lastRemoval?: { readonly epoch: number; readonly seenAtMs: number } | undefined;
  /** The index, in the list of unwiped objects, at which the next health check continues to wipe. Absent: 0. */
  readonly nextWipe?: number | undefined;
  /**
   * The shards whose voters a health check has tried to move to distinct data centres, so far without confirmed
   * success. Absent if there are none.
   */
  readonly placementAttempts?: readonly PlacementAttempts[] | undefined;
  /** Every health check writes it, but a stored record of format 4 may lack it. */
  readonly compaction?: CompactionRecord | undefined;
  /** Absent in the first incarnation, and before the first health check of a later one. */
  readonly succession?: Succession | undefined;
}

/** How far the retirement of earlier incarnations has come (worker/health-check/earlier-incarnations.ts). */
export type Succession =
  /** Some shard has not been seen with its data yet. `recovered` lists the others. */
  | { readonly stage: "recovering"; readonly recovered: readonly number[] }
  /** Every shard has recovered. The work is done once `earlier` is empty. */
  | { readonly stage: "retiring"; readonly earlier: readonly EarlierIncarnation[] };

export interface EarlierIncarnation {
  readonly number: number;
  /** The epoch of its newest known topology. Absent: none is known yet. */
  readonly epoch?: number | undefined;
  /** Whether its Directory has answered. */
  readonly hasHeardDirectory: boolean;
  /** The objects that have not confirmed their retirement, in the order in which they are called. */
  readonly unretired: readonly (ReplicaPlacement & { readonly shard: number })[];
}

export interface PlacementAttempts {
  readonly shard: number;
  /** Number of attempts so far. Giving up counts as one more attempt. */
  readonly times: number;
  /** Time of the last attempt. */
  readonly triedAt: number;
}

export interface UnreachableReplica {
  readonly shard: number;
  readonly name: string;
  /** Time of the first health check that the replica did not answer. It has answered no health check since. */
  readonly sinceMs: number;
}

/** A replica that answers, but cannot do all of its work. */
export interface FaultyReplica {
  readonly shard: number;
  readonly name: string;
  readonly fault: ReplicaFault;
  /** Time of the first health check that found a fault. Every health check since has found one. */
  readonly sinceMs: number;
}

/** A shard that cannot commit a write. */
export interface BlockedShard {
  readonly shard: number;
  readonly reason: string;
}

export interface UnderReplicatedShard {
  readonly shard: number;
  /** Names of listed replicas that do not answer, are faulty or are not voters. */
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
