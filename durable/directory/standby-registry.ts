// The names of the objects that are or were standbys, and may hold data.
//
// Invariant: a read replica with data has an alarm, or is listed here. An idle standby has no alarm, and no leader tells
// it that its shard was removed, or that another object has taken its place. The health check does, from this list
// (worker/health-check/former-standbys.ts).

import { readReplicasOf } from "../../routing/topology/read-replicas.ts";
import type { Topology } from "../../routing/topology/topology.ts";
import { putWithFormat } from "../persistence/stored-format.ts";

const STANDBYS_KEY = "standbys";
/**
 * Maximum length of the list, which exceeds the read replicas of the largest cluster. A standby that does not fit keeps
 * its alarm.
 */
const STANDBYS_MAX = 4_096;

export function registeredStandbys({ kv }: DurableObjectStorage): readonly string[] {
  return kv.get<string[]>(STANDBYS_KEY) ?? [];
}

/** Returns whether all of `added` are listed now. Writes only if the list changes. */
export function updateStandbys(
  storage: DurableObjectStorage,
  added: readonly string[],
  removed: readonly string[] = [],
): boolean {
  const before = registeredStandbys(storage);
  const all = [...new Set([...before.filter((name) => !removed.includes(name)), ...added])];
  const after = all.slice(0, STANDBYS_MAX);
  if (after.join() !== before.join()) putWithFormat(storage, STANDBYS_KEY, after);
  return all.length <= STANDBYS_MAX;
}

/** Lists every read replica after the Directory has lost its storage, because any of them may be an idle standby. */
export function markStandbysUnknown(storage: DurableObjectStorage, topology: Topology): void {
  const { cluster, epoch, shards, retired = [] } = topology;
  const names = [...shards, ...retired].flatMap(({ shard }) =>
    readReplicasOf({ cluster, shard, epoch }).map(({ name }) => name),
  );
  updateStandbys(storage, names);
}
