// Pure. How the standby gets what is new: the read replica that must have a copy of the shard even if it has no readers
// (routing/regions/standby.ts). Any replica of the group can tell it, even one that sleeps, because it sends committed entries
// only. It wakes the group only after the standby's reply has shown that the standby lacks something that this replica
// cannot send by itself. So a visit that brings nothing new causes no election, and an idle shard becomes silent.
//
//   replica ── keep ─▶ standby ── kept ─▶ replica      the reply leaves once the standby has stored its state
//
// At most one `keep` is under way. If the standby lacks earlier entries, its reply says which.

import { isIntact } from "../log/entry.ts";
import type { KeepMessage, KeptMessage } from "../message.ts";
import { wake } from "../quiescence/waking.ts";
import type { ReplicaState } from "../replica-state.ts";
import { becomeFollower } from "../transitions.ts";

/** Begins to send the standby all committed entries from `from` on. */
export function visitStandby(replica: ReplicaState, id: string, from: number): void {
  const { log } = replica;
  // A snapshot may take longer than the time to the next visit. Another one would replace it, again and again.
  if (replica.visit?.snapshotTerm === replica.term) return;
  replica.visit = { id, from: Number.POSITIVE_INFINITY, sentUpTo: 0, upTo: lastNeeded(replica), snapshotTerm: 0 };
  // Another replica may have sent the entries that this log no longer has. The reply says whether the standby lacks them.
  sendKeep(replica, Math.max(log.firstIndex, Math.min(from, replica.commitIndex + 1)));
}

/**
 * Index of the last entry that the standby needs. Uncommitted empty entries at the end do not count: the election that
 * commits them appends another one.
 */
export function lastNeeded({ commitIndex, log }: ReplicaState): number {
  let index = log.lastIndex;
  while (index > commitIndex && log.slice(index, index, 0)?.[0]?.kind === "noop") index--;
  return index;
}

/**
 * Continues a visit that waits for the group. Called at the end of each turn. Race: a visit that ended instead would be
 * repeated later, when the group may have hibernated again and forgotten its leader and its commit index.
 */
export function resumeVisit(replica: ReplicaState): void {
  const { commitIndex, log, role, visit } = replica;
  const from = visit?.resumeFrom;
  if (from === undefined) return;
  const canSend = from < log.firstIndex ? role === "leader" : from <= commitIndex;
  if (canSend) sendKeep(replica, from);
  // Another leader was asked for the snapshot, or has replaced the uncommitted entries.
  else if (from < log.firstIndex ? hasOtherLeader(replica) : from > log.lastIndex) replica.visit = undefined;
}

function hasOtherLeader({ leader, role, suspectsLeader }: ReplicaState): boolean {
  return role === "follower" && leader !== undefined && !suspectsLeader;
}

function sendKeep(replica: ReplicaState, from: number): void {
  const { commitIndex, config, log, visit } = replica;
  if (visit === undefined) return;
  const prevTerm = log.term(from - 1);
  const entries = log.slice(from, commitIndex, config.appendBytesMax);
  if (prevTerm !== undefined && entries !== undefined) {
    replica.visit = { ...visit, from, sentUpTo: from + entries.length - 1, snapshotTerm: 0, resumeFrom: undefined };
    replica.outbox.send({
      kind: "keep",
      to: visit.id,
      term: replica.term,
      prevIndex: from - 1,
      prevTerm,
      entries,
      firstIndex: log.firstIndex,
    });
    return;
  }
  // The log no longer has these entries, so the standby needs a snapshot, and only a leader sends one. Another
  // replica asks its leader, which may have no reminder. It also wakes the group, because that leader may be gone.
  if (replica.role === "leader") {
    replica.visit = { ...visit, snapshotTerm: replica.term, resumeFrom: undefined };
    replica.outbox.needSnapshot(visit.id);
  } else {
    replica.visit = { ...visit, resumeFrom: from };
    const { likelyLeader, term } = replica;
    if (likelyLeader !== undefined) replica.outbox.send({ kind: "standby_behind", to: likelyLeader, term });
    wake(replica);
  }
}

export function handleKept(replica: ReplicaState, { from, index }: KeptMessage): void {
  const { visit } = replica;
  if (visit === undefined || visit.id !== from) return;
  replica.standbyIndex = Math.max(replica.standbyIndex, index);
  // Without progress, the standby may have found the entries damaged. The next visit tries again.
  const isStuck = index + 1 === visit.from && index < visit.sentUpTo;
  if (index >= visit.upTo || isStuck) replica.visit = undefined;
  else if (index < replica.commitIndex) sendKeep(replica, index + 1);
  else {
    // The rest of the log may be committed without this replica knowing it. Only a leader can find out. A leader with
    // an entry of its own term is already doing so.
    replica.visit = { ...visit, resumeFrom: index + 1 };
    if (replica.role !== "leader" || replica.log.lastTerm < replica.term) wake(replica);
  }
}

/** Called when the transfer of a snapshot to the standby has ended. `index`: as for `Replica.snapshotFinished`. */
export function standbySnapshotFinished(replica: ReplicaState, id: string, index: number | undefined): void {
  if (replica.visit?.id !== id) return;
  if (index === undefined) replica.visit = undefined;
  else sendKeep(replica, index + 1);
}

/** As the standby: takes the entries over. The driver stores the state before the reply leaves. */
export function handleKeep(replica: ReplicaState, message: KeepMessage): void {
  const { log } = replica;
  if (message.term > replica.term) becomeFollower(replica, message.term, undefined);
  const knownTerm = log.term(message.prevIndex);
  if (knownTerm !== undefined && knownTerm !== message.prevTerm) {
    // Both entries were committed, so one of the two logs belongs to another history, such as a restored one.
    replica.mustBeginAnew = true;
    return;
  }
  const news = message.entries.filter(({ index }) => index > log.lastIndex);
  if (!news.every(isIntact)) replica.damagedEntries++;
  else if (message.prevIndex <= log.lastIndex) {
    replica.appendToLog(news);
    replica.commitTo(log.lastIndex);
    replica.leaderFirstIndex = message.firstIndex;
  }
  replica.outbox.send({ kind: "kept", to: message.from, term: replica.term, index: log.lastIndex });
}
