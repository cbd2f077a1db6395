// What the shard client needs from its environment: calls to replicas, and timers. A Worker uses Durable Object stubs
// (replica-port.ts) and setTimeout. Tests use a script, and the simulator uses a simulated network and clock.

import type {
  BatchReply,
  BatchRequest,
  FillReply,
  FillRequest,
  PartReply,
  PartRequest,
  PurgeReply,
  PurgeRequest,
  ReadReply,
  ReadRequest,
  ReplicaStatus,
  ScanReply,
  ScanRequest,
  StatusRequest,
  WriteReply,
  WriteRequest,
} from "../../durable/wire/protocol.ts";
import type { QuorumReadReply, QuorumReadRequest } from "../../durable/wire/quorum-read.ts";
import type { ShardRepairReply, ShardRepairRequest } from "../../durable/wire/shard-repair.ts";
import type { Region } from "../../routing/regions/region.ts";

/** Identifies one replica, and says in which region it is. */
export interface ReplicaAddress {
  readonly shard: number;
  readonly replica: number;
  readonly generation: number;
  readonly region: Region;
  /** Name of the Durable Object, from `replicaName()`. */
  readonly name: string;
  /** The follower that forwards the call to this replica (group/leader-route.ts). Absent: the call is direct. */
  readonly via?: ReplicaAddress | undefined;
}

/**
 * Calls to replicas. Expected outcomes are values. A promise rejects only if the transport or the object failed, and
 * `classifyTransportError` reads its error. A call has no deadline of its own: the caller stops waiting.
 */
export interface ReplicaPort {
  read(address: ReplicaAddress, request: ReadRequest): Promise<ReadReply>;
  /** Absent: every strong read goes to the leader. */
  quorumRead?(address: ReplicaAddress, request: QuorumReadRequest): Promise<QuorumReadReply>;
  write(address: ReplicaAddress, request: WriteRequest): Promise<WriteReply>;
  status(address: ReplicaAddress, request: StatusRequest): Promise<ReplicaStatus>;
  batch(address: ReplicaAddress, request: BatchRequest): Promise<BatchReply>;
  fill(address: ReplicaAddress, request: FillRequest): Promise<FillReply>;
  scan(address: ReplicaAddress, request: ScanRequest): Promise<ScanReply>;
  purge(address: ReplicaAddress, request: PurgeRequest): Promise<PurgeReply>;
  part(address: ReplicaAddress, request: PartRequest): Promise<PartReply>;
}

export interface HealthPorts {
  /** Resolves when the replica has answered. */
  ping(address: ReplicaAddress): Promise<unknown>;
  /** Keeps the work going after the request that triggered it has ended. */
  background(work: Promise<unknown>): void;
}

/** Calls that only operators make. */
export interface AdminPort {
  /**
   * Asks the leader `address` to transfer its leadership to replica `to` of the same shard. Returns false if `address`
   * does not lead, or if `to` is no voter.
   */
  transferLeadership(address: ReplicaAddress, to: number): Promise<boolean>;
  /** Pauses the replica's background work for `forMs`. 0 resumes the work. */
  pauseBackground(address: ReplicaAddress, forMs: number): Promise<void>;
  /** Runs a part of a shard repair. */
  repair(address: ReplicaAddress, request: ShardRepairRequest): Promise<ShardRepairReply>;
}

export interface Timers {
  /** Runs `callback` once, about `delayMs` later. The returned function cancels it. */
  after(delayMs: number, callback: () => void): () => void;
}
