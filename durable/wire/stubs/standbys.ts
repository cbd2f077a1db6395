// Reaches the standbys of a cluster whose home region may be lost: the read replica of each shard in another region.
// The topology also comes from them, because the Directory may be lost too.

import { readReplicaIn } from "../../../routing/regions/read-replicas.ts";
import type { Region } from "../../../routing/regions/region.ts";
import { incarnationStartOf } from "../../../routing/topology/incarnation.ts";
import type { Topology } from "../../../routing/topology/topology.ts";
import { disposed } from "../disposed.ts";
import type { Standbys, StoredStandby } from "../status.ts";
import { type HaloEnv, replicaNamespace } from "./namespaces.ts";
import type { ReplicaRpc } from "./replica-rpc.ts";

/** The read replica of a shard in `region`, with the methods that read its data. */
export function standbyIn(env: HaloEnv, region: Region, shard: { cluster: string; shard: number; epoch: number }) {
  const placed = readReplicaIn(region, shard);
  const namespace = replicaNamespace(env, placed);
  const stub = namespace.get(namespace.idFromName(placed.name), { locationHint: region });
  return { name: placed.name, stub: stub as unknown as Pick<ReplicaRpc, "storedStandby" | "handOver"> };
}

/** Queries the standbys of all shards in `region`. Rejects if one does not answer. */
export async function readStandbys(env: HaloEnv, known: Topology, region: Region): Promise<Standbys> {
  const standbys = new Map<number, StoredStandby>();
  let topology = known;
  // A newer topology may list more shards.
  for (let isNew = true; isNew; ) {
    const { cluster, epoch, shards } = topology;
    const asked = shards.filter(({ shard }) => !standbys.has(shard));
    isNew = asked.length > 0;
    await Promise.all(
      asked.map(async ({ shard }) => {
        const { name, stub } = standbyIn(env, region, { cluster, shard, epoch });
        standbys.set(shard, disposed(await stub.storedStandby(name)));
      }),
    );
    for (const standby of standbys.values()) {
      const isOfIncarnation =
        standby.topology !== null && incarnationStartOf(standby.topology.epoch) === incarnationStartOf(epoch);
      if (isOfIncarnation && standby.topology.epoch > topology.epoch) topology = standby.topology;
    }
  }
  return { topology, standbys };
}
