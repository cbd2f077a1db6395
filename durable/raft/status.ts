// Pure. What the core reports about itself. Each status is an immutable value for one moment, like etcd's `Status`.

import type { ReplicationConfig } from "./config.ts";
import type { LostEnd } from "./log/log-reader.ts";
import type { Membership } from "./log/membership.ts";
import type { ProgressState } from "./progress.ts";

export type Role = "follower" | "pre_candidate" | "candidate" | "leader";

/** What a replica knows about how current its data and its clock are, from its leader's messages. */
export interface LeaderContact {
  /**
   * A time by this replica's own clock, which limits how stale its reads are. Once everything up to `commitIndex` is
   * applied, the replica has all writes that were acknowledged before this time.
   */
  readonly freshAsOfMs: number;
  /** The leader's clock in its newest message, and this replica's clock when that message arrived. */
  readonly leaderClock?: { readonly sentAtMs: number; readonly receivedMs: number } | undefined;
}

/** How this replica's leadership began. It is the same object until the leadership ends. */
export interface LeadershipStart {
  /** Index of the term's first entry. Only an entry from here on is committed by counting (Raft, section 5.4.2). */
  readonly startIndex: number;
  /** Whether the previous leader asked for the election. */
  readonly isTransfer: boolean;
}

/** `RaftState` documents the fields that have no comment here. */
export interface RaftStatus extends LeaderContact {
  readonly id: string;
  readonly instance: string;
  readonly config: ReplicationConfig;
  /** The latest time that the core has seen. It stands still after the clock has jumped back. */
  readonly nowMs: number;
  readonly role: Role;
  readonly term: number;
  readonly vote: string | undefined;
  /** The winner of `term` if this replica knows it, and otherwise its vote. */
  readonly probableWinner: string | undefined;
  readonly leader: string | undefined;
  readonly heardMs: number;
  readonly leaseGrantedUntilMs: number;
  readonly quiescent: boolean;
  readonly lastActivityMs: number;
  readonly firstIndex: number;
  /** Size of the log entries in memory. */
  readonly logCacheBytes: number;
  /** When tick() must be called next. Infinite: no timer runs. */
  readonly nextDeadlineMs: number;
  readonly lastIndex: number;
  readonly lastTerm: number;
  /**
   * Whether this replica received its last entry in that entry's own term, and has granted no lease since the group last
   * quiesced. The entry's leader then serves no read without the entry (`LeaderState.readableFrom`).
   */
  readonly isEndReleased: boolean;
  /** Index of the last entry that was given to storage. */
  readonly stableIndex: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  /** Where the log ended before its storage lost acknowledged entries. Undefined: none are missing. */
  readonly lost: LostEnd | undefined;
  readonly damagedEntries: number;
  readonly membership: Membership;
  readonly membershipIndex: number;
  readonly isMembershipCommitted: boolean;
  readonly isVoter: boolean;
  /** Undefined: this replica does not lead. */
  readonly leadership: LeadershipStart | undefined;
  /** Whether the storage refuses writes. Only a sole member leads then, and its whole log is committed. */
  readonly isReadOnly: boolean;
  /** Whether `propose` would accept an entry. */
  readonly canPropose: boolean;
  /** Whether the next `ready` starts a round of appends. */
  readonly isRoundDue: boolean;
}

export interface MemberStatus {
  readonly id: string;
  readonly state: ProgressState;
  readonly match: number;
  readonly next: number;
  /** Send time of the newest append that the member has acknowledged. */
  readonly ackedSentAtMs: number;
  /** Whether that append was sent within the longest election timeout. */
  readonly isLive: boolean;
}

/** Times are in milliseconds of the leader's clock. */
export interface LeaderStatus {
  /** Whether the leader may answer strong reads from memory. */
  readonly leaseHeld: boolean;
  readonly leaseRemainingMs: number;
  /** Whether the commit index covers every write that an earlier leader may have acknowledged. */
  readonly isReadable: boolean;
  /** Send time of the newest append that a majority has acknowledged. Until then, this was the only leader. */
  readonly quorumAckMs: number;
  /** Network round trip to the nearest majority. Infinite until it has been measured. */
  readonly roundTripMs: number;
  readonly uncommittedBytes: number;
  readonly pendingReads: number;
  /** All members but the leader. */
  readonly members: readonly MemberStatus[];
}
