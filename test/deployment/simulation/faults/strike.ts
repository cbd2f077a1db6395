// What a fault gets when it strikes: its victims, and the means to record and to end itself.

import type { Region } from "../../../../routing/regions/region.ts";
import { isOfIncarnation } from "../../../../routing/topology/read-replicas.ts";
import { parseReplicaName } from "../../../../routing/topology/replica-name.ts";
import type { ShardPlacement, Topology } from "../../../../routing/topology/topology.ts";
import type { ObjectHost } from "../../../support/platform/object-host.ts";
import type { SeededRandom } from "../../../support/random.ts";
import type { Disturbance } from "../health.ts";
import { votersOf } from "../topologies.ts";
import type { World } from "../world.ts";

export interface Strike {
  readonly world: World;
  readonly random: SeededRandom;
  readonly home: Region;
  readonly topology: Topology;
  /** A shard of that home. */
  readonly shard: ShardPlacement;
  /** The shard's voters that exist. The one that has last led comes first. */
  readonly voters: readonly ObjectHost[];
  /** Mostly one of those voters. Otherwise any object, such as the Directory or a standby. */
  readonly victim: ObjectHost;
  /** A drawn duration of some seconds, for faults that end by themselves. */
  readonly briefMs: number;
  /** Records a fault that ends by itself after `lastsMs`. */
  record(machines: Disturbance["machines"], effect: Disturbance["effect"], detail?: string, lastsMs?: number): void;
  /** Records an outage, and calls `end` after a drawn time. That may be after the next interlude. */
  hold(machines: Disturbance["machines"], detail: string, end: () => void): void;
}

export type Fault = (strike: Strike) => unknown;

/** The objects that the topology uses, with standbys and read replicas. */
export function objectsOf(world: World, topology: Topology): readonly ObjectHost[] {
  const { cluster, shards } = topology;
  const voters = shards.flatMap((shard) => votersOf(cluster, shard));
  const isCopy = (name: string, id = parseReplicaName(name)) =>
    id !== undefined && isOfIncarnation(id, topology) && shards.some(({ shard }) => shard === id.shard);
  const directory = world.objects.findLast(({ name }) => name.startsWith(`halo:${cluster}:directory`));
  return world.objects.filter((object) => object === directory || voters.includes(object.name) || isCopy(object.name));
}

export const namesOf = (objects: readonly ObjectHost[]): string[] => objects.map(({ name }) => name);
