// Pure. When a replica that the topology no longer lists may be wiped. It votes until its group has committed its
// removal, and the group may need that vote.

import { memberId } from "../../../routing/topology/replica-name.ts";
import type { ShardView } from "../../../routing/topology/topology-view.ts";
import type { ReplicaStatus } from "../protocol.ts";

type MembershipStatus = Pick<ReplicaStatus, "commitIndex" | "epoch" | "isSettled" | "lastIndex" | "voters">;

/**
 * Whether the shard's former replicas have left its group for good. `answers` has the statuses of the listed replicas,
 * by name.
 *
 * In the log of every listed replica, the listed replicas must be the committed members, so that every later leader is
 * one of them. A follower that has hibernated may have forgotten that its last entries are committed. So it is enough
 * that another replica reports these members as committed, with a commit index that covers the follower's whole log.
 *
 * Each replica must also know the epoch that introduced this list. Otherwise this could happen:
 * 1. The shard gains replicas and loses them again, so two topologies have the same list.
 * 2. A leader that knows only the first topology reports that list as committed.
 * 3. That leader learns of the topology in between, and adds its replicas to the group.
 */
export function haveFormerLeft(
  { replicas, since = 0 }: ShardView,
  answers: ReadonlyMap<string, MembershipStatus | undefined>,
): boolean {
  const listed = replicas.map(memberId);
  const statuses = replicas.map(({ name }) => answers.get(name));
  const isCommitted = ({ isSettled, lastIndex, voters }: MembershipStatus) =>
    isSettled ||
    (voters.length === listed.length && statuses.some((other) => other?.isSettled && other.commitIndex >= lastIndex));
  return statuses.every(
    (status) =>
      status !== undefined &&
      status.epoch >= since &&
      status.voters.every((id) => listed.includes(id)) &&
      isCommitted(status),
  );
}
