// Pure. Decides from an examination (examination.ts) which replicas of a shard are faulty, and whether the shard can
// commit.

import type { ReplicaFault } from "../../durable/wire/health-protocol.ts";
import type { ReplicaStatus } from "../../durable/wire/protocol.ts";
import { quorumSize } from "../../routing/topology/quorum.ts";

/** A member of the shard's group that has answered. */
export interface Member {
  readonly id: string;
  readonly status: Pick<ReplicaStatus, "damagedSlots" | "lastIndex" | "limit" | "lostIndex" | "role">;
  /** Whether the member's write test has failed without reporting a storage limit. */
  readonly hasFailedWrite: boolean;
  /** Ids of the other answering members that it has tried to call and not reached. */
  readonly unreached: readonly string[];
}

/** Whether a replica with this fault is unable to store entries. */
export function isStorageFault(fault: ReplicaFault | undefined): boolean {
  return fault === "full" || fault === "quota" || fault === "write_failed";
}

/** Returns the fault that a replica reports about itself, or undefined if it reports none. */
export function reportedFault({ damagedSlots, limit, lostIndex }: Member["status"]): ReplicaFault | undefined {
  if (damagedSlots !== undefined) return "damaged";
  return limit ?? (lostIndex === undefined ? undefined : "lost_entries");
}

/** Returns the most serious fault of `member`, which is one of `members`, or undefined if it has none. */
export function faultOf(member: Member, members: readonly Member[]): ReplicaFault | undefined {
  if (member.hasFailedWrite) return "write_failed";
  const reported = reportedFault(member.status);
  if (reported !== undefined) return reported;
  const others = members.filter((other) => other !== member);
  const reachesNone = ({ unreached }: Member) => others.length > 0 && unreached.length === others.length;
  if (reachesNone(member)) return "outbound";
  // A failed call says something about its receiver only if the caller reaches another member.
  const isCutOff = others.every(({ unreached }) => unreached.includes(member.id)) && !others.every(reachesNone);
  return isCutOff ? "inbound" : undefined;
}

/**
 * Returns why the shard cannot commit. Returns undefined if some voter can lead, and reaches a majority of voters that
 * can store entries. A follower needs no outgoing calls, because it acknowledges entries in its replies.
 */
export function commitProblem(voters: readonly string[], members: readonly Member[]): string | undefined {
  if (members.length === 0) return "no replica answers";
  // An object that has not joined its group yet knows no voters.
  if (voters.length === 0) return "no replica that answers knows the voters";
  const quorum = quorumSize(voters.length);
  const storing = members.filter((member) => voters.includes(member.id) && !isStorageFault(faultOf(member, members)));
  if (storing.length < quorum) return `${storing.length} of ${voters.length} voters can store entries`;
  const canLead = (leader: Member) => storing.filter((voter) => supports(voter, leader)).length >= quorum;
  const intact = storing.filter(({ status }) => status.lostIndex === undefined);
  return intact.some(canLead) ? undefined : "no voter with a complete log reaches a majority";
}

/**
 * Whether the first member can follow the second as its leader. A voter that has lost entries votes only for a
 * candidate that has them.
 */
function supports({ id, status: { lostIndex = 0 } }: Member, { status, unreached }: Member): boolean {
  return !unreached.includes(id) && (status.role === "leader" || status.lastIndex >= lostIndex);
}

/**
 * Returns the replica from whose data an operator must rebuild the shard: the damaged one with the newest log.
 * `statuses` must cover all listed replicas. Returns undefined if no replica is damaged, or if an intact one can be
 * elected, because that leader restores the others.
 */
export function replicaForShardRepair(statuses: readonly ReplicaStatus[]): ReplicaStatus | undefined {
  const onlyVoter = statuses.find(({ damagedSlots, voters }) => damagedSlots !== undefined && voters.length === 1);
  if (onlyVoter !== undefined) return onlyVoter;
  const lost = statuses.filter(({ lostIndex }) => lostIndex !== undefined);
  const canLead = (candidate: ReplicaStatus) => {
    const supporters = statuses.filter(({ lostIndex = 0 }) => lostIndex <= candidate.lastIndex);
    const isVoter = candidate.role !== "learner" && candidate.voters.length > 0;
    return candidate.role === "leader" || (isVoter && supporters.length >= quorumSize(candidate.voters.length));
  };
  if (statuses.some((status) => !lost.includes(status) && canLead(status))) return undefined;
  return lost.toSorted(
    (one, other) => (other.lostTerm ?? 0) - (one.lostTerm ?? 0) || (other.lostIndex ?? 0) - (one.lostIndex ?? 0),
  )[0];
}
