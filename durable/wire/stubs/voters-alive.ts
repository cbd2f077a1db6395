// Whether a shard's group still has a majority although too few of its listed replicas answer. While members change,
// replicas that are no longer listed may still vote. Example: a shard shrinks from five replicas to three and then
// loses two of these. Three of its five voters are left, so it can be repaired. The replicas themselves report who
// votes. Platform-free.

import { quorumSize } from "../../../routing/topology/quorum.ts";
import { memberId } from "../../../routing/topology/replica-name.ts";
import type { ReplicaView, ShardView } from "../../../routing/topology/topology-view.ts";
import type { ReplicaStatus } from "../protocol.ts";

export type VoterStatus = Pick<ReplicaStatus, "voters" | "commitIndex">;

/**
 * Whether a majority of the group's voters answers, counting former replicas that the topology does not list. Returns
 * false if all voters are listed, in which case the caller counts the listed replicas itself. `answers` has the
 * statuses of the listed replicas, by name. A wrong result is harmless, because only the group's own log changes who
 * votes.
 */
export async function hasMajorityWithFormerVoters<Status extends VoterStatus>(
  { replicas, former = [] }: ShardView,
  answers: ReadonlyMap<string, Status>,
  status: (replica: ReplicaView) => Promise<VoterStatus | undefined>,
): Promise<boolean> {
  const isVoting = (replica: ReplicaView) => votersBy(answers).includes(memberId(replica));
  // If no listed replica answers, a former one may know who votes.
  const asked = answers.size === 0 ? former : former.filter(isVoting);
  const all = new Map<string, VoterStatus>(answers);
  await Promise.all(
    asked.map(async (replica) => {
      const answer = await status(replica);
      if (answer !== undefined) all.set(replica.name, answer);
    }),
  );
  const voters = votersBy(all);
  const isMember = (replica: ReplicaView) => voters.includes(memberId(replica));
  const voting = [...replicas, ...former].filter((replica) => isMember(replica) && all.has(replica.name));
  return former.some(isMember) && voting.length >= quorumSize(voters.length);
}

/** The voters according to the replica with the highest commit index. Empty if no replica answers. */
function votersBy(answers: ReadonlyMap<string, VoterStatus>): readonly string[] {
  return newestStatus(answers)?.voters ?? [];
}

export function newestStatus<Status extends VoterStatus>(answers: ReadonlyMap<string, Status>): Status | undefined {
  let newest: Status | undefined;
  for (const status of answers.values()) {
    const isNewer = newest === undefined || status.commitIndex > newest.commitIndex;
    if (isNewer) newest = status;
  }
  return newest;
}
