import type { Demand } from "../../../routing/autopilot/demand.ts";
import type { Thresholds } from "../../../routing/autopilot/thresholds.ts";
import type { CancelCause } from "../../../routing/topology/slot-moves.ts";
import type { SlotMove, Topology } from "../../../routing/topology/topology.ts";
import type { ReplicaView } from "../../../routing/topology/topology-view.ts";
import type { ShardRange } from "../../../settings/cluster.ts";
import type { DemandReply } from "../../wire/autopilot-protocol.ts";
import type { MoveReply, MoveRequest } from "../../wire/move-protocol.ts";
import type { PeerMessage, Pong, SnapshotPart, SnapshotPartReply } from "../../wire/peer-message.ts";
import type { WriteReply } from "../../wire/protocol.ts";
import type { MovesReply } from "../../wire/topology-replies.ts";
import type { StepRequest } from "../../wire/transaction-step.ts";

/**
 * Makes calls to the other replicas of the shard. Calls reject if the connection breaks or is refused. A call may also
 * never settle, so callers set deadlines.
 */
export interface ReplicaTransport {
  /** Sends a message and returns the replies. */
  send(message: PeerMessage): Promise<readonly PeerMessage[]>;
  sendSnapshotPart(part: SnapshotPart): Promise<SnapshotPartReply>;
  ping(to: string): Promise<Pong>;
}

/** Writes that the standby may lack. */
export interface StandbyBacklog {
  /** Log index of the first such write. If the standby also lacks earlier writes, it reports that itself. */
  readonly from: number;
  /** When the first one was stored, by the replica's own clock. */
  readonly sinceMs: number;
}

/**
 * The leader of a shard reports here how its log has decided the moves of slots to other shards. Both methods are
 * idempotent and take at most SLOT_COUNT moves, as the topology listed them. They reject if the Directory is
 * unreachable: report again later.
 */
export interface MoveRecord {
  /**
   * Reports slots that belong to their targets, by the logs of both shards. Includes moves that were cancelled too
   * late.
   */
  completeMoves(moves: readonly SlotMove[]): Promise<MovesReply>;
  /** Asks the Directory to cancel these pending moves. */
  cancelMoves(moves: readonly SlotMove[], cause: CancelCause): Promise<MovesReply>;
  /**
   * Tells the Directory that it can forget these cancelled moves. The source's log rules them out, even for a later
   * leader that knows only an old topology.
   */
  settleCancelled(moves: readonly SlotMove[]): Promise<MovesReply>;
}

/** What the leader of a shard needs to give slots away. */
export interface MovePort extends MoveRecord {
  /** Calls one replica of another shard. Rejects if the connection breaks or is refused. May also never settle. */
  send(to: ReplicaView, request: MoveRequest): Promise<MoveReply>;
  /** Called with the topology in a reply of the Directory. */
  learned(topology: Topology): void;
}

/** What the leader of a shard needs for transactions with other shards. */
export interface ShardPort {
  /**
   * Calls one replica of another shard, directly or through its follower `via`. Rejects if the connection breaks or is
   * refused. May also never settle.
   */
  send(to: ReplicaView, request: StepRequest, via?: ReplicaView): Promise<WriteReply>;
  /** Called with a newer topology from a reply. */
  learned(topology: Topology): void;
}

/** How long a request that needs a leader waits for an election. */
export const LEADER_WAIT_MS = 1_000;

/** How a replica reaches the autopilot. */
export interface AutopilotPort {
  /** HALO_SHARDS as this replica sees it. It limits only the reports: the Directory decides by its own settings. */
  readonly range: ShardRange;
  readonly thresholds: Thresholds;
  /** Also fetches the topology that the reply names. Rejects if the Directory does not answer. */
  readonly report: (demand: Demand) => Promise<DemandReply>;
}
