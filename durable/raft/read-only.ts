// Pure. What a replica does while its storage refuses writes. The invariant: no other replica and no client learns of
// anything that is not stored.
//
// A member of a larger group keeps its unstored entries and its vote in memory. It neither leads nor votes nor
// acknowledges, so to the others it is unreachable. A sole member needs no stored vote, because it has no rival, and all
// that it has stored is committed. So it drops its unstored entries, and goes on serving reads as leader.

import { resolveReads } from "./leader.ts";
import { openTerm } from "./quiescence.ts";
import type { RaftState } from "./raft-state.ts";
import { becomeFollower } from "./transitions.ts";

/**
 * Makes the replica read-only. `storedIndex` is the index of the last entry in the storage, which may have accepted
 * some of the entries before it refused the rest.
 */
export function suspendWrites(replica: RaftState, storedIndex: number): void {
  const { leaderState, log } = replica;
  replica.isReadOnly = true;
  if (!replica.isSoleMember) {
    // Forgets how fresh the replica is. The append that could not be stored has advanced that time, and bounded reads
    // would trust it.
    replica.contact = { freshAsOfMs: Number.NEGATIVE_INFINITY };
    if (replica.role !== "follower") becomeFollower(replica, replica.term, undefined);
    return;
  }
  leaderState?.noteCommitted(log.lastIndex);
  replica.dropEntriesAfter(storedIndex);
  if (leaderState === undefined) return;
  openTerm(replica);
  resolveReads(replica, leaderState);
}

export function resumeWrites(replica: RaftState): void {
  const { leaderState, log, quiescent } = replica;
  replica.isReadOnly = false;
  if (leaderState !== undefined && !quiescent && log.lastIndex < leaderState.leadership.startIndex) openTerm(replica);
}
