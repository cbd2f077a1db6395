// Pure. The objects that are asked for the topology while the Directory does not answer. Every object that has run a
// replica stores a published topology, even after it was removed.

import { homeOfCluster } from "../regions/homes.ts";
import { type Jurisdiction, regionsIn } from "../regions/jurisdiction.ts";
import type { Region } from "../regions/region.ts";
import { incarnationStartOf } from "./incarnation.ts";
import { readReplicasOf } from "./read-replicas.ts";
import { replicaName } from "./replica-name.ts";
import { type StandbyRegion, standbyOf } from "./standby.ts";
import { generationIn, type Topology } from "./topology.ts";
import type { ReplicaView, TopologyView } from "./topology-view.ts";

/** Maximum number of objects that one search asks. That covers about six shards. */
const TOPOLOGY_SOURCES_MAX = 32;

/** The replicas of shard 0 that a search asks even if `known` lists fewer. They include a majority of any group. */
const FIRST_REPLICAS = [0, 1, 2];

export interface SourceOptions {
  /** A shard whose replicas come first. Absent: the first shard. */
  readonly shard?: number | undefined;
  readonly standby: StandbyRegion;
  readonly jurisdiction: Jurisdiction | undefined;
}

/**
 * Returns the objects to ask for the topology, in order. `known` is a guess or an outdated topology. The list includes
 * shard 0's first replicas and its read replicas. Their names are fixed within an incarnation, and read replicas are
 * never replaced. So the search finds these objects even if all replicas that `known` lists are gone.
 */
export function topologySources(known: TopologyView, options: SourceOptions): readonly ReplicaView[] {
  const { cluster, epoch } = known.topology;
  const { region } = known.ownerOf(0).replicas[0] ?? { region: "weur" };
  const sources = [
    ...(known.shard(options.shard ?? 0)?.replicas ?? []),
    ...(known.shard(0)?.replicas ?? []),
    ...firstReplicasOf(known.topology, region),
    // Only the main home has read replicas.
    ...(homeOfCluster(cluster) === undefined ? readReplicasOf({ cluster, shard: 0, epoch }) : []),
    ...known.shards.flatMap(({ shard, replicas }) =>
      replicas.concat(standbyOf(options.standby, { cluster, shard, epoch }, replicas) ?? []),
    ),
  ].filter((source) => regionsIn(options.jurisdiction).includes(source.region));
  const byName = Map.groupBy(sources, ({ name }) => name);
  return [...byName.values()].flatMap((same) => same.slice(0, 1)).slice(0, TOPOLOGY_SOURCES_MAX);
}

/** The replicas with which shard 0 may have begun in the incarnation of `epoch`. Their `region` is the caller's guess. */
export function firstReplicasOf(
  { cluster, epoch }: Pick<Topology, "cluster" | "epoch">,
  region: Region,
): readonly ReplicaView[] {
  const generation = generationIn(incarnationStartOf(epoch));
  return FIRST_REPLICAS.map((replica) => {
    return { replica, region, generation, name: replicaName({ cluster, shard: 0, replica, generation }) };
  });
}
