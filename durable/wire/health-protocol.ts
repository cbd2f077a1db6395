// Pure. The reports of edges and sweeps to the Directory about the replicas' health, and the Directory's summary.

import * as z from "zod";
import { once } from "../../common/once.ts";
import { REGIONS } from "../../routing/regions/region.ts";
import type { Traffic } from "../../routing/regions/traffic.ts";

/** Maximum number of replicas in one report. If more are down at once, the outage is obvious without a full list. */
export const REPORT_REPLICAS_MAX = 64;

/** An edge's report: all replicas that it considers suspect or dead. The edge considers all others alive. */
export const healthReportSchema = once(() =>
  z.object({
    /** Id of the isolate that reports. A restarted isolate has a new id. */
    reporter: z.string().min(1).max(32),
    region: z.enum(REGIONS),
    replicas: z
      .array(
        z.object({
          name: z.string().min(1).max(128),
          state: z.enum(["suspect", "dead"]),
          /**
           * How long the replica has been in this state. A duration, because the clocks of edge and Directory may
           * differ.
           */
          forMs: z.number().min(0),
        }),
      )
      .max(REPORT_REPLICAS_MAX),
  }),
);
export type HealthReport = z.infer<ReturnType<typeof healthReportSchema>>;

/** A replica that at least one edge considers suspect or dead. */
export interface SuspectedReplica {
  readonly name: string;
  /** "dead" if any edge considers the replica dead. */
  readonly state: "suspect" | "dead";
  /** Number of edges that consider the replica suspect. `dead`: number of edges that consider it dead. */
  readonly suspect: number;
  readonly dead: number;
  /** Regions of the edges that doubt the replica. */
  readonly regions: readonly string[];
  /** When the first edge began to doubt the replica. */
  readonly sinceMs: number;
}

export interface HealthView {
  readonly suspected: readonly SuspectedReplica[];
  /** Number of edges with a recent report. */
  readonly reporters: number;
  /** Result of the latest sweep. Absent before the first one. */
  readonly healthCheck?: HealthCheckRecord | undefined;
  /** When the pause of background work ends, by the Directory's clock. Absent: there is no pause. */
  readonly pausedUntilMs?: number | undefined;
}

/** The result of a sweep. The next sweep continues from it. */
export interface HealthCheckRecord {
  readonly atMs: number;
  readonly epoch: number;
  /** Index of the first shard that the next sweep asks. Each sweep asks a limited number of shards. */
  readonly nextShard: number;
  readonly unreachable: readonly UnreachableReplica[];
  readonly underReplicated: readonly UnderReplicatedShard[];
  readonly diverged: readonly DivergedShard[];
  /** Number of objects that are due to be wiped and may still hold data. Absent: none. */
  readonly unwiped?: number | undefined;
  /** Where the next sweep continues to wipe: an index in the list of these objects. Absent: 0. */
  readonly nextWipe?: number | undefined;
  /** The latest replacement of a replica by a sweep. Absent: there was none. */
  readonly replaced?: { readonly atMs: number; readonly name: string; readonly epoch: number } | undefined;
  /** What sweeps have taken from the replicas' counts, for up to two days. Absent: nothing. */
  readonly traffic?: Traffic | undefined;
  /** For each shard, how many replicas sweeps have replaced because they shared an isolate. Absent: none. */
  readonly separated?: readonly { readonly shard: number; readonly times: number }[] | undefined;
}

export interface UnreachableReplica {
  readonly shard: number;
  readonly name: string;
  /** Time of the first sweep that the replica did not answer. It has answered no sweep since. */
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
