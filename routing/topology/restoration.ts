// Pure. What a Directory without a topology may conclude from the answers of replicas: that the cluster is new, or from
// which topology it continues. "A Directory without storage" in durable/REPLICATION.md has the argument.
//
// Invariant: any stored topology wins, and silence never counts as "nothing stored".

import { isEpochAvailable } from "./incarnation.ts";
import { quorumSize } from "./quorum.ts";
import { memberId, type ReplicaIdentity } from "./replica-name.ts";
import type { Topology } from "./topology.ts";
import type { ShardView } from "./topology-view.ts";

/** Far more epochs than a Directory publishes without any replica storing one. */
export const SKIPPED_EPOCHS = 1_000;

/** Whether each replica that has answered has a topology, by name. */
export type SurveyAnswers = ReadonlyMap<string, boolean>;

/** Whether enough replicas of the shard have answered to do without the others. */
export function hasAnswered({ replicas }: ShardView, answers: SurveyAnswers): boolean {
  const given = replicas.map(({ name }) => answers.get(name));
  if (given.filter(Boolean).length >= quorumSize(given.length)) return true;
  // The group may be smaller than its list, as after an edit of HALO_REPLICAS. Unused names must not outvote real ones.
  const groups = [given.slice(0, 1), given.slice(0, 3), given];
  return groups.every((group) => group.filter((answer) => answer !== undefined).length >= quorumSize(group.length));
}

/**
 * The topology with which a Directory continues after it has lost its storage. Race: its last epochs may have reached
 * only edges or silent replicas. Those accept only a higher epoch, and no epoch may have two contents.
 */
export function restoredTopology(newest: Topology): Topology {
  return isEpochAvailable(newest.epoch) ? { ...newest, epoch: newest.epoch + SKIPPED_EPOCHS } : newest;
}

/**
 * Whether a replica may take this topology from a peer. A listed replica learns of new moves out of its shard only from the
 * Directory. Race: a Directory without storage has heard from a majority that they lack the plan. If a peer spread the plan
 * then, the shard would decide a move that the Directory has forgotten.
 */
export function mayTakeFromPeer(known: Topology, offered: Topology, replica: ReplicaIdentity): boolean {
  if (offered.cluster !== known.cluster) return false;
  const hasNewPlan = offered.moves?.some(({ from, epoch }) => from === replica.shard && epoch > known.epoch);
  const listed = offered.shards.find(({ shard }) => shard === replica.shard)?.replicas ?? [];
  return hasNewPlan !== true || !listed.some((one) => memberId(one) === memberId(replica));
}
