// Pure. What the replicas of a shard send each other: messages of Raft and of log shipping. State hashes travel with
// both, so that they cost no call (maintenance/state-checks.ts).

import type { Message } from "../raft/message.ts";
import type { ShippingMessage } from "./log-shipping/protocol.ts";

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
  /** From the leader: the instance of the receiver that must rebuild its state, because a majority has another. */
  readonly repair?: string | undefined;
};
