// Pure. What the replicas of a shard send each other: messages of Raft and of log shipping. State hashes travel with
// both, so that they cost no call (maintenance/state-checks.ts).

import type { SnapshotCursor } from "../persistence/port/replica-storage.ts";
import type { SnapshotMeta } from "../raft/log/log-reader.ts";
import type { Message } from "../raft/message.ts";
import type { HitCounts } from "./hit-counts.ts";
import type { KeyReads } from "./protocol.ts";
import type { ShippingMessage } from "./shipping-protocol.ts";

/** Hash of a replica's state at one log index. */
export interface StateCheck {
  readonly index: number;
  readonly hash: number;
  /** Version of the hash function. Hashes of different versions cannot be compared. */
  readonly hashVersion: number;
}

export type PeerMessage = (Message | ShippingMessage) & {
  /** To the leader: the sender's newest state hash. Absent: the leader already has it. */
  readonly check?: StateCheck | undefined;
  /** To the leader: the sender's database is full (`DatabaseSpace.evictToBytes`). Absent: it has space. */
  readonly evictToBytes?: number | undefined;
  /** With `evictToBytes`: whether the sender has met the limit of the whole account. */
  readonly isAccountFull?: boolean | undefined;
  /** To the leader: reads of keys that the leader has not seen itself (key-uses.ts). Absent if there are none. */
  readonly uses?: readonly KeyReads[] | undefined;
  /** From a read replica: the reads that edges have reported to it. Absent: there are none. */
  readonly hitCounts?: readonly HitCounts[] | undefined;
  /** The number of reads that a read replica has served through relays since its last message. Absent: 0. */
  readonly relayedReads?: number | undefined;
  /**
   * From the leader: names the instance of the receiver that must rebuild its state, because that state differs from
   * the majority's.
   */
  readonly rebuild?: string | undefined;
};

/** One part of a streamed snapshot. */
export interface SnapshotPart {
  readonly v: number;
  readonly from: string;
  readonly to: string;
  readonly term: number;
  readonly meta: SnapshotMeta;
  /** Number of the part, from 0. */
  readonly part: number;
  readonly isLast: boolean;
  readonly bytes: Uint8Array;
  /** Checksum of `bytes`, computed by `hashBytes`. */
  readonly checksum: number;
}

export type SnapshotPartReply =
  /** The bytes of this part do not match their checksum: send the part again. */
  | { readonly status: "damaged" }
  | { readonly status: "ok" }
  /** The receiver needs no more parts: its log already covers the snapshot. */
  | { readonly status: "done" }
  | { readonly status: "refused"; readonly term: number };

export interface Pong {
  readonly term: number;
  /** Member id of the leader, as far as the answering replica knows it. */
  readonly leader?: string | undefined;
  /** Index of the last entry in the log of the answering replica. It may be uncommitted. */
  readonly lastIndex: number;
  /**
   * The answering replica's vote in `term`, or the winner if it knows one. The vote alone could make a loser look like the
   * winner, in a majority whose other members have joined since the election.
   */
  readonly vote?: string | undefined;
  /** When the answering replica sent this, by its own clock. */
  readonly sentAtMs?: number | undefined;
}

/** A part of a standby's data. All parts have the same `index` and `term`, because the standby no longer changes. */
export interface StandbyPart {
  /** Log index up to which the standby has the shard's state, and the term of that entry. */
  readonly index: number;
  readonly term: number;
  readonly bytes: Uint8Array;
  /** Where the next part begins. Undefined: this is the last part. */
  readonly next: SnapshotCursor | undefined;
}
