// Makes former standbys delete their data. Each stays in the Directory's list (durable/directory/standby-registry.ts)
// until it has answered that it is empty, so a failed call only delays that. The standbys of a lost home stay,
// because a repeated `recover` reads them. Platform-free.

import { REGIONS } from "../../routing/regions/region.ts";
import { FIRST_READ_REPLICA, isOfIncarnation } from "../../routing/topology/read-replicas.ts";
import { parseReplicaName } from "../../routing/topology/replica-name.ts";
import { type StandbyRegion, standbyOf } from "../../routing/topology/standby.ts";
import type { Topology } from "../../routing/topology/topology.ts";
import type { ReplicaView } from "../../routing/topology/topology-view.ts";

/** The most former standbys that one health check calls. */
const FORMER_STANDBYS_MAX = 32;

export interface FormerStandbyPorts {
  now(): number;
  /** Calls `expireStandby` of the object. Returns whether it is empty, or undefined without an answer. Never rejects. */
  expireStandby(standby: ReplicaView): Promise<boolean | undefined>;
  /** Changes the Directory's list. Never rejects, because the next health check finds the same changes. */
  updateStandbys(added: readonly string[], removed: readonly string[]): Promise<unknown>;
}

export interface StandbyOptions {
  /** HALO_STANDBY. Default: `off`. */
  readonly standby?: StandbyRegion | undefined;
}

export interface FormerStandby {
  readonly shard: number;
  readonly name: string;
  /** What has become of this health check's call to the object. */
  readonly call: "answered" | "empty" | "failed" | "skipped";
}

export async function expireFormerStandbys(
  ports: FormerStandbyPorts,
  { standby = "off" }: StandbyOptions,
  topology: Topology,
  listed: readonly string[],
): Promise<readonly FormerStandby[]> {
  const { cluster, epoch, shards } = topology;
  const current = shards.flatMap(
    ({ shard, replicas }) => standbyOf(standby, { cluster, shard, epoch }, replicas)?.name ?? [],
  );
  const former = listed.flatMap((name) => {
    const identity = parseReplicaName(name);
    const region = identity && REGIONS[identity.replica - FIRST_READ_REPLICA];
    if (identity === undefined || region === undefined || current.includes(name)) return [];
    return isOfIncarnation(identity, topology) ? [{ ...identity, region, name }] : [];
  });
  // Starts at a varying position, so that objects that stay in the list do not keep the others from being called.
  const start = Math.floor(ports.now()) % Math.max(1, former.length);
  const chosen = [...former.slice(start), ...former.slice(0, start)].slice(0, FORMER_STANDBYS_MAX);
  const areEmpty = await Promise.all(chosen.map((one) => ports.expireStandby(one)));
  const removed = chosen.filter((_, at) => areEmpty[at]).map(({ name }) => name);
  // Adds the current standbys that the list lacks. Each registers itself in an alarm, but the platform may lose that.
  const added = current.filter((name) => !listed.includes(name));
  if (added.length + removed.length > 0) await ports.updateStandbys(added, removed);
  return former.map((one) => {
    const at = chosen.indexOf(one);
    const answer = areEmpty[at] ? "empty" : "answered";
    const call = areEmpty[at] === undefined ? "failed" : answer;
    return { shard: one.shard, name: one.name, call: at === -1 ? "skipped" : call };
  });
}
