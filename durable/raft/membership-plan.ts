// Pure. The next step that turns a group's current members into those that the topology lists. Nothing is stored
// between steps: the leader derives each one from the membership in its log and from the members' replies. So a new
// leader can finish a change that another one began.
//
//   add what is missing as learners ─▶ promote one that has caught up ─▶ remove one that is not listed ─▶ … until equal
//
// A voter is removed only after its replacement has become a voter; dead voters go first. Before the set of voters
// changes, a majority of the new set must have answered. Only replies since the last change count, and since the
// topology listed these members. Otherwise two steps based on the same old replies could leave a group whose majority
// is dead. A leader that is not listed transfers leadership as soon as it can, so that it never removes itself.

import { quorumSize } from "../../routing/topology/quorum.ts";
import type { Membership, MembershipChange } from "./log/membership.ts";
import type { MemberStatus } from "./status.ts";

/** What the leader knows of a member. The leader itself always counts as live, caught up and confirmed. */
export interface MemberHealth {
  /** Whether the member has answered lately. */
  readonly isLive: boolean;
  /** Whether the member has answered this leader and lacks only a few entries. */
  readonly isCaughtUp: boolean;
  /** Whether the member has answered a message that was sent after the last change of the members and of the list. */
  readonly isConfirmed: boolean;
}

/** Maximum number of entries that a learner may lack to count as caught up: two windows of appends. */
const CATCH_UP_ENTRIES_MAX = 16;

/**
 * Judges a member by its replies. `lastIndex` is the end of the leader's log. Only a reply to a message that was sent
 * after `sinceMs` confirms the member.
 */
export function memberHealth(member: MemberStatus | undefined, lastIndex: number, sinceMs: number): MemberHealth {
  if (member === undefined) return { isLive: false, isCaughtUp: false, isConfirmed: false };
  const { ackedSentAtMs, isLive, match, state } = member;
  const isCaughtUp = state === "replicate" && match > 0 && match + CATCH_UP_ENTRIES_MAX >= lastIndex;
  return { isLive, isCaughtUp, isConfirmed: ackedSentAtMs > sinceMs };
}

export type MembershipStep =
  | { readonly kind: "change"; readonly change: MembershipChange }
  | { readonly kind: "transfer"; readonly to: string }
  /** The plan has to wait until a member has caught up or answers again. */
  | { readonly kind: "wait" };

/**
 * The next step towards the listed members. Undefined if the group has exactly these members. `mayTransfer`: false if the
 * leader should go on as if it had no successor.
 */
export function nextMembershipStep(
  self: string,
  listed: readonly string[],
  membership: Membership,
  healthOf: (id: string) => MemberHealth,
  mayTransfer = true,
): MembershipStep | undefined {
  const { voters, learners } = membership;
  if (isMembershipOf(listed, membership)) return undefined;
  const strayLearner = learners.find((id) => !listed.includes(id));
  if (strayLearner !== undefined) return change("remove", strayLearner);
  const isAble = (id: string) => healthOf(id).isLive && healthOf(id).isCaughtUp;
  if (mayTransfer && !listed.includes(self)) {
    const successor = listed.find((id) => voters.includes(id) && isAble(id));
    if (successor !== undefined) return { kind: "transfer", to: successor };
  }
  const missing = listed.find((id) => !voters.includes(id) && !learners.includes(id));
  if (missing !== undefined) return change("add_learner", missing);
  const surplus = voters.length > listed.length ? removableVoter(self, listed, voters, healthOf) : undefined;
  if (surplus !== undefined) return change("remove", surplus);
  const isReady = (id: string) => isAble(id) && healthOf(id).isConfirmed;
  const ready = learners.find((id) => isReady(id) && isMajorityConfirmed([...voters, id], healthOf));
  if (ready !== undefined) return change("promote", ready);
  return { kind: "wait" };
}

/** Whether the group has exactly the listed members, all of them voters. */
export function isMembershipOf(listed: readonly string[], { voters, learners }: Membership): boolean {
  return learners.length === 0 && voters.length === listed.length && listed.every((id) => voters.includes(id));
}

function removableVoter(
  self: string,
  listed: readonly string[],
  voters: readonly string[],
  healthOf: (id: string) => MemberHealth,
): string | undefined {
  const leaving = voters.filter((id) => id !== self && !listed.includes(id));
  const deadFirst = [...leaving.filter((id) => !healthOf(id).isLive), ...leaving.filter((id) => healthOf(id).isLive)];
  return deadFirst.find((id) => isMajorityConfirmed(without(voters, id), healthOf));
}

function without(voters: readonly string[], id: string): readonly string[] {
  return voters.filter((other) => other !== id);
}

/** Whether a majority of `voters` has answered since the last change. */
function isMajorityConfirmed(voters: readonly string[], healthOf: (id: string) => MemberHealth): boolean {
  const confirmed = voters.filter((id) => healthOf(id).isLive && healthOf(id).isConfirmed);
  return confirmed.length >= quorumSize(voters.length);
}

function change(kind: MembershipChange["kind"], id: string): MembershipStep {
  return { kind: "change", change: { kind, id } };
}
