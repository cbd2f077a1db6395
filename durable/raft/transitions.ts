// Pure. How a replica changes its role.

import { othersNeeded } from "../../routing/topology/quorum.ts";
import { leaderAnswerMs } from "./config.ts";
import { resetElectionTimer } from "./election-timer.ts";
import { invariant } from "./invariant.ts";
import { LeaderState } from "./leader-state.ts";
import { openTerm } from "./quiescence.ts";
import { Ballot, type ReplicaState } from "./replica-state.ts";

/** Empty entries take no more bytes than this, so there is no need to read on. */
const OPEN_BYTES_MAX = 4_096;

export function becomeFollower(replica: ReplicaState, term: number, leader: string | undefined): void {
  invariant(term >= replica.term, "terms never fall");
  if (term > replica.term) replica.raiseTerm(term);
  replica.role = "follower";
  replica.leader = leader;
  replica.lastLeader = leader ?? replica.lastLeader;
  replica.leaderState = undefined;
  if (!replica.quiescent) resetElectionTimer(replica);
}

export function becomePreCandidate(replica: ReplicaState): void {
  replica.role = "pre_candidate";
  replica.leader = undefined;
  replica.ballot = new Ballot("pre_vote", replica);
  if (!replica.missesLeader) replica.ballot.leaderDueMs = replica.nowMs + leaderAnswerMs(replica.config);
}

export function becomeCandidate(replica: ReplicaState, kind: Ballot["kind"]): void {
  replica.role = "candidate";
  replica.raiseTerm(replica.term + 1);
  replica.vote = replica.id;
  replica.leader = undefined;
  replica.ballot = new Ballot(kind, replica);
}

export function becomeLeader(replica: ReplicaState): void {
  invariant(replica.role === "candidate", "only a candidate becomes leader");
  const { ballot, log, nowMs } = replica;
  replica.role = "leader";
  replica.leader = replica.id;
  replica.lastLeader = replica.id;
  replica.suspectsLeader = false;
  replica.missesLeader = false;
  replica.quiescent = ballot.kind === "quiescent";
  // An awake leader grants itself a lease.
  if (!replica.quiescent) replica.leasesReleased = false;
  replica.lastActivityMs = nowMs;
  const tenure = {
    startIndex: log.lastIndex + 1,
    electedMs: nowMs,
    isTransfer: ballot.kind === "transfer",
    wereLeasesReleased: ballot.leasesReleased,
  };
  replica.leaderState = new LeaderState(replica, tenure, ballot.sameLogs.keys());
  if (replica.quiescent && isEndOnMajority(replica)) replica.commitTo(log.lastIndex);
  if (replica.quiescent && hasOnlyEmptyEntriesOpen(replica)) replica.leaderState.readableFrom = replica.commitIndex;
  else openTerm(replica);
}

/** Whether a majority has received the last entry in its own term. It is then committed (ReplicaState.storedInTerm). */
function isEndOnMajority(replica: ReplicaState): boolean {
  const inTerm = [...replica.ballot.sameLogs.values()].filter(Boolean);
  return replica.hasEndOfItsTerm && inTerm.length >= othersNeeded(replica);
}

/** Whether the entries that are not known to be committed change nothing. Then reads need not wait for their fate. */
function hasOnlyEmptyEntriesOpen({ commitIndex, log }: ReplicaState): boolean {
  if (commitIndex === log.lastIndex) return true;
  const open = log.slice(commitIndex + 1, log.lastIndex, OPEN_BYTES_MAX) ?? [];
  return open.at(-1)?.index === log.lastIndex && open.every(({ kind }) => kind === "noop");
}
