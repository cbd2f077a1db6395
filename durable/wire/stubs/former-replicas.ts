// Pure. When a replica that the topology no longer lists may be wiped. It votes until its group has committed its
// removal, and the group may need that vote.

import { memberId } from "../../../routing/topology/replica-name.ts";
import type { ShardView } from "../../../routing/topology/topology-view.ts";
import type { ReplicaStatus } from "../protocol.ts";

/**
 * Whether the shard's former replicas have left its group for good. `answers` has the statuses of the listed replicas,
 * by name.
 *
 * Every listed replica must report that the listed replicas are the committed members, so that every later leader is
 * one of them. Each must also know the epoch that introduced this list. Otherwise this could happen:
 * 1. The shard gains replicas and loses them again, so two topologies have the same list.
 * 2. A leader that knows only the first topology reports that list as committed.
 * 3. That leader learns of the topology in between, and adds its replicas to the group.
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
