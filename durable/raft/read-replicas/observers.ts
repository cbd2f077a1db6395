// Pure. How a leader serves its observers: read replicas, which are no members of the group. Observers never vote,
// count for no majority and delay no commit. The leader sends them committed entries only, so their logs never conflict
// with it.
//
//   observer ── follow (ask) ─▶ leader ── news ─▶ observer        a read needs fresher data: one round trip
//   leader ── news ─▶ observer ── follow (received) ─▶ leader     after each commit, while clients read at the observer
//
// No timers run for observers. The leader forgets an observer that has not said for OBSERVED_MS that it is read.

import { CLOCK_DRIFT_MAX } from "../../../settings/timing.ts";
import { addRead } from "../leader.ts";
import type { FollowMessage } from "../message.ts";
import { maybeServeAsleep } from "../quiescence/quiet.ts";
import { wake } from "../quiescence/waking.ts";
import type { ReadState } from "../ready.ts";
import type { Observer, ReplicaState } from "../replica-state.ts";
import { holderOf } from "./read-leases.ts";

/** How long a leader sends commits to an observer without hearing that clients read there. */
export const OBSERVED_MS = 10_000;

/** Maximum number of observers of one leader: more than there are regions. */
export const OBSERVERS_MAX = 16;

/**
 * Maximum number of unanswered `news` to one observer. With frequent writes, this also limits the calls to a few for
 * each round trip, because each message then contains several entries. As many messages fit into the reply to one call.
 */
const NEWS_IN_FLIGHT_MAX = 4;

export function handleFollow(replica: ReplicaState, message: FollowMessage): void {
  // A replaced instance that lives on may still use its lease, so its replies count too.
  replica.leaderState?.readLeases.noteReceived(holderOf(message.from, message.instance), message.index);
  if (message.cause !== "ask") {
    noteReceived(replica, message);
    return;
  }
  const { likelyLeader: leader } = replica;
  const isUnderLeader = leader !== undefined && leader !== replica.id && !replica.suspectsLeader;
  if (isUnderLeader) {
    // The driver checks a silent leader. The observer asks again, and by then there may be another.
    if (leader === message.silentLeader) return;
    replica.outbox.send({ kind: "redirect", to: message.from, term: replica.term, leader });
    return;
  }
  // A read waits, so the observer counts as a client. A replica without a leader campaigns, and answers once it leads.
  const activeMs = replica.lastActivityMs;
  // Only a leader with a lease may grant one.
  const isServedAsleep = replica.role === "leader" && message.wantsLease !== true && maybeServeAsleep(replica);
  if (!isServedAsleep) wake(replica);
  // The next question comes seconds later. Until then, the group need not stay awake for it.
  const { leaseMs, quiesceAfterMs } = replica.config;
  if (replica.role === "leader") replica.lastActivityMs = Math.max(activeMs, replica.nowMs - quiesceAfterMs + leaseMs);
  // Negative, so that it is none of the ids that the driver gives to clients' reads.
  const readId = --replica.lastQuestionId;
  observe(replica, message, readId);
  noteCheck(replica, message);
  confirmQuestions(replica);
}

/**
 * Adds a read for each question that needs one. Called by a sleeping leader in each turn: the question may have come while
 * this replica was a candidate.
 */
export function confirmQuestions(replica: ReplicaState): void {
  if (replica.leaderState === undefined || replica.leaderState.leaseHeld(replica)) return;
  for (const observer of replica.observers.values()) {
    const { question } = observer;
    if (question === undefined || observer.isConfirming) continue;
    observer.isConfirming = true;
    addRead(replica, question.readId, question.term < replica.term);
  }
}

function observe(replica: ReplicaState, message: FollowMessage, readId: number): void {
  const { from, index, clockMs, instance } = message;
  const { observers } = replica;
  const known = observers.get(from);
  const isSame = known?.instance === instance;
  if (known === undefined && observers.size >= OBSERVERS_MAX) forgetOldest(replica);
  observers.set(from, {
    id: from,
    next: index + 1,
    inFlight: 0,
    snapshotTerm: known?.snapshotTerm ?? 0,
    question: { readId, clockMs, term: replica.term },
    isConfirming: false,
    freshAsOfMs: Number.NEGATIVE_INFINITY,
    isCalling: replica.role === "leader",
    wantsLease: message.wantsLease === true,
    settledTold: 0,
    clockMs,
    heardMs: replica.nowMs,
    instance,
    check: isSame ? known.check : undefined,
    repair: isSame ? known.repair : undefined,
    untilMs: replica.nowMs + OBSERVED_MS,
  });
}

function noteCheck(replica: ReplicaState, { from, check }: FollowMessage): void {
  const observer = replica.observers.get(from);
  if (check === undefined || observer === undefined) return;
  observer.check = check;
  replica.hasNewChecks = true;
}

function forgetOldest({ observers }: ReplicaState): void {
  const [oldest] = [...observers.values()].sort((left, right) => left.untilMs - right.untilMs);
  if (oldest !== undefined) observers.delete(oldest.id);
}

function noteReceived(replica: ReplicaState, message: FollowMessage): void {
  const observer = replica.observers.get(message.from);
  if (observer === undefined || observer.instance !== message.instance) return;
  if (!message.isRead) {
    replica.observers.delete(observer.id);
    return;
  }
  observer.inFlight = Math.max(0, observer.inFlight - 1);
  if (message.clockMs >= observer.clockMs) {
    observer.clockMs = message.clockMs;
    observer.heardMs = replica.nowMs;
  }
  observer.untilMs = replica.nowMs + OBSERVED_MS;
  observer.wantsLease = message.wantsLease === true;
  noteCheck(replica, message);
  if (message.cause === "gap") observer.next = message.index + 1;
}

/** Sends the observers what they lack. Called by a leader at the end of each turn. */
export function flushObservers(replica: ReplicaState): void {
  for (const observer of replica.observers.values()) {
    if (observer.snapshotTerm === replica.term) continue;
    if (replica.nowMs >= observer.untilMs) replica.observers.delete(observer.id);
    else flush(replica, observer);
  }
}

function flush(replica: ReplicaState, observer: Observer): void {
  const freshAsOfMs =
    replica.leaderState?.leaseHeld(replica) === true
      ? clockOf(observer, replica.nowMs)
      : Math.max(observer.freshAsOfMs, confirmedAsOfMs(replica, observer));
  const { question } = observer;
  const isAnswerable = question !== undefined && freshAsOfMs >= question.clockMs;
  // A majority is about to confirm the leadership. Then one message brings the entries and the answer.
  if (observer.isCalling && question !== undefined && !isAnswerable) return;
  while (observer.next <= replica.commitIndex && observer.inFlight < NEWS_IN_FLIGHT_MAX) {
    if (!sendNews(replica, observer, freshAsOfMs)) return;
  }
  // The last entries may have left before a majority had confirmed the leadership.
  const isOpen = observer.question !== undefined && isAnswerable;
  if ((isOpen || isSettlementNews(replica, observer)) && observer.next > replica.commitIndex)
    sendNews(replica, observer, freshAsOfMs);
  if (observer.question === undefined) observer.isCalling = false;
}

/** Whether replies of the observer may wait for an entry that is settled now. */
function isSettlementNews({ leaderState, nowMs }: ReplicaState, { wantsLease, settledTold }: Observer): boolean {
  const awaited = leaderState?.readLeases.awaitedIndex ?? 0;
  return wantsLease && settledTold < awaited && (leaderState?.readLeases.settledIndex(nowMs) ?? 0) >= awaited;
}

/**
 * Whether the observer may get a lease. The leader must hold one itself: then a majority knows of a lease, and the next
 * leader learns from its voters that leases may be out (ReplicaState.isElectedAtRest).
 */
function mayLease(replica: ReplicaState, { wantsLease }: Observer): boolean {
  const { leaderState, membership } = replica;
  if (!wantsLease || leaderState?.readLeases.isPaused !== false || !leaderState.leaseHeld(replica)) return false;
  return replica.isMembershipCommitted && (membership.everywhere?.length ?? 0) > 0;
}

/**
 * The least that the observer's clock shows when the leader's clock shows `atMs`. It has gone on since its message arrived,
 * at the slowest rate that a clock may have.
 */
function clockOf({ clockMs, heardMs }: Observer, atMs: number): number {
  return clockMs + (atMs - heardMs) * (1 - CLOCK_DRIFT_MAX);
}

/**
 * The observer's clock when the leader sent what a majority has acknowledged last. Until then, it was the only leader. So
 * each write of a sleeping group makes the observer fresh, without a question.
 */
function confirmedAsOfMs(replica: ReplicaState, observer: Observer): number {
  const { leaderState: leader } = replica;
  if (leader === undefined || replica.commitIndex < leader.readableFrom) return Number.NEGATIVE_INFINITY;
  const confirmedMs = leader.quorumAckMs(replica);
  return confirmedMs < observer.heardMs ? Number.NEGATIVE_INFINITY : clockOf(observer, confirmedMs);
}

/** Called with the reads for which a majority has confirmed the leadership. Some of them are questions of observers. */
export function noteConfirmed({ observers }: ReplicaState, reads: readonly ReadState[]): void {
  for (const observer of observers.values()) {
    const { question } = observer;
    if (question !== undefined && reads.some(({ id }) => id === question.readId))
      observer.freshAsOfMs = question.clockMs;
  }
}

/** Returns false if the observer needs a snapshot instead. */
function sendNews(replica: ReplicaState, observer: Observer, freshAsOfMs: number): boolean {
  const { log, commitIndex, config } = replica;
  const prevIndex = observer.next - 1;
  const prevTerm = log.term(prevIndex);
  const entries = log.slice(observer.next, commitIndex, config.appendBytesMax);
  if (prevTerm === undefined || entries === undefined) {
    observer.snapshotTerm = replica.term;
    replica.outbox.needSnapshot(observer.id);
    return false;
  }
  observer.next += entries.length;
  const isAnswered = observer.question !== undefined && freshAsOfMs >= observer.question.clockMs;
  const isComplete = observer.next > commitIndex;
  if (isAnswered && isComplete) observer.question = undefined;
  const leases = replica.leaderState?.readLeases;
  const holder = holderOf(observer.id, observer.instance);
  const isLeased = isComplete && mayLease(replica, observer);
  if (isLeased) leases?.grant(holder, commitIndex, replica.nowMs);
  const settled = observer.wantsLease ? Math.min(leases?.settledIndex(replica.nowMs) ?? 0, commitIndex) : undefined;
  observer.settledTold = settled ?? 0;
  // An answer that brings everything needs no reply. The next question shows whether it has arrived.
  const isAwaited = leases?.isAwaited(holder) === true;
  const wantsReply = !observer.isCalling || observer.inFlight > 0 || !isComplete || isAwaited;
  if (wantsReply) observer.inFlight++;
  replica.outbox.send({
    kind: "news",
    to: observer.id,
    term: replica.term,
    prevIndex,
    prevTerm,
    entries,
    commit: commitIndex,
    firstIndex: log.firstIndex,
    sentAtMs: replica.nowMs,
    freshAsOfMs,
    instance: observer.instance,
    wantsReply,
    ...replica.leaderState?.drainedField(replica),
    ...(isLeased ? { isLeased } : {}),
    ...(settled === undefined ? {} : { settled }),
    ...(observer.repair === undefined ? {} : { repair: observer.repair }),
  });
  return true;
}

/** Called when the transfer of a snapshot to the observer has ended. `index`: as for `Replica.snapshotFinished`. */
export function observerSnapshotFinished(replica: ReplicaState, id: string, index: number | undefined): void {
  const observer = replica.observers.get(id);
  if (observer === undefined) return;
  if (index === undefined) replica.observers.delete(id);
  else {
    observer.snapshotTerm = 0;
    observer.next = Math.max(observer.next, index + 1);
    observer.untilMs = replica.nowMs + OBSERVED_MS;
  }
}

/** Index of the first entry that an observer still needs. Infinite if there is no observer. */
export function lowestIndexObserved({ observers, nowMs, term }: ReplicaState): number {
  let lowest = Number.POSITIVE_INFINITY;
  for (const { next, untilMs, snapshotTerm } of observers.values()) {
    if (nowMs < untilMs && snapshotTerm !== term) lowest = Math.min(lowest, next);
  }
  return lowest;
}
