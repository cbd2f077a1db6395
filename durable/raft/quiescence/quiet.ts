// Pure. How a sleeping group serves lone requests. Its leader asks just as many followers as complete a majority, and the
// group goes on sleeping: the request grants no lease, starts no timer that outlives it, and wakes no other replica. If
// requests come often, a lease is worth its price, and the leader wakes the group.
//
//   leader that kept its memory   append ─▶ follower ─▶ reply                        one round confirms a read, or stores a write
//   leader that restarted         vote ─▶ follower ─▶ reply                          the vote confirms the read as well

import { othersNeeded } from "../../../routing/topology/quorum.ts";
import { ANSWER_DUE_MS, isQuietGroup } from "../config.ts";
import { grantSelf, leaderStateOf, sendMissing } from "../leader.ts";
import type { LeaderState } from "../leader-state.ts";
import type { ReplicaState } from "../replica-state.ts";
import { wakeLeader } from "./waking.ts";

/** Time over which `quietRequestsMax` counts requests. */
const WINDOW_MS = 1_000;

/** A write counts as this many requests: with a lease, the leader decides most rate limits without writing. */
export const WRITE_WEIGHT = 4;

/** Share of `quietRequestsMax` that keeps a group awake. It is below 1, because falling asleep and waking cost rows. */
const STAY_AWAKE_SHARE = 1 / 4;

/** How long the leader asks a follower last after it has not answered in time. */
const SUSPECT_MS = 10_000;

/** Counts a request that has reached a sleeping leader. Returns whether the leader serves it without waking the group. */
export function maybeServeAsleep(replica: ReplicaState): boolean {
  return replica.asleep && isQuietGroup(replica) && countRequest(replica) <= replica.config.quietRequestsMax;
}

/** Called when a leader serves a client. Frequent requests wake the group and keep it awake. Lone ones do neither. */
export function noteRequest(replica: ReplicaState, weight = 1): void {
  const { asleep, config, nowMs } = replica;
  const requests = isQuietGroup(replica) ? countRequest(replica, weight) : Number.POSITIVE_INFINITY;
  if (requests > config.quietRequestsMax) wakeLeader(replica);
  if (asleep || requests > config.quietRequestsMax * STAY_AWAKE_SHARE) replica.lastActivityMs = nowMs;
  leaderStateOf(replica).usedMs = nowMs;
}

/** Returns the number of requests in the current window, including this one, which counts as `weight`. */
function countRequest({ nowMs, quietWindow }: ReplicaState, weight = 1): number {
  if (nowMs >= quietWindow.sinceMs + WINDOW_MS) {
    quietWindow.sinceMs = nowMs;
    quietWindow.requests = 0;
  }
  quietWindow.requests += weight;
  return quietWindow.requests;
}

/**
 * The other voters, in the order in which they are asked. The first one changes with each log entry, so followers get lone
 * entries in turn. A leader that has restarted uses the same order, and first asks the follower that has the newest one.
 */
export function askingOrder({ id, log, membership }: ReplicaState): readonly string[] {
  const others = membership.voters.filter((voter) => voter !== id);
  const first = others.length === 0 ? 0 : log.lastIndex % others.length;
  return [...others.slice(first), ...others.slice(0, first)];
}

/** Sends what lone requests need. Called by a sleeping leader at the end of each turn. */
export function flushQuietly(replica: ReplicaState): void {
  const leader = leaderStateOf(replica);
  if (leader.pendingReads.length === 0 && !isCommitting(replica, leader)) {
    leader.quietRound = undefined;
    leader.isMajorityWanted = false;
    return;
  }
  const round = leader.quietRound;
  if (leader.isMajorityWanted || round === undefined || round.lastIndex < replica.log.lastIndex) {
    leader.isMajorityWanted = false;
    beginRound(replica, leader);
    return;
  }
  for (const id of round.asked) {
    const progress = leader.progress.get(id);
    if (progress !== undefined) sendMissing(replica, leader, progress, false);
  }
}

/** Called when time has passed. Asks the other followers if one is late. */
export function tickQuietly(replica: ReplicaState): void {
  const leader = leaderStateOf(replica);
  const round = leader.quietRound;
  if (round === undefined || replica.nowMs < round.deadlineMs) return;
  if (round.hasAskedAll) {
    // From here on the leader behaves as always: it repeats its messages, and steps down if no majority answers.
    wakeLeader(replica);
    return;
  }
  const others = askingOrder(replica).filter((id) => !round.asked.includes(id));
  ask(replica, leader, others);
  round.asked = [...round.asked, ...others];
  round.hasAskedAll = true;
  round.deadlineMs = replica.nowMs + replica.config.campaignMs;
}

/** Whether entries wait for a majority. Entries of earlier terms wait for the first one of this term. */
function isCommitting({ commitIndex, log }: ReplicaState, { termStartIndex }: LeaderState): boolean {
  return termStartIndex <= log.lastIndex && commitIndex < log.lastIndex;
}

function beginRound(replica: ReplicaState, leader: LeaderState): void {
  leader.syncMembers(replica);
  const isSuspected = (id: string) => {
    const progress = leader.progress.get(id);
    if (progress?.unansweredSinceMs === undefined) return false;
    return replica.nowMs - progress.unansweredSinceMs >= ANSWER_DUE_MS && replica.nowMs - progress.triedMs < SUSPECT_MS;
  };
  const nextOf = (id: string) => leader.progress.get(id)?.next ?? 0;
  // An entry goes to the follower that lacks the most. A read asks the one that lacks the least, which has nothing to store.
  const sign = isCommitting(replica, leader) ? 1 : -1;
  const order = askingOrder(replica).toSorted(
    (one, other) => Number(isSuspected(one)) - Number(isSuspected(other)) || sign * (nextOf(one) - nextOf(other)),
  );
  const asked = order.slice(0, othersNeeded(replica));
  leader.quietRound = {
    asked,
    hasAskedAll: asked.length === order.length,
    deadlineMs: replica.nowMs + (asked.length === order.length ? replica.config.campaignMs : ANSWER_DUE_MS),
    lastIndex: replica.log.lastIndex,
  };
  ask(replica, leader, asked);
  if (order.length > 0) return;
  // In a group of one, the storage access alone confirms the round.
  leader.sequence++;
  grantSelf(replica, leader);
}

function ask(replica: ReplicaState, leader: LeaderState, ids: readonly string[]): void {
  for (const id of ids) {
    const progress = leader.progress.get(id);
    if (progress === undefined) continue;
    progress.isPaused = false;
    sendMissing(replica, leader, progress, true);
  }
}
