// Pure. When a replica that the topology no longer lists may be wiped. It votes until its group has committed its
// removal, and the group may need that vote.

import { memberId } from "../../../routing/topology/replica-name.ts";
import type { ShardView } from "../../../routing/topology/topology-view.ts";
import type { ReplicaStatus } from "../protocol.ts";

/**
 * Whether the shard's former replicas have left its group for good. `answers`: statuses of the listed replicas, by name.
 *
 * Every listed replica must report that the listed ones are the committed members, so every later leader is one of them.
 * Each must also know this list. Race: a shard that grows and shrinks again has the same list twice. A leader that knows
 * only the first may still add the replicas of the topology in between.
 */
export function haveFormerLeft(
  { replicas, since = 0 }: ShardView,
  answers: ReadonlyMap<string, Pick<ReplicaStatus, "epoch" | "isSettled" | "voters"> | undefined>,
): boolean {
  const listed = replicas.map(memberId);
  return replicas.every(({ name }) => {
    const status = answers.get(name);
    return status?.isSettled === true && status.epoch >= since && status.voters.every((id) => listed.includes(id));
  });
}
