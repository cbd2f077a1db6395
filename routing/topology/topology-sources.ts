// Pure. The objects that are asked for the topology while the Directory does not answer. Every object that has run a
// replica stores a published topology, even after it was removed.

import { homeOfCluster } from "../regions/homes.ts";
import { type Jurisdiction, regionsIn } from "../regions/jurisdiction.ts";
import type { Region } from "../regions/region.ts";
import { incarnationStartOf } from "./incarnation.ts";
import { readReplicasOf } from "./read-replicas.ts";
import { replicaName } from "./replica-name.ts";
import { type StandbyRegion, standbyOf } from "./standby.ts";
import { generationIn, nextShardNumber, type Topology } from "./topology.ts";
import type { ReplicaView, TopologyView } from "./topology-view.ts";

/** Maximum number of objects of known shards that one search asks. That covers about six shards. */
const TOPOLOGY_SOURCES_MAX = 32;

/** The replicas of a shard that a search asks even if `known` lists fewer. They include a majority of any group. */
const FIRST_REPLICAS = [0, 1, 2];

/** How many shards beyond a guess a search tries. Each costs four calls, and the second helps if the first is down too. */
const UNGUESSED_SHARDS = 2;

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

/**
 * Returns the objects with fixed names of the shards that follow those of `guess`, which may not exist. Their first
 * replicas exist if the incarnation began with more shards than the variables give now. Of a shard that a resize has
 * added, only the standby has a fixed name.
 */
export function unguessedSources(
  guess: TopologyView,
  { standby, jurisdiction }: SourceOptions,
): readonly ReplicaView[] {
  const { cluster, epoch } = guess.topology;
  const replicas = guess.shards[0]?.replicas ?? [];
  // The first call to an object places it. A recovery, which may be about to list it, puts all replicas in this region.
  const region = replicas[0]?.region ?? "weur";
  return Array.from({ length: UNGUESSED_SHARDS }, (_, at) => nextShardNumber(guess.topology) + at)
    .flatMap((shard) =>
      firstReplicasOf(guess.topology, region, shard).concat(
        standbyOf(standby, { cluster, shard, epoch }, replicas) ?? [],
      ),
    )
    .filter((source) => regionsIn(jurisdiction).includes(source.region));
}

/** The replicas with which a shard may have begun in the incarnation of `epoch`. Their `region` is the caller's guess. */
export function firstReplicasOf(
  { cluster, epoch }: Pick<Topology, "cluster" | "epoch">,
  region: Region,
  shard = 0,
): readonly ReplicaView[] {
  const generation = generationIn(incarnationStartOf(epoch));
  return FIRST_REPLICAS.map((replica) => {
    return { replica, region, generation, name: replicaName({ cluster, shard, replica, generation }) };
  });
}
