// The Directory's record of each voter's storage ID (wire/voter-registration.ts). It has entries only for replicas that
// the topology lists, so it is no larger than that.

import { ExpectedError } from "../../common/expected-error.ts";
import type { Topology } from "../../routing/topology/topology.ts";
import { TopologyView } from "../../routing/topology/topology-view.ts";
import { putWithFormat } from "../persistence/stored-format.ts";
import type { RegistrationAnswer, VoterIdentity } from "../wire/voter-registration.ts";

const STORAGE_IDS_KEY = "storage_ids";

/**
 * The storage ID of each voter, by name. Null if the voter may have registered before the Directory lost its storage.
 */
type StorageIds = Readonly<Record<string, string | null>>;

/**
 * Records a voter's storage ID, unless the voter already has one. `topology` must be the current topology, because the
 * records of replicas that it does not list are deleted.
 */
export function recordVoter(
  storage: DurableObjectStorage,
  topology: Topology,
  { name, storageId }: VoterIdentity,
): RegistrationAnswer {
  const placed = placedIn(topology);
  if (!placed.has(name)) throw new ExpectedError(`${name} is not part of the topology`);
  const stored = storage.kv.get<StorageIds>(STORAGE_IDS_KEY) ?? {};
  const known = stored[name];
  if (known === null) return "unknown";
  if (known !== undefined) return known === storageId ? "accepted" : "conflict";
  const kept = Object.entries(stored).filter(([other]) => placed.has(other));
  putWithFormat(storage, STORAGE_IDS_KEY, Object.fromEntries([...kept, [name, storageId]]));
  return "accepted";
}

/** Called before a Directory that has lost its storage continues with the topology of its replicas. */
export function markVotersUnknown(storage: DurableObjectStorage, surviving: Topology): void {
  const unknown = Object.fromEntries([...placedIn(surviving)].map((name) => [name, null]));
  // Keeps the stored IDs, because a concurrent first call may have finished, and a new voter may have registered since.
  putWithFormat(storage, STORAGE_IDS_KEY, { ...unknown, ...storage.kv.get<StorageIds>(STORAGE_IDS_KEY) });
}

function placedIn(topology: Topology): ReadonlySet<string> {
  const placed = new TopologyView(topology).shards.flatMap(({ replicas, former = [] }) => [...replicas, ...former]);
  return new Set(placed.map(({ name }) => name));
}
