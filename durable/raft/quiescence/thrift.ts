// Pure. How the leader of a near group saves calls and rows while it is awake. It sends each entry, and each round for
// reads, to only as many followers as complete a majority ("thrifty": Moraru et al., EPaxos, SOSP 2013, section 6.2).
// Followers take turns, and each gets all that it lacks in one call. It sends no heartbeats: reads renew the lease.
//
//   write 1 ─▶ b [1]      write 2 ─▶ c [1, 2]      write 3 ─▶ b [2, 3]
//
// This only chooses who gets which append, so safety does not depend on it. At any doubt, all members get everything.

import { othersNeeded } from "../../../routing/topology/quorum.ts";
import { ANSWER_DUE_MS, FAR_ROUND_TRIP_MS, isQuietGroup } from "../config.ts";
import type { LeaderState } from "../leader-state.ts";
import type { Progress } from "../progress.ts";
import type { ReplicaState } from "../replica-state.ts";

/** Share of a lease after which a read renews it. */
const RENEW_AFTER = 2 / 3;

/** Decides which followers the leader leaves out until it sends the next time (`Progress.isSpared`). */
export function spareFollowers(replica: ReplicaState, leader: LeaderState): void {
  const maySpare = isThrifty(replica, leader);
  for (const progress of leader.progress.values()) progress.isSpared = maySpare && !progress.hasReaders;
}

/**
 * The spared followers whose turn it is: those that the newest entry needs for a majority, or that a round needs if
 * `isRound`. The follower that lacks the most comes first, and none falls more than one entry behind.
 */
export function followersInTurn(replica: ReplicaState, leader: LeaderState, isRound: boolean): readonly Progress[] {
  const { commitIndex, log } = replica;
  if (!isRound && commitIndex === log.lastIndex) return [];
  const left = [...leader.progress.values()].filter(
    ({ isSpared, next }) => isSpared && (isRound || next <= log.lastIndex),
  );
  const needed = othersNeeded(replica) - (leader.progress.size - left.length);
  return left
    .sort((one, other) => one.next - other.next || one.triedMs - other.triedMs)
    .filter(({ next }, at) => at < needed || next < log.lastIndex);
}

/** When the last third begins of the lease that the leader has asked for last. Infinite: heartbeats renew the lease. */
export function renewalFromMs(replica: ReplicaState, leader: LeaderState): number {
  const followers = [...leader.progress.values()];
  if (!followers.some(({ isSpared }) => isSpared)) return Number.POSITIVE_INFINITY;
  const newestFirst = followers.map(({ triedMs }) => triedMs).sort((one, other) => other - one);
  const askedMs = newestFirst[othersNeeded(replica) - 1] ?? replica.nowMs;
  return leader.grantedUntilMs(askedMs, RENEW_AFTER * replica.config.nearLeaseMs);
}

function isThrifty(replica: ReplicaState, leader: LeaderState): boolean {
  if (!isQuietGroup(replica) || replica.commitIndex < leader.termStartIndex) return false;
  const areMembersSettled =
    !leader.isWatching && replica.isMembershipCommitted && replica.membership.learners.length === 0;
  if (!areMembersSettled || leader.transferee !== undefined) return false;
  for (const { roundTripMs, state, unansweredSinceMs = Number.POSITIVE_INFINITY } of leader.progress.values()) {
    const isLate = replica.nowMs >= unansweredSinceMs + ANSWER_DUE_MS;
    if (isLate || state !== "replicate" || roundTripMs.value >= FAR_ROUND_TRIP_MS) return false;
  }
  return true;
}
