// Pure. What a leader does: it sends its log to the members, commits what a majority holds, and keeps a lease while a
// majority answers. It steps down without a majority, transfers leadership on request, and quiesces an idle group.

import { quorumValue } from "../../routing/topology/quorum.ts";
import type { LeaderState, PendingRead } from "./leader-state.ts";
import type { AppendReplyMessage } from "./message.ts";
import type { Progress } from "./progress.ts";
import type { RaftState } from "./raft-state.ts";
import { becomeFollower } from "./transitions.ts";

/**
 * How many times longer an idle group stays awake if a member is unreachable. After that, the group quiesces without this
 * member.
 */
const QUIESCE_TIMEOUT = 3;

/** Maximum size of the entries in a probe. For a member that is down, they are read and sent again with each heartbeat. */
export const PROBE_BYTES_MAX = 64 * 1024;
/**
 * Maximum size of the entries in other appends. A member applies an append in one turn, and cannot answer meanwhile.
 */
export const CATCH_UP_BYTES_MAX = 512 * 1024;

export function addRead(replica: RaftState, leader: LeaderState, id: number): void {
  if (leader.leaseHeld(replica)) {
    replica.outbox.answerRead({ id, index: replica.commitIndex });
    return;
  }
  const index = Math.max(replica.commitIndex, leader.readableFrom);
  // A round is one append to a majority. Reads that arrive during a round share the next one. If the round's messages
  // are lost, replies to the next heartbeat confirm the reads instead.
  const oldest = leader.pendingReads[0];
  const isUnderWay = oldest !== undefined && oldest.sequence <= leader.sequence;
  leader.pendingReads.push({ id, index, sequence: leader.sequence + 1 });
  if (!isUnderWay) leader.wantMajority();
}

export function startTransfer(replica: RaftState, leader: LeaderState, to: string): void {
  leader.transfer = { to, deadlineMs: replica.nowMs + replica.config.electionMinMs };
  maybeFinishTransfer(replica, leader);
}

export function tickLeader(replica: RaftState, leader: LeaderState): void {
  if (leader.hasLostMajority(replica)) {
    // Check-quorum (dissertation, section 6.2): a leader without a majority can commit nothing and would only keep
    // clients waiting.
    becomeFollower(replica, replica.term, undefined);
    return;
  }
  if (leader.transfer !== undefined && replica.nowMs >= leader.transfer.deadlineMs) leader.transfer = undefined;
  if (maybeQuiesce(replica, leader)) return;
  for (const progress of leader.progress.values()) {
    if (replica.nowMs < leader.heartbeatDueMs(replica, progress)) continue;
    progress.isPaused = false;
    // A member that has not answered a probe gets no second one. The driver's deadline for the call ends the wait.
    if (progress.state !== "probe" || progress.inFlight === 0) sendAppend(replica, leader, progress);
    else progress.triedMs = replica.nowMs;
  }
  if (replica.nowMs >= leader.selfGrantDueMs(replica)) grantSelf(replica, leader);
}

export function handleAppendReply(replica: RaftState, message: AppendReplyMessage): void {
  if (message.term > replica.term) {
    becomeFollower(replica, message.term, undefined);
    return;
  }
  const leader = replica.leaderState;
  const progress = leader?.progress.get(message.from);
  if (leader === undefined || progress === undefined || message.term < replica.term) return;
  progress.noteAnswered(message, replica.nowMs);
  progress.isPaused = false;
  if (message.wasSuspected === true) leader.suspectedMs = Math.max(leader.suspectedMs, message.sentAtMs);
  progress.noteClock(message.instance, message.clockMs);
  progress.ackedSentAtMs = Math.max(progress.ackedSentAtMs, message.sentAtMs);
  progress.ackedSequence = Math.max(progress.ackedSequence, message.sequence);
  if (message.sequence > leader.leaseFloor) {
    const grantedUntilMs = leader.grantedUntilMs(message.sentAtMs, message.grantedMs);
    progress.grantedUntilMs = Math.max(progress.grantedUntilMs, grantedUntilMs);
  }
  if (message.success) {
    if (progress.maybeUpdate(message.index)) maybeCommit(replica, leader);
    // Only a reply that confirms everything before `next` ends the probe. A late reply does not: a snapshot may have
    // brought the member beyond `match`.
    if (progress.state === "probe" && message.index >= progress.next - 1) progress.becomeReplicate();
    maybeFinishTransfer(replica, leader);
  } else if (progress.state !== "snapshot") {
    const conflict = replica.log.findConflictByTerm(message.index, message.hintTerm);
    if (message.lost === true) progress.match = 0;
    // The entries are sent again with the next heartbeat. If the leader's own copy is damaged, sending them at once
    // would repeat in a loop.
    if (message.damaged === true) progress.isPaused = true;
    progress.becomeProbe();
    progress.next = Math.max(progress.match, conflict.index) + 1;
  }
  resolveReads(replica, leader);
}

/**
 * Commits what a majority has stored. Counting acknowledgements commits only entries of the current term (Raft, section
 * 5.4.2). Earlier entries are committed with them.
 */
export function maybeCommit(replica: RaftState, leader: LeaderState): void {
  const index = quorumValue(replica.membership.voters, (id) =>
    id === replica.id ? replica.log.stableIndex : (leader.progress.get(id)?.match ?? 0),
  );
  if (index <= replica.commitIndex || replica.log.term(index) !== replica.term) return;
  replica.commitTo(index);
  leader.noteCommitted(index);
}

/** Answers the pending reads that a majority has confirmed. */
export function resolveReads(replica: RaftState, leader: LeaderState): void {
  if (leader.pendingReads.length === 0 || replica.commitIndex < leader.readableFrom) return;
  const confirmed = quorumValue(replica.membership.voters, (id) =>
    id === replica.id ? leader.sequence : (leader.progress.get(id)?.ackedSequence ?? 0),
  );
  const isConfirmed = (read: PendingRead) => read.sequence <= confirmed;
  const answered = leader.pendingReads.filter(isConfirmed);
  if (answered.length === 0) return;
  for (const { id, index } of answered) replica.outbox.answerRead({ id, index });
  leader.pendingReads = leader.pendingReads.filter((read) => !isConfirmed(read));
  if (leader.pendingReads.length > 0) leader.wantMajority();
}

/** Sends the member what it lacks, as far as its window allows. `mustSend`: at least one append, even without entries. */
export function sendMissing(replica: RaftState, leader: LeaderState, progress: Progress, mustSend: boolean): void {
  const lacksEntries = () => progress.next <= replica.log.lastIndex && mayGetEntries(replica, leader, progress);
  if (!mustSend && !lacksEntries()) return;
  do sendAppend(replica, leader, progress);
  while (progress.state === "replicate" && lacksEntries());
}

/**
 * Whether the leader may send entries to this member now. A learner gets none until an entry of this term is committed.
 * Otherwise an election could be blocked:
 * 1. An earlier leader begins to promote the learner, and so counts it as a voter.
 * 2. This leader's entries reach only the learner, and this leader dies.
 * 3. The learner has the newest log, so it would refuse the earlier leader its vote. But it could not campaign itself.
 */
function mayGetEntries({ commitIndex, config, membership }: RaftState, leader: LeaderState, to: Progress): boolean {
  const isTooEarly = commitIndex < leader.leadership.startIndex && membership.learners.includes(to.id);
  return !isTooEarly && to.canSend(config.appendsInFlightMax);
}

function sendAppend(replica: RaftState, leader: LeaderState, progress: Progress): void {
  const { log, config } = replica;
  // During a snapshot transfer the leader sends appends without entries, which renew its lease.
  const prevIndex = progress.state === "snapshot" ? 0 : progress.next - 1;
  const prevTerm = log.term(prevIndex);
  const hasCapacity = mayGetEntries(replica, leader, progress);
  const bytesMax = Math.min(config.appendBytesMax, progress.state === "probe" ? PROBE_BYTES_MAX : CATCH_UP_BYTES_MAX);
  const entries = hasCapacity ? log.slice(progress.next, log.lastIndex, bytesMax) : [];
  if (prevTerm === undefined || entries === undefined) {
    progress.becomeSnapshot();
    replica.outbox.needSnapshot(progress.id);
    sendAppend(replica, leader, progress);
    return;
  }
  leader.sequence++;
  progress.noteSent(leader.sequence, entries.length > 0, replica.nowMs);
  progress.commitSent = replica.commitIndex;
  if (progress.state === "replicate") progress.next += entries.length;
  grantSelf(replica, leader);
  const leaseHeld = leader.leaseHeld(replica);
  replica.outbox.send({
    kind: "append",
    to: progress.id,
    term: replica.term,
    prevIndex,
    prevTerm,
    entries,
    commit: replica.commitIndex,
    sequence: leader.sequence,
    sentAtMs: replica.nowMs,
    leaseMs: leader.grantMs(replica),
    leaseHeld,
    echoMs: progress.echo.clockMs,
    echoInstance: progress.echo.instance,
    quiesce: replica.quiescent,
  });
}

/**
 * Records the leader's own lease grant, which counts like that of any member. Like a member, the leader must prove that
 * it is the live instance.
 */
export function grantSelf(replica: RaftState, leader: LeaderState): void {
  leader.selfGrantMs = replica.nowMs;
  leader.selfLeaseMs = Math.min(leader.grantMs(replica), replica.config.leaseMs);
  if (!replica.quiescent) replica.noteLease(replica.nowMs + leader.selfLeaseMs);
  replica.outbox.requireFenceCheck();
}

function maybeFinishTransfer(replica: RaftState, leader: LeaderState): void {
  const to = leader.transfer?.to;
  if (to === undefined || leader.progress.get(to)?.match !== replica.log.lastIndex) return;
  leader.leaseForfeited = true;
  replica.outbox.send({ kind: "timeout_now", to, term: replica.term });
}

function maybeQuiesce(replica: RaftState, leader: LeaderState): boolean {
  const idleMs = replica.nowMs - replica.lastActivityMs;
  const { log, config } = replica;
  if (idleMs < config.quiesceAfterMs || leader.pendingReads.length > 0 || leader.transfer !== undefined) return false;
  if (replica.commitIndex < log.lastIndex) return false;
  const allThere = [...leader.progress.values()].every(
    (progress) => progress.match === log.lastIndex && progress.state === "replicate",
  );
  if (!allThere && idleMs < config.quiesceAfterMs * QUIESCE_TIMEOUT) return false;
  // First marks the leader as quiescent, which ends its lease. Only then are the members told.
  replica.quiescent = true;
  replica.leasesReleased = true;
  replica.longestLeaseMs = undefined;
  for (const progress of leader.progress.values()) sendAppend(replica, leader, progress);
  return true;
}
