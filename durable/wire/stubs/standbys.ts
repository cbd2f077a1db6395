// Reaches the standbys of a cluster whose home region may be lost: the read replica of each shard in another region.
// The topology also comes from them, because the Directory may be lost too.

import { inTime } from "../../../common/time/in-time.ts";
import type { ReplicaTimers } from "../../../common/time/port.ts";
import type { Region } from "../../../routing/regions/region.ts";
import { incarnationStartOf } from "../../../routing/topology/incarnation.ts";
import { readReplicaIn } from "../../../routing/topology/read-replicas.ts";
import { nextShardNumber } from "../../../routing/topology/topology.ts";
import { disposed } from "../disposed.ts";
import type { Standbys, StandbysRequest, StoredStandby } from "../status.ts";
import { type HaloEnv, replicaNamespace } from "./namespaces.ts";
import type { ReplicaRpc } from "./replica-rpc.ts";

/** The read replica of a shard in `region`, with the methods that read its data. */
export function standbyIn(env: HaloEnv, region: Region, shard: { cluster: string; shard: number; epoch: number }) {
  const placed = readReplicaIn(region, shard);
  const namespace = replicaNamespace(env, placed);
  const stub = namespace.get(namespace.idFromName(placed.name), { locationHint: region });
  return { name: placed.name, stub: stub as unknown as Pick<ReplicaRpc, "storedStandby" | "handOver"> };
}

/**
 * How many shard numbers beyond the known topology are tried if a shard is abandoned. The abandoned shard's standby may
 * have been the only one that knew of later shards.
 */
const UNLISTED_SHARDS_MAX = 8;

/**
 * How many shard numbers are tried, in growing rounds, while no standby has a topology. HALO_SHARDS may have been lowered
 * since the cluster began, and only the other shards may have data.
 */
const UNGUESSED_SHARDS_MAX = 64;

/** Queries the standbys of all shards in a region. Never rejects. */
export async function readStandbys(
  env: HaloEnv,
  timers: Pick<ReplicaTimers, "after">,
  { known, region, abandoned, waitMs }: StandbysRequest,
): Promise<Standbys> {
  const { cluster, epoch } = known;
  const answers = new Map<number, StoredStandby | undefined>();
  let topology = known;
  // The first topology of an incarnation is only a guess, because the variables that it follows from may have been
  // edited.
  let isGuess = epoch === incarnationStartOf(epoch);
  const ask = async (shard: number): Promise<void> => {
    const { name, stub } = standbyIn(env, region, { cluster, shard, epoch });
    const answer = await inTime(stub.storedStandby(name).then(disposed), waitMs, timers);
    answers.set(shard, answer);
    const stored = answer?.topology;
    if (!stored || incarnationStartOf(stored.epoch) !== incarnationStartOf(epoch)) return;
    isGuess = false;
    if (stored.epoch >= topology.epoch) topology = stored;
  };
  const listed = () => topology.shards.map(({ shard }) => shard).filter((shard) => !abandoned.includes(shard));
  const removed = () => (topology.retired ?? []).map(({ shard }) => shard);
  const unlisted = () =>
    Array.from({ length: abandoned.length === 0 ? 0 : UNLISTED_SHARDS_MAX }, (_, at) => nextShardNumber(topology) + at);
  const askAll = async (shards: readonly number[]): Promise<boolean> => {
    const unasked = shards.filter((shard) => !answers.has(shard) && !abandoned.includes(shard));
    await Promise.all(unasked.map(ask));
    return unasked.length > 0;
  };
  const mayMissShards = () => isGuess && listed().every((shard) => answers.get(shard) !== undefined);
  const unguessed = () => {
    const length = mayMissShards() ? Math.min(4 * answers.size, UNGUESSED_SHARDS_MAX) : 0;
    return Array.from({ length }, (_, shard) => shard);
  };
  // Repeats until no shard is left to ask, because an answer may bring a newer topology that lists more shards.
  for (let hasAsked = true; hasAsked; ) {
    hasAsked = (await askAll([...listed(), ...removed(), ...unlisted()])) || (await askAll(unguessed()));
  }
  const standbys = new Map<number, StoredStandby>();
  const silent: number[] = [];
  for (const shard of listed().toSorted((one, other) => one - other)) {
    const answer = answers.get(shard);
    if (answer === undefined) silent.push(shard);
    else standbys.set(shard, answer);
  }
  // The standby of a removed shard matters only for slots that have just moved, so its silence blocks nothing.
  for (const shard of removed()) {
    const answer = answers.get(shard);
    if (answer !== undefined) standbys.set(shard, answer);
  }
  return { topology, standbys, silent };
}
