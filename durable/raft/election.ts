// Pure. Elections: first pre-votes (Ongaro's dissertation, section 9.6), then votes (Raft, sections 5.2 and 5.4.1). A
// voter refuses while a lease that it granted may still be in force (dissertation, section 6.4.1).

import { othersNeeded, voteResult } from "../../routing/topology/quorum.ts";
import { answerEstimator, CAMPAIGN_JITTER_MS, CAMPAIGN_STAGGER_MS, isNearGroup, leaderAnswerMs } from "./config.ts";
import { campaignTurnMs, resetElectionTimer } from "./election-timer.ts";
import { invariant } from "./invariant.ts";
import { isMember } from "./membership/membership.ts";
import type { PreVoteMessage, PreVoteReplyMessage, VoteMessage, VoteReplyMessage } from "./message.ts";
import { wake } from "./quiescence.ts";
import type { Ballot, ReplicaState } from "./replica-state.ts";
import { voterOrder } from "./rounds.ts";
import { becomeCandidate, becomeFollower, becomeLeader, becomePreCandidate } from "./transitions.ts";

/** See `Replica.suspect`. */
export function suspect(replica: ReplicaState, leader: string, isMissing: boolean): void {
  if (replica.role !== "follower" || !replica.isVoter) return;
  if (replica.leader !== undefined && replica.leader !== leader) return;
  replica.lastActivityMs = replica.nowMs;
  replica.missesLeader ||= isMissing;
  // Every client of a dead leader reports it. If each report set the election timer again, it would never fire.
  if (replica.suspectsLeader && !replica.quiescent) return;
  replica.quiescent = false;
  replica.suspectsLeader = true;
  resetElectionTimer(replica);
}

/**
 * Called when the election timer fires: no leader is known, the leader is suspected, or a round of votes ended without a
 * winner.
 */
export function electionTimedOut(replica: ReplicaState): void {
  if (replica.role === "candidate" && replica.ballot.votersLeft.length > 0) {
    // The voter that was asked alone is late.
    const { ballot, membership } = replica;
    ballot.lateVoters = membership.voters.filter((id) => !ballot.votes.has(id) && !ballot.votersLeft.includes(id));
    askForVotes(replica, ballot.votersLeft);
    ballot.votersLeft = [];
    replica.electionDeadlineMs = retryMs(replica);
    return;
  }
  // Neither a client nor a leader needs this replica, so it quiesces instead of campaigning for ever. So does a
  // member of a group that cannot store its own vote.
  const isIdle = replica.nowMs - replica.lastActivityMs >= replica.config.quiesceAfterMs;
  if (isIdle || (replica.isReadOnly && !replica.isSoleMember)) {
    becomeFollower(replica, replica.term, undefined);
    replica.quiescent = true;
    return;
  }
  // Race: the votes may only be slow. A new round would discard them, and its own would be late again, for ever.
  if (mayStillWin(replica)) {
    const silent = replica.membership.voters.filter((id) => !replica.ballot.votes.has(id));
    askForVotes(replica, silent);
    replica.electionDeadlineMs = retryMs(replica);
    return;
  }
  const kind = isElectable(replica) ? "vote" : firstRound(replica);
  if (replica.isVoter) campaign(replica, kind);
  else resetElectionTimer(replica);
}

/**
 * How an election begins. It skips the pre-vote round once, after a client woke a replica that led the group when it
 * quiesced. Clients ask this replica first, so it will probably win. Skipping the round deposes no leader: a leader
 * elected in the meantime has at least the term that this replica would ask for, and voters still refuse while a lease
 * that they granted is in force.
 */
function firstRound(replica: ReplicaState): Ballot["kind"] {
  const skips = replica.wasLastLeader && replica.nowMs >= replica.leaseGrantedUntilMs;
  replica.wasLastLeader = false;
  if (!skips) return "pre_vote";
  return isNearGroup(replica) ? "quiescent" : "vote";
}

export function campaign(replica: ReplicaState, kind: Ballot["kind"]): void {
  if (replica.log.lost !== undefined) {
    callForLeader(replica);
    return;
  }
  if (kind === "pre_vote") becomePreCandidate(replica);
  else {
    // A candidate votes for itself, so the lease that it granted binds it like any other voter.
    invariant(
      kind === "transfer" || replica.nowMs >= replica.leaseGrantedUntilMs,
      "a candidate must not vote for itself while a lease that it granted is in force",
    );
    becomeCandidate(replica, kind);
  }
  replica.quiescent = false;
  replica.electionDeadlineMs = retryMs(replica);
  const { lastIndex, lastTerm } = replica.log;
  // For a write, the follower votes whose turn it is to store the next entry. Otherwise the one votes that has the last
  // entry, because its vote proves that entry committed.
  const others =
    kind === "quiescent"
      ? voterOrder(replica.id, replica.membership.voters, lastIndex + Number(replica.expectsWrite))
      : replica.membership.voters.filter((voter) => voter !== replica.id);
  if (kind === "pre_vote") {
    for (const to of others) {
      replica.outbox.send({ kind: "pre_vote", to, term: replica.term + 1, lastIndex, lastTerm });
    }
  } else {
    // Each vote costs a row, so a quiescent election asks no more voters than it needs.
    const asked = kind === "quiescent" ? othersNeeded(replica) : others.length;
    replica.ballot.votersLeft = others.slice(asked);
    if (replica.ballot.votersLeft.length > 0) replica.electionDeadlineMs = voteDueMs(replica);
    // Race: another client has woken another replica, which must not get this candidate's pre-vote.
    if (kind === "quiescent") replica.winnerDueMs = voteDueMs(replica);
    askForVotes(replica, others.slice(0, asked));
  }
  replica.outbox.requireFenceCheck();
  countVotes(replica);
}

/** When the next round starts if no candidate wins this one. The delay is random, so that rivals do not collide again. */
function retryMs({ config, nowMs }: ReplicaState): number {
  return nowMs + config.campaignMs * (1 + config.random());
}

/** When a vote that is requested now has been stored and has returned. A woken object has no measurement for that. */
function voteDueMs({ config, nowMs }: ReplicaState): number {
  return nowMs + answerEstimator(config).timeoutMs(nowMs);
}

function askForVotes(replica: ReplicaState, voters: readonly string[]): void {
  const { lastIndex, lastTerm } = replica.log;
  for (const to of voters) {
    replica.outbox.send({
      kind: "vote",
      to,
      term: replica.term,
      lastIndex,
      lastTerm,
      transfer: replica.ballot.kind === "transfer",
      ...(replica.ballot.kind === "quiescent" ? { isQuiescent: true } : {}),
    });
  }
}

/**
 * Called instead of a campaign if this replica has lost entries that it had acknowledged, because it must not lead. It
 * asks for pre-votes as if its log were empty, so it gets none. A leader answers with an append, and so learns of the
 * loss. Without a leader, the other replicas campaign.
 */
function callForLeader(replica: ReplicaState): void {
  replica.suspectsLeader = false;
  resetElectionTimer(replica);
  for (const to of replica.membership.voters) {
    if (to !== replica.id)
      replica.outbox.send({ kind: "pre_vote", to, term: replica.term + 1, lastIndex: 0, lastTerm: 0 });
  }
}

export function handlePreVote(replica: ReplicaState, message: PreVoteMessage): void {
  const leads = replica.role === "leader";
  const isUpToDate = replica.log.isUpToDate(message.lastIndex, message.lastTerm);
  // Race: the candidate that got this replica's vote may have won, and its first message may still be on its way.
  const dueMs = Math.max(replica.winnerDueMs, ownVotesDueMs(replica));
  const winnerDueMs = replica.leader === undefined ? Math.max(0, dueMs - replica.nowMs) : 0;
  const grantedMs = Math.max(grantRemainingMs(replica), winnerDueMs);
  const granted =
    message.term > replica.term &&
    winnerDueMs === 0 &&
    (grantedMs === 0 || hasMissedHeartbeats(replica)) &&
    !leads &&
    isUpToDate;
  // The candidate has a client but a shorter log than this replica, so it cannot win. This replica wakes up to campaign
  // itself. It ignores candidates that the group has removed, because such a candidate may ask for ever and would keep
  // this replica awake.
  const isStranger = !isMember(replica.membership, message.from) && replica.isMembershipCommitted;
  // Race: the candidate asked before it knew of the election that is just ending. Its request is no reason for another.
  const isNeeded = !isUpToDate && !isStranger && winnerDueMs === 0;
  // A quiescent leader wakes too, because the candidate lacks entries: it was out of reach when the group quiesced.
  if (isNeeded && replica.quiescent) wake(replica);
  if (isNeeded) maybeCampaignInstead(replica, message.from);
  // Race: this leader was quiescent throughout a later term, and would refuse for ever. The replies to its appends depose it.
  if (leads && replica.quiescent && !isStranger && message.term > replica.term + 1) wake(replica);
  if (granted) maybeYield(replica, message, grantedMs);
  // Only the live instance may say that it leads.
  if (leads) replica.outbox.requireFenceCheck();
  // The candidate has lost sight of this leader, so it gets an append.
  if (replica.leaderState !== undefined && !replica.quiescent) replica.leaderState.roundWanted = "all";
  replica.outbox.send({
    kind: "pre_vote_reply",
    to: message.from,
    // A grant names the term that the candidate asked about. A refusal names this replica's own term.
    term: granted ? message.term : replica.term,
    granted,
    grantRemainingMs: grantedMs,
    ...(leads ? { leads } : {}),
    stranger: isStranger,
  });
}

/** Until when this replica expects to win its own election. Race: a pre-vote that it grants before would depose it. */
function ownVotesDueMs(replica: ReplicaState): number {
  const { ballot, config, nowMs } = replica;
  return mayStillWin(replica) ? ballot.startedMs + answerEstimator(config).timeoutMs(nowMs) : Number.NEGATIVE_INFINITY;
}

/** Whether this replica is a candidate that no voter has refused. */
function mayStillWin({ ballot, role }: ReplicaState): boolean {
  return role === "candidate" && [...ballot.votes.values()].every(Boolean);
}

export function handlePreVoteReply(replica: ReplicaState, message: PreVoteReplyMessage): void {
  if (!message.granted && message.term > replica.term) {
    becomeFollower(replica, message.term, undefined);
    return;
  }
  if (replica.role !== "pre_candidate") return;
  if (message.granted && message.term !== replica.term + 1) return;
  // Ignores the leader of an earlier term. It would be a second leader for the current term.
  if (message.leads === true && message.term === replica.term) {
    // This replica sends its clients to the leader, and is quiescent until the leader's next append.
    replica.suspectsLeader = false;
    becomeFollower(replica, replica.term, message.from);
    replica.quiescent = true;
    return;
  }
  recordVote(replica, message.from, message.granted, message.grantRemainingMs);
}

export function handleVote(replica: ReplicaState, message: VoteMessage): void {
  const remainingMs = message.transfer ? 0 : grantRemainingMs(replica);
  if (message.term < replica.term || remainingMs > 0) {
    // Refuses without adopting the candidate's term: a candidate that cannot win must not depose a working leader.
    sendVote(replica, message, false, remainingMs);
    return;
  }
  if (message.term > replica.term) becomeFollower(replica, message.term, undefined);
  const mayVote = replica.vote === undefined || replica.vote === message.from;
  const granted = mayVote && replica.role === "follower" && replica.log.isUpToDate(message.lastIndex, message.lastTerm);
  if (granted) {
    replica.vote = message.from;
    replica.lastActivityMs = replica.nowMs;
    replica.quiescent = false;
    // Race: if the candidate wins, its first message takes a while to arrive. Until then, reports of a missing leader
    // must not make this replica campaign against the winner. Such reports have no effect if the leader is already
    // suspected.
    replica.suspectsLeader = true;
    replica.winnerDueMs = replica.nowMs + leaderAnswerMs(replica.config);
    replica.electionDeadlineMs = retryMs(replica);
    if (message.isQuiescent === true) quiesceUnderWinner(replica);
  }
  sendVote(replica, message, granted, 0);
}

/** The winner sends nothing until a client needs it. A candidate that has not won goes on by itself. */
function quiesceUnderWinner(replica: ReplicaState): void {
  replica.quiescent = true;
  replica.suspectsLeader = false;
  replica.electionDeadlineMs = Number.POSITIVE_INFINITY;
}

export function handleVoteReply(replica: ReplicaState, message: VoteReplyMessage): void {
  if (message.term > replica.term) {
    becomeFollower(replica, message.term, undefined);
    return;
  }
  if (replica.role !== "candidate") return;
  if (message.granted && message.term !== replica.term) return;
  const { lastIndex, lastTerm } = message;
  // Log matching (Raft, section 5.3): two logs that have an entry with the same index and term are equal up to it.
  if (lastIndex !== undefined && replica.log.term(lastIndex) === lastTerm) {
    replica.ballot.prefixes.set(message.from, { lastIndex, hasEndOfItsTerm: message.hasEndOfItsTerm === true });
  }
  if (message.granted) replica.ballot.leasesReleased &&= message.leasesReleased === true;
  recordVote(replica, message.from, message.granted, message.grantRemainingMs);
}

/**
 * Whether this replica, too, has heard nothing from the leader for two heartbeats. Only then does it grant a pre-vote
 * while its lease grant lasts.
 */
function hasMissedHeartbeats(replica: ReplicaState): boolean {
  return replica.role !== "leader" && replica.nowMs - replica.heardMs >= 2 * replica.config.heartbeatMs;
}

/**
 * Campaigns in place of a candidate whose log is shorter, if this replica misses the leader too. Race: the dying
 * leader's last append reached only this follower. The append came after a report of the leader's death, so the
 * follower trusts the leader again. The other followers cannot win. Without this rule, they would have to wait until
 * this follower gets another report. Since followers take turns, the one with the shorter log asks first in half of all
 * failovers, so this replica also takes over that candidate's turn.
 */
function maybeCampaignInstead(replica: ReplicaState, candidate: string): void {
  const { electionDeadlineMs, quiescent, isVoter, role, suspectsLeader } = replica;
  replica.shorterLogs.add(candidate);
  if (role !== "follower" || quiescent || !isVoter) return;
  // Race: this replica waits for a candidate that got its pre-vote or its vote.
  const isWaiting =
    replica.yielded.untilMs > replica.nowMs || (replica.leader === undefined && replica.winnerDueMs > replica.heardMs);
  if (suspectsLeader ? isWaiting : !hasMissedHeartbeats(replica)) return;
  replica.suspectsLeader = true;
  resetElectionTimer(replica);
  // The candidate asks repeatedly. That must not postpone this replica's campaign.
  replica.electionDeadlineMs = Math.min(replica.electionDeadlineMs, electionDeadlineMs);
}

/**
 * Lets the candidate `from` go first, since this replica would vote for it. Race: two replicas that campaign at once
 * each vote for themselves. If only these two are left, neither wins. On slow links, this could repeat for ever. A
 * replica yields only once per term: if the other candidate cannot win after all, it must still get its own turn.
 */
function maybeYield(replica: ReplicaState, { from, term }: PreVoteMessage, grantedMs: number): void {
  const { voters } = replica.membership;
  const isLater = replica.role === "follower" || voters.indexOf(from) < voters.indexOf(replica.id);
  if (!isLater || replica.role === "candidate" || replica.yielded.term === term) return;
  if (replica.role === "pre_candidate") becomeFollower(replica, replica.term, undefined);
  replica.yielded = { term, untilMs: retryMs(replica) + grantedMs };
  replica.electionDeadlineMs = Math.max(replica.electionDeadlineMs, replica.yielded.untilMs);
}

/** How long this replica is still bound by a lease: one that it has granted, or one that it holds as leader. */
function grantRemainingMs(replica: ReplicaState): number {
  const grantedMs = Math.max(0, replica.leaseGrantedUntilMs - replica.nowMs);
  return Math.max(grantedMs, replica.leaderState?.leaseRemainingMs(replica) ?? 0);
}

function sendVote(replica: ReplicaState, message: VoteMessage, granted: boolean, remainingMs: number): void {
  replica.outbox.requireFenceCheck();
  const { lastIndex, lastTerm } = replica.log;
  replica.outbox.send({
    kind: "vote_reply",
    to: message.from,
    term: replica.term,
    granted,
    grantRemainingMs: remainingMs,
    ...(granted ? { lastIndex, lastTerm } : {}),
    ...(granted && replica.hasEndOfItsTerm ? { hasEndOfItsTerm: true } : {}),
    ...(granted && replica.leasesReleased ? { leasesReleased: true } : {}),
  });
}

function recordVote(replica: ReplicaState, from: string, granted: boolean, grantedMs: number): void {
  if (!replica.membership.voters.includes(from)) return;
  if (!replica.ballot.votes.has(from)) replica.ballot.votes.set(from, granted);
  if (granted) replica.ballot.electableMs = Math.max(replica.ballot.electableMs, replica.nowMs + grantedMs);
  else {
    // A single refusal leaves the election undecided if one of three members is dead, so this replica asks again. If
    // the voter has refused because of a lease, this replica asks when that lease ends. Otherwise another candidate has
    // a newer log or already has the vote, and the delay gives that candidate time to win.
    const { random } = replica.config;
    const turnMs =
      grantedMs > 0 ? campaignTurnMs(replica) + random() * CAMPAIGN_JITTER_MS : (1 + random()) * CAMPAIGN_STAGGER_MS;
    replica.electionDeadlineMs = Math.min(replica.electionDeadlineMs, replica.nowMs + grantedMs + turnMs);
  }
  countVotes(replica);
}

function countVotes(replica: ReplicaState): void {
  const result = voteResult(replica.membership.voters, replica.ballot.votes);
  if (result === "lost") {
    const deadlineMs = replica.electionDeadlineMs;
    becomeFollower(replica, replica.term, undefined);
    replica.electionDeadlineMs = deadlineMs;
  } else if (result === "won") {
    if (replica.role === "candidate") becomeLeader(replica);
    else if (isElectable(replica)) campaign(replica, "vote");
    else replica.electionDeadlineMs = electableFromMs(replica) + campaignTurnMs(replica);
  }
}

/**
 * Whether this replica would win an election now: a majority would vote for it, and no lease forbids those votes any
 * more.
 */
function isElectable(replica: ReplicaState): boolean {
  if (replica.role !== "pre_candidate" || replica.nowMs < electableFromMs(replica)) return false;
  return voteResult(replica.membership.voters, replica.ballot.votes) === "won";
}

/**
 * When this pre-candidate may ask for votes. Race: another voter's pre-vote may arrive before the answer of a leader
 * that lives, and would make a majority.
 */
function electableFromMs({ ballot, membership }: ReplicaState): number {
  const { electableMs, lateVoters, leaderDueMs, votes } = ballot;
  const hasHeardAll = membership.voters.every((voter) => votes.has(voter) || lateVoters.includes(voter));
  return hasHeardAll ? electableMs : Math.max(electableMs, leaderDueMs);
}
