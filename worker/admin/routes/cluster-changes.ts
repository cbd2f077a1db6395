// Pure. Describes the changes between two views of the cluster, for the event stream.

import type { ClusterChange, ClusterView, ReplicaView, ShardView } from "../admin-schemas.ts";

/** Returns the changes, in the order of the shards. */
export function changesBetween(before: ClusterView, after: ClusterView): readonly ClusterChange[] {
  const { recordedAt } = after;
  const changes: ClusterChange[] = [];
  if (after.epoch !== before.epoch) {
    changes.push({ recordedAt, kind: "epoch", text: `topology changed to epoch ${after.epoch}` });
  }
  const movingBefore = slotsToMove(before);
  const movingAfter = slotsToMove(after);
  // If the Directory is silent, the view has the edge's own topology, which may list no moves.
  const areMovesKnown = movingAfter > 0 || after.decisions !== undefined;
  if (areMovesKnown && movingAfter !== movingBefore) {
    const text = movingAfter === 0 ? "no slot moves in progress" : `slots left to move: ${movingAfter}`;
    changes.push({ recordedAt, kind: "move", text });
  }
  const known = new Map(before.shards.map((shard) => [shard.shard, shard]));
  for (const shard of after.shards) {
    const same = known.get(shard.shard);
    known.delete(shard.shard);
    if (same === undefined)
      changes.push({ recordedAt, kind: "replica", shard: shard.shard, text: "the shard was added" });
    else changes.push(...shardChanges(same, shard, recordedAt));
  }
  for (const shard of known.keys()) changes.push({ recordedAt, kind: "replica", shard, text: "the shard was removed" });
  return changes;
}

function slotsToMove({ moves: { pending, cancelled } }: ClusterView): number {
  return [...pending, ...cancelled].reduce((sum, { slots }) => sum + slots, 0);
}

function shardChanges(before: ShardView, after: ShardView, recordedAt: number): readonly ClusterChange[] {
  const { shard } = after;
  const changes: ClusterChange[] = [];
  if (after.leader !== before.leader) {
    const text =
      after.leader === null
        ? `${before.leader} is no longer the leader`
        : `${after.leader} is the leader in term ${after.term}`;
    changes.push({ recordedAt, kind: "leader", shard, text });
  }
  const known = new Map(before.replicas.map((replica) => [replica.name, replica]));
  for (const replica of after.replicas) {
    const same = known.get(replica.name);
    known.delete(replica.name);
    const about = { recordedAt, shard, replica: replica.replica };
    if (same === undefined) changes.push({ ...about, kind: "replica", text: `${replica.name} was added` });
    else changes.push(...replicaChanges(same, replica).map((change) => ({ ...about, ...change })));
  }
  for (const { replica, name } of known.values()) {
    changes.push({ recordedAt, kind: "replica", shard, replica, text: `${name} was removed` });
  }
  return changes;
}

function replicaChanges(before: ReplicaView, after: ReplicaView): readonly Pick<ClusterChange, "kind" | "text">[] {
  const changes: Pick<ClusterChange, "kind" | "text">[] = [];
  if (after.health !== before.health || (after.error === null) !== (before.error === null)) {
    const reason = after.error === null ? "" : `: ${after.error}`;
    changes.push({ kind: "health", text: `${after.name} is ${after.health}${reason}` });
  }
  // Whether a replica with this role votes. A replica that does not answer has no role.
  const isMember = (role: ReplicaView["role"]): boolean => role !== null && role !== "learner";
  if (before.role === "learner" && isMember(after.role)) {
    changes.push({ kind: "replica", text: `${after.name} became a voter` });
  }
  return changes;
}
