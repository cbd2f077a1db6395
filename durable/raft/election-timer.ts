// Pure. Decides when a replica campaigns. The silence of a known leader means nothing, because a leader sends nothing
// without a reason. If the leader is suspected, the followers campaign one after the other. If no leader is known, they
// campaign after a random time.

import { CAMPAIGN_JITTER_MS, CAMPAIGN_STAGGER_MS, HEARTBEAT_SKEW_MS, PRE_VOTE_LEAD } from "./config.ts";
import type { ReplicaState } from "./replica-state.ts";

/**
 * Sets the time of the next election. If the leader is suspected, this replica asks for pre-votes early, so that the
 * replies are there when its lease grant ends.
 */
export function resetElectionTimer(replica: ReplicaState): void {
  const { config, nowMs } = replica;
  if (replica.suspectsLeader) {
    // The earliest time to ask for pre-votes. Until then, the other followers do not miss the leader yet, and would
    // refuse.
    const missedMs = replica.heardMs + 2 * config.heartbeatMs + HEARTBEAT_SKEW_MS;
    const askMs = Math.min(
      Math.max(replica.leaseGrantedUntilMs - config.leaseMs * PRE_VOTE_LEAD, missedMs),
      replica.leaseGrantedUntilMs,
    );
    replica.electionDeadlineMs =
      Math.max(nowMs, askMs) + campaignTurnMs(replica) + config.random() * CAMPAIGN_JITTER_MS;
    return;
  }
  if (replica.leader !== undefined) {
    replica.electionDeadlineMs = Number.POSITIVE_INFINITY;
    return;
  }
  const silenceMs = config.electionMinMs + config.random() * (config.electionMaxMs - config.electionMinMs);
  replica.electionDeadlineMs = Math.max(nowMs + silenceMs, replica.leaseGrantedUntilMs);
}

/**
 * Delay before this replica campaigns, so that followers take turns. The first voter in the list that could win
 * waits 0 ms.
 */
export function campaignTurnMs({ id, lastLeader, membership, shorterLogs }: ReplicaState): number {
  const rivals = membership.voters.filter((voter) => voter !== lastLeader && !shorterLogs.has(voter));
  return Math.max(0, rivals.indexOf(id)) * CAMPAIGN_STAGGER_MS;
}
