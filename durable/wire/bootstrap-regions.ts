// Pure. Corrects an edge whose region settings were edited after the cluster was bootstrapped. At epoch 0 an edge derives
// the replicas' regions from its settings, but the replicas stay where they were created. So the edge attaches the regions
// that it assumes to an ordinary request, and the replica attaches a correction to its reply.

import type { ClusterConfig } from "../../routing/topology/cluster-config.ts";
import type { Topology } from "../../routing/topology/topology.ts";

/** The settings that determine the replicas' regions at epoch 0. */
export type BootstrapRegions = Pick<ClusterConfig, "regions" | "leadsFromFirst">;

/** Fields that a replica adds to its reply if the edge assumes the wrong regions. At most one is present. */
export interface RegionCorrection {
  /** The regions with which the cluster was bootstrapped. Sent while the topology is at epoch 0. */
  readonly bootstrapped?: BootstrapRegions | undefined;
  /** The current topology, which lists the regions. Sent after epoch 0. */
  readonly newer?: Topology | undefined;
}
