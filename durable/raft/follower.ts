// Pure. What a follower does: it accepts the leader's log, and grants the leader a lease, during which it votes for no
// candidate.

import { invariant } from "../../common/invariant.ts";
import { resetElectionTimer } from "./election-timer.ts";
import { isIntact, type LogEntry } from "./log/entry.ts";
import type { AppendMessage } from "./message.ts";
import type { RaftState } from "./raft-state.ts";
import { becomeFollower } from "./transitions.ts";

export function handleAppend(replica: RaftState, message: AppendMessage): void {
  if (message.term < replica.term) {
    // Tells a deposed leader the current term. This refusal grants no lease.
    replyToAppend(replica, message, { success: false, at: { index: 0, term: 0 } });
    return;
  }
  invariant(
    message.term > replica.term || replica.role !== "leader",
    `two leaders in term ${message.term}: ${message.from} and ${replica.id}`,
  );
  followLeader(replica, message);
  const wasSuspected = replica.isLeaderReported;
  replica.isLeaderReported = false;

  const accepted = acceptEntries(replica, message);
  const isNewest = message.sequence > replica.leaderSequence;
  if (isNewest) {
    replica.leaderSequence = message.sequence;
    noteContact(replica, message, accepted.success);
    if (message.quiesce) quiesce(replica, message);
    else grantLease(replica, message.leaseMs);
  }
  replyToAppend(replica, message, accepted, wasSuspected);
}

function noteContact(replica: RaftState, message: AppendMessage, isAccepted: boolean): void {
  const { commit, sentAtMs } = message;
  const { freshAsOfMs } = replica.contact;
  const isComplete = replica.commitIndex >= commit;
  const isFresh = isAccepted && message.echoInstance === replica.instance && message.leaseHeld && isComplete;
  replica.contact = {
    freshAsOfMs: isFresh ? Math.max(freshAsOfMs, message.echoMs) : freshAsOfMs,
    leaderClock: { sentAtMs, receivedMs: replica.nowMs },
  };
}

function followLeader(replica: RaftState, { from, term }: AppendMessage): void {
  // Until a leader of this term has sent an append, `leader` is only presumed.
  const heard = term === replica.term && replica.leaderSequence > 0 ? replica.leader : undefined;
  invariant(heard === undefined || heard === from, `two leaders in term ${term}: ${from} and ${heard}`);
  becomeFollower(replica, term, from);
}

interface Accepted {
  readonly success: boolean;
  readonly damaged?: true;
  readonly at: { readonly index: number; readonly term: number };
}

/** Appends the leader's entries: steps 2 to 5 of AppendEntries (Raft, figure 2). */
function acceptEntries(replica: RaftState, message: AppendMessage): Accepted {
  const { log } = replica;
  const matchesPrevious = message.prevIndex <= replica.commitIndex || log.term(message.prevIndex) === message.prevTerm;
  if (!matchesPrevious) {
    return { success: false, at: log.findConflictByTerm(message.prevIndex, message.prevTerm) };
  }
  // Committed entries are equal in all logs (leader completeness), so only later ones can conflict.
  const conflictAt = message.entries.findIndex(
    (entry) => entry.index > replica.commitIndex && log.term(entry.index) !== entry.term,
  );
  if (conflictAt !== -1) {
    const added = message.entries.slice(conflictAt);
    const intact = intactOf(replica, added);
    replica.appendToLog(intact);
    // Tells the leader where to continue. The leader resends only with the next heartbeat, since the damage may be on
    // its side.
    if (intact.length < added.length) {
      const index = message.prevIndex + conflictAt + intact.length;
      replica.commitTo(Math.min(message.commit, index));
      return { success: false, damaged: true, at: { index, term: log.term(index) ?? 0 } };
    }
  }
  const lastNew = Math.max(message.prevIndex + message.entries.length, Math.min(replica.commitIndex, message.commit));
  replica.commitTo(Math.min(message.commit, lastNew));
  return { success: true, at: { index: lastNew, term: 0 } };
}

/** Returns the entries before the first damaged one. */
function intactOf(replica: RaftState, entries: readonly LogEntry[]): readonly LogEntry[] {
  const damagedAt = entries.findIndex((entry) => !isIntact(entry));
  if (damagedAt === -1) return entries;
  replica.damagedEntries++;
  return entries.slice(0, damagedAt);
}

function grantLease(replica: RaftState, askedMs: number): void {
  replica.quiescent = false;
  replica.leasesReleased = false;
  replica.heardMs = replica.nowMs;
  const leaseMs = Math.min(askedMs, replica.config.electionMinMs);
  replica.noteLease(replica.nowMs + leaseMs);
  // A new grant never shortens an earlier, longer one, because the leader may rely on the longer one.
  replica.leaseGrantedUntilMs = Math.max(replica.leaseGrantedUntilMs, replica.nowMs + leaseMs);
  replica.lastActivityMs = replica.nowMs;
  resetElectionTimer(replica);
}

/**
 * Quiesces with the leader, which gave up its lease before it sent this message. The lease grant ends now only if the
 * leader had already heard from this instance. Otherwise the grant expires by itself, because ending it would be unsafe
 * in this case:
 * 1. The message is delayed, and the leader wakes again.
 * 2. An earlier instance of this replica grants the leader a new lease, and restarts.
 * 3. This instance receives the message. If it ended that grant, it could vote too early.
 */
function quiesce(replica: RaftState, message: AppendMessage): void {
  replica.heardMs = replica.nowMs;
  replica.quiescent = true;
  replica.electionDeadlineMs = Number.POSITIVE_INFINITY;
  if (message.echoInstance !== replica.instance) return;
  replica.leasesReleased = true;
  replica.longestLeaseMs = undefined;
  replica.leaseGrantedUntilMs = Number.NEGATIVE_INFINITY;
}

function replyToAppend(replica: RaftState, message: AppendMessage, accepted: Accepted, wasSuspected = false): void {
  const { success, at, damaged } = accepted;
  // A reply promises that entries are durable here, and grants a lease. Only the live instance may do so.
  replica.outbox.requireFenceCheck();
  replica.outbox.send({
    kind: "append_reply",
    to: message.from,
    term: replica.term,
    success,
    index: at.index,
    hintTerm: at.term,
    sequence: message.sequence,
    sentAtMs: message.sentAtMs,
    grantedMs: Math.max(0, replica.leaseGrantedUntilMs - replica.nowMs),
    clockMs: replica.nowMs,
    instance: replica.instance,
    ...(wasSuspected ? { wasSuspected } : {}),
    ...(replica.log.lost === undefined ? {} : { lost: true }),
    ...(damaged === undefined ? {} : { damaged }),
  });
}
