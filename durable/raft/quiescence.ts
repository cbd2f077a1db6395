// Pure. When a quiescent group wakes. Such a group runs no timers and holds no lease, so its objects can hibernate. Its
// leader serves infrequent requests without waking it (rounds.ts). Frequent requests wake it, because a lease is then
// cheaper than a round for each.

import { isNearGroup } from "./config.ts";
import { NO_DATA, withChecksum } from "./log/entry.ts";
import type { RaftState } from "./raft-state.ts";

/** Time over which `quiescentRequestsMax` counts requests. */
const WINDOW_MS = 1_000;

/** A write counts as this many requests, because an awake leader decides most rate limits without a write. */
export const WRITE_WEIGHT = 4;

/** Share of `quiescentRequestsMax` that keeps a group awake. It is below 1, because quiescing and waking cost rows. */
const STAY_AWAKE_SHARE = 1 / 4;

/** Called when a leader serves a client. Frequent requests wake the group and keep it awake. */
export function noteRequest(replica: RaftState, weight = 1): void {
  const { quiescent, config, nowMs, leaderState } = replica;
  const requests = countRequest(replica, weight);
  if (requests > config.quiescentRequestsMax) wakeLeader(replica);
  if (quiescent || requests > config.quiescentRequestsMax * STAY_AWAKE_SHARE) replica.lastActivityMs = nowMs;
  if (leaderState !== undefined) leaderState.usedMs = nowMs;
}

/**
 * Counts a request, and returns the total of the current window. Returns infinity unless the group is near, so that
 * every request wakes a far group.
 */
function countRequest(replica: RaftState, weight = 1): number {
  if (!isNearGroup(replica)) return Number.POSITIVE_INFINITY;
  if (replica.nowMs >= replica.requests.sinceMs + WINDOW_MS) replica.requests = { sinceMs: replica.nowMs, count: 0 };
  replica.requests.count += weight;
  return replica.requests.count;
}

/** Keeps a leader's group awake for the length of one lease. A quiescent group wakes only if requests are frequent. */
export function wakeBriefly(replica: RaftState): void {
  const { config, lastActivityMs, nowMs, quiescent } = replica;
  if (!quiescent || countRequest(replica) > config.quiescentRequestsMax) wakeLeader(replica);
  replica.lastActivityMs = Math.max(lastActivityMs, nowMs - config.quiesceAfterMs + config.leaseMs);
}

/** Wakes a leader's group, or keeps it awake. */
export function keepAwake(replica: RaftState): void {
  replica.lastActivityMs = replica.nowMs;
  wakeLeader(replica);
}

/** Wakes the group of a quiescent leader. */
export function wakeLeader(replica: RaftState): void {
  if (!replica.quiescent || replica.leaderState === undefined) return;
  replica.quiescent = false;
  replica.leasesReleased = false;
  replica.leaderState.woken(replica);
  // A leader that was elected while quiescent may have no entry of its term yet. Only such an entry commits earlier ones.
  if (replica.log.lastIndex < replica.leaderState.leadership.startIndex) openTerm(replica);
}

/** Appends an empty entry of the leader's own term. Committing it also commits the entries of earlier terms. */
export function openTerm(replica: RaftState): void {
  if (replica.isReadOnly && replica.leaderState !== undefined) {
    // A sole member needs no such entry: no other replica can have a log that replaces its own.
    replica.commitTo(replica.log.lastIndex);
    replica.leaderState.readableFrom = replica.commitIndex;
    return;
  }
  replica.appendToLog([
    withChecksum({ index: replica.log.lastIndex + 1, term: replica.term, kind: "noop", data: NO_DATA }),
  ]);
}
