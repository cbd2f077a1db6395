// Pure. One member of a replicated group: Raft as a state machine without I/O, clock or randomness of its own. Input:
// step(message), tick, propose, readIndex, wake, suspect. Output: ready() returns plain data for the driver, which then
// calls advance(). Each call passes the current time in milliseconds. replica-state.ts holds the state; leader.ts,
// follower.ts and election.ts hold the rules of each role.

import { isQuietGroup, type ReplicationConfig } from "./config.ts";
import {
  campaign,
  electionTimedOut,
  handlePreVote,
  handlePreVoteReply,
  handleVote,
  handleVoteReply,
} from "./election.ts";
import { resetElectionTimer } from "./election-timer.ts";
import { handleAppend } from "./follower.ts";
import { invariant } from "./invariant.ts";
import {
  addRead,
  flushAppends,
  handleAppendReply,
  maybeCommit,
  resolveReads,
  startTransfer,
  tickLeader,
} from "./leader.ts";
import { type EntryKind, entryBytes, withChecksum } from "./log/entry.ts";
import type { HardState, LogReader } from "./log/log-reader.ts";
import { changedMembership, encodeMembership, type MembershipChange } from "./membership/membership.ts";
import type { MemberHealth } from "./membership/membership-plan.ts";
import type { Message, SnapshotMeta } from "./message.ts";
import type { Progress } from "./progress.ts";
import { flushQuietly, noteRequest, tickQuietly, WRITE_WEIGHT } from "./quiescence/quiet.ts";
import { wake, wakeLeader } from "./quiescence/waking.ts";
import {
  confirmQuestions,
  flushObservers,
  handleFollow,
  lowestIndexObserved,
  noteConfirmed,
  observerSnapshotFinished,
} from "./read-replicas/observers.ts";
import { askForNews, handleNews, handleRedirect } from "./read-replicas/observing.ts";
import { handleKeep, handleKept, resumeVisit, standbySnapshotFinished, visitStandby } from "./read-replicas/standby.ts";
import type { Ready } from "./ready.ts";
import { ReplicaState } from "./replica-state.ts";
import { becomeFollower } from "./transitions.ts";

/** Maximum size of the committed entries in one ready(). This limits how long one turn spends applying them. */
const COMMITTED_BYTES_MAX = 4 * 1024 * 1024;

/** Maximum number of entries that a learner may lack to count as caught up: two windows of appends. */
const CATCH_UP_ENTRIES_MAX = 16;

export class Replica extends ReplicaState {
  #persistedState: HardState;

  /**
   * Starts the replica from its storage. `appliedIndex`: last entry in the state machine's checkpoint. `nowMs`: the
   * clock at start.
   */
  constructor(config: ReplicationConfig, reader: LogReader, appliedIndex: number, nowMs: number) {
    super(config, reader, appliedIndex, nowMs);
    this.#persistedState = reader.hardState;
    if (!this.asleep) resetElectionTimer(this);
  }

  /** Whether the leader may answer strong reads from memory. */
  get leaseHeld(): boolean {
    return this.leaderState?.leaseHeld(this) ?? false;
  }

  /** Whether a strong read may be answered from memory now. Counts as a client's request, and may renew the lease. */
  serveFromLease(nowMs: number): boolean {
    if (this.leaderState === undefined) return false;
    this.advanceClock(nowMs);
    if (!this.leaseHeld) return false;
    noteRequest(this);
    if (this.nowMs >= this.leaderState.renewalFromMs) this.leaderState.isMajorityWanted = true;
    return true;
  }

  /** Whether propose() would accept an entry now. */
  get canPropose(): boolean {
    const leader = this.leaderState;
    return (
      leader !== undefined &&
      leader.transferee === undefined &&
      leader.uncommittedBytes <= this.config.uncommittedBytesMax
    );
  }

  /**
   * Index of the first entry that a member or observer may still need from this leader's log. Infinite if this replica
   * does not lead. Members that have been silent for longer than an election takes do not count, so that they do not keep the
   * log from being compacted.
   */
  get lowestIndexNeeded(): number {
    let lowest = this.role === "leader" ? lowestIndexObserved(this) : Number.POSITIVE_INFINITY;
    for (const progress of this.leaderState?.progress.values() ?? []) {
      if (this.#isAnswering(progress) && progress.state !== "snapshot") lowest = Math.min(lowest, progress.next);
    }
    return lowest;
  }

  /** When tick() must be called next. Infinite while asleep. */
  get nextDeadlineMs(): number {
    if (this.asleep) return this.leaderState?.quietRound?.deadlineMs ?? Number.POSITIVE_INFINITY;
    return this.leaderState?.nextDeadlineMs(this) ?? this.electionDeadlineMs;
  }

  tick(nowMs: number): void {
    this.advanceClock(nowMs);
    if (this.asleep) {
      if (this.role === "leader") tickQuietly(this);
      return;
    }
    if (this.role === "leader") tickLeader(this);
    else if (this.nowMs >= this.electionDeadlineMs) electionTimedOut(this);
  }

  step(message: Message, nowMs: number): void {
    this.advanceClock(nowMs);
    switch (message.kind) {
      case "pre_vote":
        handlePreVote(this, message);
        break;
      case "pre_vote_reply":
        handlePreVoteReply(this, message);
        break;
      case "vote":
        handleVote(this, message);
        break;
      case "vote_reply":
        handleVoteReply(this, message);
        break;
      case "append":
        handleAppend(this, message);
        break;
      case "append_reply":
        handleAppendReply(this, message);
        break;
      case "follow":
        handleFollow(this, message);
        break;
      case "news":
        handleNews(this, message);
        break;
      case "keep":
        handleKeep(this, message);
        break;
      case "kept":
        handleKept(this, message);
        break;
      case "standby_behind":
        // The reminder is not part of the core (standby-keeper.ts).
        break;
      case "redirect":
        handleRedirect(this, message);
        break;
      case "timeout_now":
        if (message.term === this.term && this.role === "follower" && this.isVoter) campaign(this, "transfer");
        break;
    }
  }

  /**
   * Appends an entry as leader. Returns undefined if this replica does not lead, transfers its leadership, or has too
   * many uncommitted bytes. `isClients`: whether a client caused the entry, which keeps the group awake. Entries of
   * housekeeping do not: otherwise a shard in which keys keep expiring would never sleep.
   */
  propose(
    kind: Exclude<EntryKind, "config">,
    data: Uint8Array,
    nowMs: number,
    { isClients = true }: { readonly isClients?: boolean } = {},
  ): { readonly index: number; readonly term: number } | undefined {
    this.advanceClock(nowMs);
    return this.#append(kind, data, isClients);
  }

  /** As leader, adds, promotes or removes one member. If it returns a `reason`, nothing has changed. */
  changeMembership(
    change: MembershipChange,
    nowMs: number,
  ): { readonly ok: true; readonly index: number } | { readonly ok: false; readonly reason: string } {
    this.advanceClock(nowMs);
    const leader = this.leaderState;
    if (leader === undefined) return { ok: false, reason: "only a leader can change the members" };
    // Prevents the bug of single-server changes (Ongaro, raft-dev, July 2015). Two leaders may each have an uncommitted
    // change in the log, and then majorities that do not overlap. Once an entry of this term is committed, the change
    // of the other leader can no longer be committed.
    if (this.commitIndex < leader.termStartIndex)
      return { ok: false, reason: "no entry of this term is committed yet" };
    if (!this.isMembershipCommitted) return { ok: false, reason: "the previous change is not committed yet" };
    // A leader that removed itself would have to lead until its removal is committed. Instead, it transfers leadership
    // first.
    if (change.kind === "remove" && change.id === this.id)
      return { ok: false, reason: "a leader cannot remove itself: transfer its leadership first" };
    const changed = changedMembership(this.membership, change);
    if (!changed.ok) return changed;
    const proposed = this.#append("config", encodeMembership(changed.membership), true);
    if (proposed === undefined)
      return { ok: false, reason: "the leader is transferring its leadership, or has too many uncommitted bytes" };
    return { ok: true, index: proposed.index };
  }

  /**
   * What this leader has heard of a member in this term. `isConfirmed` is true if the member has answered a message
   * that was sent after `sinceMs`.
   */
  healthOf(id: string, sinceMs: number): MemberHealth {
    if (id === this.id) return { isLive: true, isCaughtUp: true, isConfirmed: true };
    const progress = this.leaderState?.progress.get(id);
    if (progress === undefined) return { isLive: false, isCaughtUp: false, isConfirmed: false };
    const { match, state, ackedSentAtMs } = progress;
    const isMatched = match > 0 && match + CATCH_UP_ENTRIES_MAX >= this.log.lastIndex;
    return {
      isLive: this.#isAnswering(progress),
      isCaughtUp: isMatched && state === "replicate",
      isConfirmed: ackedSentAtMs > sinceMs,
    };
  }

  #append(
    kind: EntryKind,
    data: Uint8Array,
    isClients: boolean,
  ): { readonly index: number; readonly term: number } | undefined {
    const leader = this.leaderState;
    if (leader === undefined || !this.canPropose) return undefined;
    // Housekeeping comes with a client's request, and wakes the group no more than that does.
    if (kind !== "batch") wake(this);
    else if (isClients) noteRequest(this, WRITE_WEIGHT);
    else if (!isQuietGroup(this)) wakeLeader(this);
    const entry = withChecksum({ index: this.log.lastIndex + 1, term: this.term, kind, data });
    this.appendToLog([entry]);
    leader.noteProposed(entry.index, entryBytes(entry), this.nowMs);
    return { index: entry.index, term: entry.term };
  }

  /**
   * Called when another proposal is expected by `byMs`. Before that time, the leader sends no append that only tells
   * followers the commit index.
   */
  expectProposal(byMs: number): void {
    if (this.leaderState !== undefined) this.leaderState.commitToldByMs = byMs;
  }

  /**
   * As leader, requests the index that must be applied before a linearizable read is answered (dissertation, section
   * 6.4). A later ready() returns this index in `readStates`, unless the leadership ends first. Returns false if this
   * replica does not lead. `arrivalTerm`: this replica's term when the read arrived. Default: the current one.
   */
  readIndex(id: number, nowMs: number, arrivalTerm = this.term): boolean {
    this.advanceClock(nowMs);
    if (this.leaderState === undefined) return false;
    noteRequest(this);
    addRead(this, id, arrivalTerm < this.term);
    return true;
  }

  /**
   * As an observer, asks a member of the group for news. It answers if it leads, and names the leader if not.
   * `silentLeader`: the leader that did not answer the last question.
   */
  follow(to: string, nowMs: number, silentLeader?: string): void {
    this.advanceClock(nowMs);
    askForNews(this, to, silentLeader);
  }

  /** Sends the standby `to` all committed entries from `from` on. `visit` is undefined again when that has ended. */
  visitStandby(to: string, from: number, nowMs: number): void {
    this.advanceClock(nowMs);
    visitStandby(this, to, from);
  }

  /** Called when a client needs this group. Keeps the group awake, or wakes it. */
  wake(nowMs: number): void {
    this.advanceClock(nowMs);
    wake(this);
  }

  /**
   * Called when the leader may be gone. This replica campaigns as soon as its lease grant has ended. `isMissing`: the
   * driver has asked the leader in vain, so the candidate need not wait for its answer.
   */
  suspect(leader: string, nowMs: number, isMissing = true): void {
    this.advanceClock(nowMs);
    if (this.role !== "follower" || !this.isVoter) return;
    if (this.leader !== undefined && this.leader !== leader) return;
    this.lastActivityMs = this.nowMs;
    this.missesLeader ||= isMissing;
    // Every client of a dead leader reports it. Only the first report sets the election timer. If each report set the
    // timer again, it would never fire.
    if (this.suspectsLeader && !this.asleep) return;
    this.asleep = false;
    this.suspectsLeader = true;
    resetElectionTimer(this);
  }

  /**
   * Called when a client knows that a leader acknowledged the entry at this position. So the entry is committed. Race:
   * that leader may have died before it told its followers, and reads that must see the entry would wait for the next
   * leader. The term must match, because another leader may have written a different entry at the same index.
   */
  learnCommitted({ term, index }: { readonly term: number; readonly index: number }): void {
    if (this.role !== "leader" && this.log.term(index) === term) this.commitTo(index);
  }

  /**
   * Called when the connection to a member broke, or a call timed out. Messages on their way to this member may be
   * lost.
   */
  reportUnreachable(id: string, nowMs: number): void {
    this.advanceClock(nowMs);
    const progress = this.leaderState?.progress.get(id);
    if (progress !== undefined && progress.state !== "snapshot") progress.becomeUnreachable();
    const round = this.leaderState?.quietRound;
    if (round?.hasAskedAll === false && round.asked.includes(id)) round.deadlineMs = this.nowMs;
    if (this.visit?.id === id && this.visit.snapshotTerm !== this.term) this.visit = undefined;
    // An observer that is read asks again by itself. During a snapshot transfer, its question would start another one,
    // which would replace the first.
    if (this.observers.get(id)?.snapshotTerm !== this.term) this.observers.delete(id);
  }

  /**
   * Called when a snapshot transfer to `id` has ended. `index`: the last entry that the snapshot covers; undefined if
   * the transfer failed.
   */
  snapshotFinished(id: string, index: number | undefined, nowMs: number): void {
    this.advanceClock(nowMs);
    observerSnapshotFinished(this, id, index);
    standbySnapshotFinished(this, id, index);
    const progress = this.leaderState?.progress.get(id);
    if (progress === undefined || progress.state !== "snapshot") return;
    if (index === undefined) progress.becomeUnreachable();
    else {
      progress.becomeProbe();
      progress.next = Math.max(progress.next, index + 1);
    }
  }

  /**
   * Whether a received snapshot covers more than this log. If it does not, the log has the snapshot's entries or can
   * still receive them.
   */
  wantsSnapshot(meta: SnapshotMeta): boolean {
    return meta.index > this.commitIndex && this.log.term(meta.index) !== meta.term;
  }

  /**
   * Called when the driver has durably replaced log and state by the snapshot. `sender`: the leader that sent it, and
   * its term.
   */
  installSnapshot(meta: SnapshotMeta, sender: { readonly id: string; readonly term: number }, nowMs: number): void {
    this.advanceClock(nowMs);
    invariant(this.wantsSnapshot(meta), "a snapshot must not replace a newer log");
    // The snapshot may arrive before the new leader's first append. A deposed leader must stop counting
    // acknowledgements by its old log.
    if (sender.term > this.term || this.role !== "follower") becomeFollower(this, sender.term, sender.id);
    this.replaceLog(meta);
  }

  /**
   * Starts to transfer leadership to a voter, which takes over once it has the whole log (dissertation, section 3.10).
   */
  transferLeadership(to: string, nowMs: number): boolean {
    this.advanceClock(nowMs);
    if (this.leaderState === undefined || to === this.id || !this.membership.voters.includes(to)) return false;
    wakeLeader(this);
    startTransfer(this, to);
    return true;
  }

  /** Returns what the driver has to do now. Undefined if there is nothing. */
  ready(): Ready | undefined {
    if (this.leaderState !== undefined) {
      if (this.asleep) {
        if (this.observers.size > 0) confirmQuestions(this);
        flushQuietly(this);
      } else flushAppends(this);
    }
    if (this.leaderState !== undefined && this.observers.size > 0) flushObservers(this);
    resumeVisit(this);
    const entries = this.log.unstable();
    const committed =
      this.appliedIndex < this.commitIndex
        ? (this.log.slice(this.appliedIndex + 1, Math.min(this.commitIndex, this.log.lastIndex), COMMITTED_BYTES_MAX) ??
          [])
        : [];
    const hardState = this.#changedHardState();
    const isIdle = entries.length === 0 && hardState === undefined;
    if (isIdle && committed.length === 0 && this.outbox.isEmpty) return undefined;
    const leaving = this.outbox.take();
    return { ...leaving, hardState, entries, mustCheckFence: leaving.mustCheckFence && isIdle, committed };
  }

  /**
   * Called when the driver has carried out `ready`. Only now do this replica's own copies of the entries count for a
   * majority.
   */
  advance(ready: Ready): void {
    if (ready.hardState !== undefined) this.#persistedState = ready.hardState;
    this.log.markStable();
    const lastApplied = ready.committed.at(-1);
    if (lastApplied !== undefined) this.appliedIndex = lastApplied.index;
    if (ready.readStates.length > 0 && this.observers.size > 0) noteConfirmed(this, ready.readStates);
    if (this.leaderState !== undefined) {
      maybeCommit(this);
      resolveReads(this);
    }
  }

  #isAnswering({ ackedSentAtMs }: Progress): boolean {
    return this.nowMs - ackedSentAtMs < this.config.electionMaxMs;
  }

  #changedHardState(): HardState | undefined {
    const last = this.#persistedState;
    const { lost } = this.log;
    // `storedInTerm` changes only with the term.
    const isSame = last.term === this.term && last.vote === this.vote && last.quiesced === this.quiesced;
    if (isSame && last.lost === lost && (last.grantsLongLeases === true) === this.grantsLongLeases) return undefined;
    return {
      term: this.term,
      vote: this.vote,
      quiesced: this.quiesced,
      ...(this.quiesced ? { commit: this.commitIndex } : {}),
      ...(this.grantsLongLeases ? { grantsLongLeases: true } : {}),
      ...(lost === undefined ? {} : { lost }),
      ...(this.storedInTerm === undefined ? {} : { storedInTerm: this.storedInTerm }),
    };
  }
}
