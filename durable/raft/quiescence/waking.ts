// Pure. How a client wakes a group that sleeps.

import { isQuietGroup } from "../config.ts";
import { resetElectionTimer } from "../election-timer.ts";
import { NO_DATA, withChecksum } from "../log/entry.ts";
import type { ReplicaState } from "../replica-state.ts";

/** Called when a client needs this group. Keeps the group awake, or wakes it. */
export function wake(replica: ReplicaState): void {
  replica.lastActivityMs = replica.nowMs;
  if (!replica.asleep) {
    // After a restart this replica knows no leader. Since a client waits, it campaigns as soon as its lease grant
    // ends, without waiting for the election timeout.
    if (replica.role === "follower" && replica.leader === undefined && replica.isVoter && !replica.suspectsLeader) {
      replica.suspectsLeader = true;
      resetElectionTimer(replica);
    }
    return;
  }
  if (replica.role === "leader") wakeLeader(replica);
  else if (replica.isVoter) {
    replica.asleep = false;
    replica.suspectsLeader = true;
    // The leader of a sleeping group may be gone. So the first replica that a client asks campaigns at once, or as soon
    // as its lease grant has ended. Race: a client has just woken another replica, which is collecting votes.
    replica.electionDeadlineMs = Math.max(replica.nowMs, replica.leaseGrantedUntilMs, replica.yieldsUntilMs);
    // The log of a leader ends with entries of its own term, that of a candidate without success does not. A leader that
    // was elected in its sleep may have written none.
    const hasLed = replica.vote === replica.id && (replica.log.lastTerm === replica.term || isQuietGroup(replica));
    replica.ledSleepingGroup = replica.quiesced && hasLed;
  }
}

/** Wakes the group of a leader that sleeps. */
export function wakeLeader(replica: ReplicaState): void {
  if (!replica.asleep || replica.leaderState === undefined) return;
  replica.asleep = false;
  replica.quiesced = false;
  replica.leaderState.woken(replica);
  // A leader that was elected in its sleep may have no entry of its own term yet. Only such an entry commits earlier ones.
  if (replica.log.lastIndex < replica.leaderState.termStartIndex) openTerm(replica);
}

/** Appends an empty entry of the leader's own term. With it, the entries of earlier terms are committed. */
export function openTerm(replica: ReplicaState): void {
  replica.appendToLog([
    withChecksum({ index: replica.log.lastIndex + 1, term: replica.term, kind: "noop", data: NO_DATA }),
  ]);
}
