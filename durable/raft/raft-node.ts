// Pure. One member of a replicated group: Raft as a state machine without I/O, clock or randomness of its own. This class
// is the core's whole interface, like etcd's `RawNode`. Input: step(message), tick, propose, readIndex and so on, each
// with the current time in milliseconds. Output: ready() returns plain data for the driver, which then calls advance().
// raft-state.ts holds the state; leader.ts, follower.ts and election.ts hold the rules of each role.

import { invariant } from "../../common/invariant.ts";
import { isNearGroup, type ReplicationConfig } from "./config.ts";
import {
  campaign,
  electionTimedOut,
  handlePreVote,
  handlePreVoteReply,
  handleVote,
  handleVoteReply,
  seekLeader,
  suspect,
  voterUnreachable,
} from "./election.ts";
import { resetElectionTimer } from "./election-timer.ts";
import { handleAppend } from "./follower.ts";
import { addRead, handleAppendReply, maybeCommit, resolveReads, startTransfer, tickLeader } from "./leader.ts";
import type { LeaderTiming } from "./leader-state.ts";
import { type EntryKind, entryBytes, type LogEntry, withChecksum } from "./log/entry.ts";
import type { HardState, LogReader, SnapshotMeta } from "./log/log-reader.ts";
import { changedMembership, encodeMembership, type MembershipChange } from "./log/membership.ts";
import type { Message } from "./message.ts";
import { keepAwake, noteRequest, WRITE_WEIGHT, wakeBriefly, wakeLeader } from "./quiescence.ts";
import { RaftState } from "./raft-state.ts";
import { resumeWrites, suspendWrites } from "./read-only.ts";
import type { Ready } from "./ready.ts";
import { flushAppends, tickQuiescent } from "./rounds.ts";
import type { LeaderContact, LeaderStatus, RaftStatus } from "./status.ts";
import { becomeFollower } from "./transitions.ts";

/** Maximum size of the committed entries in one ready(). This limits how long one turn spends applying them. */
const COMMITTED_BYTES_MAX = 4 * 1024 * 1024;

interface Position {
  readonly index: number;
  readonly term: number;
}

/** The part of the core that changes nothing. */
export type ReadonlyRaftNode = Pick<RaftNode, "status" | "leaderStatus" | "metaAt" | "entries">;

/** Whether to install a received snapshot: it ends beyond the commit index, at an entry that this log lacks. */
export function wantsSnapshot(core: Pick<RaftNode, "status" | "metaAt">, meta: SnapshotMeta): boolean {
  return meta.index > core.status.commitIndex && core.metaAt(meta.index)?.term !== meta.term;
}

export class RaftNode {
  readonly #state: RaftState;
  readonly #reader: LogReader;
  #persisted: HardState;
  #status: RaftStatus | undefined;

  /** Starts the replica from its storage. `appliedIndex`: last entry in the state machine's checkpoint. */
  constructor(config: ReplicationConfig, reader: LogReader, appliedIndex: number, nowMs: number) {
    this.#state = new RaftState(config, reader, appliedIndex, nowMs);
    this.#reader = reader;
    this.#persisted = reader.hardState;
    if (!this.#state.quiescent) resetElectionTimer(this.#state);
  }

  /** The state at this moment. Read it again after any call that changes the core, and after an `await`. */
  get status(): RaftStatus {
    this.#status ??= this.#state.status();
    return this.#status;
  }

  /** The lease and the members' progress at `nowMs`. Undefined if this replica does not lead. */
  leaderStatus(nowMs: number): LeaderStatus | undefined {
    return this.#state.leaderState?.status(this.#state, Math.max(nowMs, this.#state.nowMs));
  }

  /** Term and membership at `index`. Undefined if the log begins later or ends earlier. */
  metaAt(index: number): SnapshotMeta | undefined {
    return this.#state.metaAt(index);
  }

  /** See `ReplicatedLog.slice`. */
  entries(from: number, to: number, bytesMax: number): readonly LogEntry[] | undefined {
    return this.#state.log.slice(from, to, bytesMax);
  }

  tick(nowMs: number): void {
    const replica = this.#change(nowMs);
    const { leaderState, quiescent } = replica;
    if (leaderState !== undefined) (quiescent ? tickQuiescent : tickLeader)(replica, leaderState);
    else if (!quiescent && replica.nowMs >= replica.electionDeadlineMs) electionTimedOut(replica);
  }

  step(message: Message, nowMs: number): void {
    const replica = this.#change(nowMs);
    if (message.kind === "append") handleAppend(replica, message);
    else if (message.kind === "append_reply") handleAppendReply(replica, message);
    else if (message.kind === "pre_vote") handlePreVote(replica, message);
    else if (message.kind === "pre_vote_reply") handlePreVoteReply(replica, message);
    else if (message.kind === "vote") handleVote(replica, message);
    else if (message.kind === "vote_reply") handleVoteReply(replica, message);
    else if (message.kind === "timeout_now" && message.term === replica.term) {
      if (replica.role === "follower" && replica.isVoter) campaign(replica, "transfer");
    }
  }

  /** Returns what the driver has to do now. Undefined if there is nothing. */
  ready(): Ready | undefined {
    const replica = this.#change();
    const { appliedIndex, commitIndex, leaderState, log, outbox } = replica;
    if (leaderState !== undefined) flushAppends(replica, leaderState);
    if (replica.isReadOnly) return readOnlyReady(replica, this.#persisted);
    const entries = log.unstable();
    const committed = log.slice(appliedIndex + 1, commitIndex, COMMITTED_BYTES_MAX) ?? [];
    const hardState = replica.hardStateUnless(this.#persisted);
    const isIdle = entries.length === 0 && hardState === undefined;
    if (isIdle && committed.length === 0 && outbox.isEmpty) return undefined;
    const leaving = outbox.take();
    // Holds appends back until the term is stored, because a single voter wins in the turn in which it campaigns. If an
    // append left and a crash then lost the term, the replica would lead the same term again, and would give the same
    // index to another entry.
    const isTermStored = replica.term === this.#persisted.term;
    const held = isTermStored ? {} : { requests: [], messages: [...leaving.messages, ...leaving.requests] };
    return { ...leaving, ...held, hardState, entries, mustCheckFence: leaving.mustCheckFence && isIdle, committed };
  }

  /** Called when the driver has carried out `ready`. Only now do this replica's own entries count for a majority. */
  advance(ready: Ready): void {
    const replica = this.#change();
    this.#persisted = ready.hardState ?? this.#persisted;
    if (!replica.isReadOnly) replica.log.markStable(replica.config.mayCacheLog?.());
    replica.appliedIndex = ready.committed.at(-1)?.index ?? replica.appliedIndex;
    if (replica.leaderState === undefined) return;
    maybeCommit(replica, replica.leaderState);
    resolveReads(replica, replica.leaderState);
  }

  /**
   * Enters or leaves read-only mode (read-only.ts). The driver passes true in place of calling `advance` when the
   * storage has refused the writes of a ready(). After it passes false, the next ready() contains all that is not
   * stored yet.
   */
  setReadOnly(isReadOnly: boolean): void {
    if (isReadOnly) {
      this.#persisted = this.#reader.hardState;
      suspendWrites(this.#change(), this.#reader.lastIndex);
    } else resumeWrites(this.#change());
  }

  /**
   * Appends an entry as leader. Returns undefined if this replica does not lead, transfers its leadership, or has too
   * many uncommitted bytes. `isClients`: whether a client caused the entry, which keeps the group awake. Entries of
   * housekeeping do not: otherwise a shard in which keys keep expiring would never quiesce.
   */
  propose(
    kind: Exclude<EntryKind, "config">,
    data: Uint8Array,
    nowMs: number,
    { isClients = true }: { readonly isClients?: boolean } = {},
  ): Position | undefined {
    return append(this.#change(nowMs), kind, data, isClients);
  }

  /** As leader, adds, promotes or removes one member. If it returns a `reason`, nothing has changed. */
  changeMembership(
    change: MembershipChange,
    nowMs: number,
  ): { readonly ok: true; readonly index: number } | { readonly ok: false; readonly reason: string } {
    const replica = this.#change(nowMs);
    const leader = replica.leaderState;
    if (leader === undefined) return { ok: false, reason: "only a leader can change the members" };
    // Prevents the bug of single-server changes (Ongaro, raft-dev, July 2015). Two leaders may each have an uncommitted
    // change in the log, and then majorities that do not overlap. Once an entry of this term is committed, the change
    // of the other leader can no longer be committed.
    if (replica.commitIndex < leader.leadership.startIndex)
      return { ok: false, reason: "no entry of this term is committed yet" };
    if (!replica.isMembershipCommitted) return { ok: false, reason: "the previous change is not committed yet" };
    // A leader that removed itself would have to lead until its removal is committed.
    if (change.kind === "remove" && change.id === replica.id)
      return { ok: false, reason: "a leader cannot remove itself: transfer its leadership first" };
    const changed = changedMembership(replica.membership, change);
    if (!changed.ok) return changed;
    const proposed = append(replica, "config", encodeMembership(changed.membership), true);
    if (proposed === undefined)
      return { ok: false, reason: "the leader is transferring its leadership, or has too many uncommitted bytes" };
    return { ok: true, index: proposed.index };
  }

  /** Starts to transfer leadership to a voter, which takes over once it has the whole log (dissertation, section 3.10). */
  transferLeadership(to: string, nowMs: number): boolean {
    const replica = this.#change(nowMs);
    if (replica.leaderState === undefined || to === replica.id || !replica.membership.voters.includes(to)) return false;
    wakeLeader(replica);
    startTransfer(replica, replica.leaderState, to);
    return true;
  }

  /**
   * As leader, requests the index that must be applied before a linearizable read is answered (dissertation, section
   * 6.4). A later ready() returns this index in `readStates`, unless the leadership ends first. Returns false if this
   * replica does not lead. `isClients`: as for `propose`.
   */
  readIndex(id: number, nowMs: number, isClients = true): boolean {
    const replica = this.#change(nowMs);
    if (replica.leaderState === undefined) return false;
    if (isClients) noteRequest(replica);
    addRead(replica, replica.leaderState, id);
    return true;
  }

  /** Whether a strong read may be answered from memory now. Counts as a client's request, and may renew the lease. */
  serveFromLease(nowMs: number): boolean {
    const leader = this.#state.leaderState;
    if (leader === undefined) return false;
    const replica = this.#change(nowMs);
    if (!leader.leaseHeld(replica)) return false;
    noteRequest(replica);
    if (replica.nowMs >= leader.renewalFromMs) leader.wantMajority();
    return true;
  }

  /**
   * Called when a caller needs a leader. Wakes the group, or keeps it awake. If `purpose` is `read`, a leader stays
   * awake only long enough to confirm one read.
   */
  wake(nowMs: number, purpose?: "read"): void {
    const replica = this.#change(nowMs);
    if (replica.role !== "leader") seekLeader(replica);
    else if (purpose === undefined) keepAwake(replica);
    else wakeBriefly(replica);
  }

  /** Reports work that postpones quiescence, but wakes nothing. */
  noteActivity(nowMs: number): void {
    this.#change().lastActivityMs = nowMs;
  }

  /** As leader, changes when heartbeats are sent and when the group may quiesce, for the rest of the term. */
  adjustTiming(timing: Partial<LeaderTiming>): void {
    const { leaderState } = this.#change();
    if (leaderState !== undefined) Object.assign(leaderState.timing, timing);
  }

  /**
   * Called when a caller has tried the leader of `term` in vain. Unless it knows a later term, a follower forgets its
   * leader and asks for pre-votes (election.ts).
   */
  suspect(term: number, nowMs: number): void {
    const replica = this.#change(nowMs);
    if (term < replica.term || replica.role === "leader") return;
    // The report counts against the leader only after its first append. Before that, the caller may only have arrived
    // during the election.
    replica.isLeaderReported = replica.leaderSequence > 0;
    suspect(replica);
  }

  /**
   * Appends committed entries directly after the log of a replica outside the group. `source` has the sender's term,
   * and the leader if the sender names one. The replica adopts both, unless that term is older than its own.
   */
  appendCommitted(
    source: { readonly term: number; readonly leader?: string | undefined },
    entries: readonly LogEntry[],
    contact?: LeaderContact,
  ): void {
    const replica = this.#change();
    const { term, leader } = source;
    if (term > replica.term || (term === replica.term && leader !== undefined)) becomeFollower(replica, term, leader);
    replica.appendToLog(entries);
    replica.commitTo(entries.at(-1)?.index ?? 0);
    replica.contact = contact ?? replica.contact;
  }

  /** Called when the connection to a member broke, or a call timed out. Messages on their way to it may be lost. */
  reportUnreachable(id: string, nowMs: number): void {
    const replica = this.#change(nowMs);
    if (replica.role !== "leader") {
      voterUnreachable(replica, id);
      return;
    }
    const progress = replica.leaderState?.progress.get(id);
    if (progress === undefined) return;
    if (progress.state !== "snapshot") progress.becomeUnreachable();
    const round = replica.leaderState?.quiescentRound;
    if (round?.hasAskedAll === false && round.asked.includes(progress)) round.deadlineMs = replica.nowMs;
  }

  /** Called when a snapshot transfer to `id` has ended. `index`: the snapshot's last entry; undefined after a failure. */
  snapshotFinished(id: string, index: number | undefined, nowMs: number): void {
    const progress = this.#change(nowMs).leaderState?.progress.get(id);
    if (progress?.state !== "snapshot") return;
    if (index === undefined) progress.becomeUnreachable();
    else {
      progress.becomeProbe();
      progress.next = Math.max(progress.next, index + 1);
    }
  }

  /** Called when the driver has durably replaced log and state by the snapshot. `sender`: the leader that sent it. */
  installSnapshot(meta: SnapshotMeta, sender: { readonly id: string; readonly term: number }, nowMs: number): void {
    invariant(wantsSnapshot(this, meta), "a snapshot must not replace a newer log");
    const replica = this.#change(nowMs);
    // The snapshot may arrive before the new leader's first append. A deposed leader must stop counting
    // acknowledgements by its old log.
    if (sender.term > replica.term || replica.role !== "follower") becomeFollower(replica, sender.term, sender.id);
    replica.replaceLog(meta);
  }

  /**
   * Drops log entries up to `index`, which must be applied and in a checkpoint. Returns where the log now begins. The
   * driver deletes the entries from storage.
   */
  compactTo(index: number): SnapshotMeta {
    return this.#change().compactTo(index);
  }

  /** Returns the state for a change, and sets its time. If the clock has jumped back, the time stands still. */
  #change(nowMs = this.#state.nowMs): RaftState {
    this.#status = undefined;
    this.#state.nowMs = Math.max(this.#state.nowMs, nowMs);
    return this.#state;
  }
}

/**
 * Returns the ready() of a replica that cannot write. It stores nothing, and applies only stored entries. It sends only
 * replies to pre-votes, because every other message promises something.
 */
function readOnlyReady({ appliedIndex, commitIndex, log, outbox }: RaftState, stored: HardState): Ready | undefined {
  const committed = log.slice(appliedIndex + 1, Math.min(commitIndex, log.stableIndex), COMMITTED_BYTES_MAX) ?? [];
  if (committed.length === 0 && outbox.isEmpty) return undefined;
  const leaving = outbox.take();
  const messages = leaving.messages
    .filter((message) => message.kind === "pre_vote_reply")
    // A refusal must not name a term that is not stored.
    .map((reply) =>
      reply.granted || reply.term <= stored.term ? reply : { ...reply, term: stored.term, leader: undefined },
    );
  return { ...leaving, requests: [], messages, entries: [], committed };
}

function append(replica: RaftState, kind: EntryKind, data: Uint8Array, isClients: boolean): Position | undefined {
  const leader = replica.leaderState;
  if (leader === undefined || replica.isReadOnly || !leader.canPropose(replica)) return undefined;
  // In a near group, a batch of garbage collection wakes nothing, because it accompanies a client's request.
  if (kind !== "batch") keepAwake(replica);
  else if (isClients) noteRequest(replica, WRITE_WEIGHT);
  else if (!isNearGroup(replica)) wakeLeader(replica);
  const entry = withChecksum({ index: replica.log.lastIndex + 1, term: replica.term, kind, data });
  replica.appendToLog([entry]);
  // A quiescent leader serves no read until this entry is committed. A quorum read may return the entry before this
  // leader learns of the commit, and a later read from the leader would then be older.
  if (replica.quiescent) leader.readableFrom = entry.index;
  leader.noteProposed(entry.index, entryBytes(entry), replica.nowMs);
  return { index: entry.index, term: entry.term };
}
