// Pure. How the standby gets what is new: the read replica that must have a copy of the shard even if it has no readers
// (routing/standby.ts). Any replica of the group can tell it, even one that sleeps, because it sends committed entries
// only. So a shard without clients needs no election for its standby.
//
//   replica ── keep ─▶ standby ── kept ─▶ replica      the reply leaves once the standby has stored its state
//
// At most one `keep` is under way. If the standby lacks earlier entries, its reply says which.

import { isIntact } from "./entry.ts";
import type { KeepMessage, KeptMessage } from "./message.ts";
import type { ReplicaState } from "./replica-state.ts";
import { becomeFollower } from "./transitions.ts";
import { wake } from "./waking.ts";

/** What a replica is about to tell the standby. */
export interface StandbyVisit {
  readonly id: string;
  /** Index of the first entry that the last `keep` contained. */
  readonly from: number;
  /** The visit has succeeded once the standby has stored the state after this entry. */
  readonly upTo: number;
  /** Term in which this leader sends the standby a snapshot. 0: it sends none. */
  readonly snapshotTerm: number;
}

/** Begins to send the standby all committed entries from `from` on. */
export function visitStandby(replica: ReplicaState, id: string, from: number): void {
  const { log } = replica;
  // A snapshot may take longer than the time to the next visit. Another one would replace it, again and again.
  if (replica.visit?.snapshotTerm === replica.term) return;
  // The rest of the log may be committed without this replica knowing it. Only a leader can find out.
  if (replica.role !== "leader" && replica.commitIndex < log.lastIndex) wake(replica);
  replica.visit = { id, from: Number.POSITIVE_INFINITY, upTo: log.lastIndex, snapshotTerm: 0 };
  // Another replica may have sent the entries that this log no longer has. The reply says whether the standby lacks them.
  sendKeep(replica, Math.max(log.firstIndex, Math.min(from, replica.commitIndex + 1)));
}

function sendKeep(replica: ReplicaState, from: number): void {
  const { commitIndex, config, log, visit } = replica;
  if (visit === undefined) return;
  const prevTerm = log.term(from - 1);
  const entries = log.slice(from, commitIndex, config.appendBytesMax);
  if (prevTerm !== undefined && entries !== undefined) {
    replica.visit = { ...visit, from, snapshotTerm: 0 };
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
    replica.visit = { ...visit, snapshotTerm: replica.term };
    replica.outbox.needSnapshot(visit.id);
  } else {
    replica.visit = undefined;
    const { likelyLeader, term } = replica;
    if (likelyLeader !== undefined) replica.outbox.send({ kind: "standby_behind", to: likelyLeader, term });
    wake(replica);
  }
}

export function handleKept(replica: ReplicaState, { from, index }: KeptMessage): void {
  const { visit } = replica;
  if (visit === undefined || visit.id !== from) return;
  replica.standbyIndex = Math.max(replica.standbyIndex, index);
  const hasMore = index < visit.upTo && index < replica.commitIndex;
  // Without progress, the standby may have found the entries damaged. The next visit tries again.
  if (hasMore && index + 1 !== visit.from) sendKeep(replica, index + 1);
  else replica.visit = undefined;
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
