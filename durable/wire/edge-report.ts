// Pure. What an edge says about itself. It travels with an ordinary request every few seconds, so it costs no call.

import type { CallsByOrigin } from "../../routing/regions/traffic.ts";
import type { ClusterConfig } from "../../routing/topology/cluster-config.ts";
import type { Topology } from "../../routing/topology/topology.ts";

/** The regions from which the first topology follows. */
export type Bootstrapped = Pick<ClusterConfig, "regions" | "leadsFromFirst">;

export interface EdgeReport {
  /** The calls of this edge since its last report. */
  readonly calls: CallsByOrigin;
  readonly bootstrapped: Bootstrapped;
}

/**
 * What a reply to a request with a report adds, if the edge believes the replicas to be in other regions than they are.
 * Its variables were then edited after the cluster was founded.
 */
export interface ReportReply {
  /** The regions with which the cluster was founded, if its topology is still the first one. */
  readonly bootstrapped?: Bootstrapped | undefined;
  /** A newer topology than that of the edge. It lists the regions. */
  readonly newer?: Topology | undefined;
}
