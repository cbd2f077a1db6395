// Pure. What an observer does: a read replica follows the log of a group without being a member. It asks for news when
// a read needs them. Its log contains committed entries only, so it never replaces any. It promises nothing to the
// group, and it always sleeps: no timer runs here. observers.ts has the leader's side.

import { READ_LEASE_MS } from "../../../settings/read-lease.ts";
import { isIntact } from "../log/entry.ts";
import type { FollowMessage, NewsMessage, RedirectMessage } from "../message.ts";
import type { ReplicaState } from "../replica-state.ts";
import { becomeFollower } from "../transitions.ts";
import { OBSERVED_MS } from "./observers.ts";
import { HELD_LEASE_MS } from "./read-leases.ts";

/** `silentLeader`: the leader that did not answer the last question. */
export function askForNews(replica: ReplicaState, to: string, silentLeader: string | undefined): void {
  replica.lastActivityMs = replica.nowMs;
  follow(replica, to, "ask", silentLeader);
}

export function handleNews(replica: ReplicaState, message: NewsMessage): void {
  // A deposed leader may not know yet that there is a newer one.
  if (message.term < replica.term) return;
  if (message.term > replica.term || replica.leader !== message.from) {
    becomeFollower(replica, message.term, message.from);
    replica.leaderClock = undefined;
  }
  if (message.repair === replica.instance) replica.mustBeginAnew = true;
  const { log } = replica;
  const hasGap = message.prevIndex > log.lastIndex;
  if (!hasGap) accept(replica, message);
  if (message.wantsReply || hasGap) follow(replica, message.from, hasGap ? "gap" : "received");
}

export function handleRedirect(replica: ReplicaState, { term, leader }: RedirectMessage): void {
  if (term >= replica.term && replica.leader !== leader) becomeFollower(replica, term, leader);
}

function accept(replica: ReplicaState, message: NewsMessage): void {
  const { log } = replica;
  const knownTerm = log.term(message.prevIndex);
  if (knownTerm !== undefined && knownTerm !== message.prevTerm) {
    // Both entries were committed, so one of the two logs belongs to another history, such as a restored one.
    replica.mustBeginAnew = true;
    return;
  }
  const news = message.entries.filter(({ index }) => index > log.lastIndex);
  if (!news.every(isIntact)) {
    // The observer asks again when a read needs the entries. Asking at once could repeat for ever, because the leader's
    // copy may be damaged.
    replica.damagedEntries++;
    return;
  }
  replica.appendToLog(news);
  replica.commitTo(Math.min(message.commit, log.lastIndex));
  replica.leaderFirstIndex = message.firstIndex;
  const { leaderClock } = replica;
  if (leaderClock === undefined || message.sentAtMs >= leaderClock.sentAtMs) {
    const asOfMs = message.instance === replica.instance ? message.freshAsOfMs : Number.NEGATIVE_INFINITY;
    replica.leaderClock = { sentAtMs: message.sentAtMs, receivedMs: replica.nowMs, asOfMs };
    replica.noteDrained(message);
  }
  // Without the entries up to `commit`, the log does not cover what the leader promises.
  if (message.instance === replica.instance && replica.commitIndex >= message.commit) {
    replica.freshAsOfMs = Math.max(replica.freshAsOfMs, message.freshAsOfMs);
    if (message.isLeased === true) {
      replica.leasedUntilMs = Math.max(replica.leasedUntilMs, message.freshAsOfMs + HELD_LEASE_MS);
    }
  }
  replica.settledIndex = Math.max(replica.settledIndex, message.settled ?? 0);
}

function follow(replica: ReplicaState, to: string, cause: FollowMessage["cause"], silentLeader?: string): void {
  replica.outbox.send({
    kind: "follow",
    to,
    term: replica.term,
    cause,
    index: replica.log.lastIndex,
    isRead: replica.nowMs - replica.lastActivityMs < OBSERVED_MS,
    clockMs: replica.nowMs,
    instance: replica.instance,
    ...(replica.nowMs - replica.strongReadMs < READ_LEASE_MS ? { wantsLease: true } : {}),
    ...(silentLeader === undefined ? {} : { silentLeader }),
    ...(replica.stateCheck === replica.toldCheck ? {} : { check: replica.stateCheck }),
  });
  replica.toldCheck = replica.stateCheck;
}
