// Pure. How a replica changes its role.

import { othersNeeded } from "../../routing/topology/quorum.ts";
import { leaderAnswerMs } from "./config.ts";
import { resetElectionTimer } from "./election-timer.ts";
import { invariant } from "./invariant.ts";
import { LeaderState } from "./leader-state.ts";
import { openTerm } from "./quiescence/waking.ts";
import type { ReplicaState } from "./replica-state.ts";

/** Empty entries take no more bytes than this, so there is no need to read on. */
const OPEN_BYTES_MAX = 4_096;

export function becomeFollower(replica: ReplicaState, term: number, leader: string | undefined): void {
  invariant(term >= replica.term, "terms never fall");
  if (term > replica.term) {
    replica.raiseTerm(term);
  }
  replica.role = "follower";
  replica.leader = leader;
  replica.lastLeader = leader ?? replica.lastLeader;
  replica.toldCheck = undefined;
  replica.leaderState = undefined;
  replica.isTransferElection = false;
  if (!replica.asleep) resetElectionTimer(replica);
}

export function becomePreCandidate(replica: ReplicaState): void {
  replica.role = "pre_candidate";
  replica.leader = undefined;
  replica.electableMs = replica.leaseGrantedUntilMs;
  const leaderMs = leaderAnswerMs(replica.config);
  replica.leaderDueMs = replica.missesLeader ? Number.NEGATIVE_INFINITY : replica.nowMs + leaderMs;
  replica.votes = new Map([[replica.id, true]]);
}

export function becomeCandidate(replica: ReplicaState): void {
  replica.role = "candidate";
  replica.raiseTerm(replica.term + 1);
  replica.vote = replica.id;
  replica.leader = undefined;
  replica.votes = new Map([[replica.id, true]]);
  replica.isElectedAtRest = replica.quiesced;
  replica.sameLogs.clear();
  replica.sameLogsInTerm.clear();
}

export function becomeLeader(replica: ReplicaState): void {
  invariant(replica.role === "candidate", "only a candidate becomes leader");
  replica.role = "leader";
  replica.leader = replica.id;
  replica.lastLeader = replica.id;
  replica.suspectsLeader = false;
  replica.missesLeader = false;
  replica.asleep = replica.isQuietElection;
  // Unless the group sleeps on, the new leader grants itself a lease, so not all lease grants are over.
  if (!replica.isQuietElection) replica.quiesced = false;
  replica.lastActivityMs = replica.nowMs;
  replica.leaderState = new LeaderState(replica);
  if (replica.isQuietElection && isEndOnMajority(replica)) replica.commitTo(replica.log.lastIndex);
  if (replica.isQuietElection && hasOnlyEmptyEntriesOpen(replica)) {
    replica.leaderState.readableFrom = replica.commitIndex;
  } else openTerm(replica);
  replica.isQuietElection = false;
}

/** Whether a majority has received the last entry in its own term. It is then committed (ReplicaState.storedInTerm). */
function isEndOnMajority(replica: ReplicaState): boolean {
  return replica.hasEndOfItsTerm && replica.sameLogsInTerm.size >= othersNeeded(replica);
}

/** Whether the entries that are not known to be committed change nothing. Then reads need not wait for their fate. */
function hasOnlyEmptyEntriesOpen({ commitIndex, log }: ReplicaState): boolean {
  if (commitIndex === log.lastIndex) return true;
  const open = log.slice(commitIndex + 1, log.lastIndex, OPEN_BYTES_MAX) ?? [];
  return open.at(-1)?.index === log.lastIndex && open.every(({ kind }) => kind === "noop");
}
