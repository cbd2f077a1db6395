// Pure. Decides when a replica campaigns. The silence of a known leader means nothing, because a leader sends nothing
// without a reason.

import { voteResult } from "../../routing/topology/quorum.ts";
import { CAMPAIGN_PAUSE_MS, HEARTBEAT_SKEW_MS, PRE_VOTE_LEAD } from "./config.ts";
import type { RaftState } from "./raft-state.ts";

/** Stops the timer if a leader is known. Otherwise sets it to a random time, for the case that no caller comes. */
export function resetElectionTimer(replica: RaftState): void {
  const { config, leader, leaseGrantedUntilMs, nowMs } = replica;
  if (leader !== undefined) {
    replica.electionDeadlineMs = Number.POSITIVE_INFINITY;
    return;
  }
  const silenceMs = config.electionMinMs + config.random() * (config.electionMaxMs - config.electionMinMs);
  replica.electionDeadlineMs = Math.max(nowMs + silenceMs, leaseGrantedUntilMs);
}

/**
 * Returns when a replica with a waiting caller asks for pre-votes. It asks before its lease grant ends, so that the
 * replies have arrived by then. But it waits until the other followers miss the leader too, because they would refuse.
 */
export function earliestCampaignMs({ ballot, config, heardMs, leaseGrantedUntilMs, nowMs }: RaftState): number {
  const missedMs = heardMs + 2 * config.heartbeatMs + HEARTBEAT_SKEW_MS;
  const askMs = Math.min(Math.max(leaseGrantedUntilMs - config.leaseMs * PRE_VOTE_LEAD, missedMs), leaseGrantedUntilMs);
  // Pauses for at least a round trip between two rounds. Otherwise a replica that has withdrawn would count late
  // replies to its last round, become a candidate together with its rival, and split the vote.
  const pauseMs = Math.max(CAMPAIGN_PAUSE_MS, config.roundTripMsMax);
  return Math.max(nowMs, askMs, ballot.startedMs + pauseMs);
}

/** When the next round starts if no candidate wins this one. The delay is random, so that rivals do not collide again. */
export function retryMs({ config, nowMs }: RaftState): number {
  return nowMs + config.campaignMs * (1 + config.random());
}

/**
 * Whether this replica would win an election now: a majority would vote for it, and no lease forbids those votes any
 * more.
 */
export function isElectable(replica: RaftState): boolean {
  if (replica.role !== "pre_candidate" || replica.nowMs < electableFromMs(replica)) return false;
  return voteResult(replica.membership.voters, replica.ballot.votes) === "won";
}

/**
 * Returns when this pre-candidate may ask for votes. Unless every voter has agreed or is late, it waits until
 * `leaderDueMs`, for two reasons:
 * - Another voter's pre-vote may arrive before the answer of a live leader.
 * - A voter that has refused may have a newer log, and be about to campaign. If the voter that has agreed cannot store
 *   its vote, this replica would keep raising the term ahead of that better candidate.
 */
export function electableFromMs({ ballot, membership }: RaftState): number {
  const { electableMs, lateVoters, leaderDueMs, votes } = ballot;
  const isUnopposed = membership.voters.every((voter) => votes.get(voter) === true || lateVoters.includes(voter));
  return isUnopposed ? electableMs : Math.max(electableMs, leaderDueMs);
}
