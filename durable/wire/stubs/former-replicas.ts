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
 * The wipe is safe because a listed replica knows that the removal is committed, and no listed replica has an unlisted
 * voter in its newest membership. Every later leader has the committed entry, and so needs no former replica's vote.
 *
 * One such replica is enough, because a follower that has restarted may have forgotten its commit index. As a precaution,
 * that follower must have all listed voters, and no entry beyond the other replica's commit index. This does not show
 * that its entries are committed, because the statuses are compared without the entries' terms.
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
