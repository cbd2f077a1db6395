// The methods of the Directory (directory.ts), which documents them.

import type { Demand } from "../../../routing/autopilot/demand.ts";
import type { Bounds } from "../../../routing/autopilot/memory.ts";
import type { RetiredReplica } from "../../../routing/topology/retired-shards.ts";
import type { CancelCause } from "../../../routing/topology/slot-moves.ts";
import type { SlotMove, Topology } from "../../../routing/topology/topology.ts";
import type { DemandReply } from "../autopilot-protocol.ts";
import type { Decision } from "../decision-log.ts";
import type { HealthCheckRecord, HealthView } from "../health-protocol.ts";
import type { MovesReply, PublishReply } from "../topology-replies.ts";
import type { RegistrationAnswer, VoterIdentity } from "../voter-registration.ts";

export interface DirectoryRpc extends Rpc.DurableObjectBranded {
  read(): Promise<Topology>;
  storedTopology(): Promise<Topology | null>;
  exchangeClusterName(cluster: string): Promise<string | null>;
  publish(document: unknown, expectedEpoch: number): Promise<PublishReply>;
  registerVoter(voter: VoterIdentity): Promise<RegistrationAnswer>;
  health(): Promise<HealthView>;
  pauseBackground(forMs: number): Promise<number>;
  noteHealthCheck(record: HealthCheckRecord): Promise<void>;
  reportDemand(demand: Demand): Promise<DemandReply>;
  reviewSize(callers: Bounds): Promise<void>;
  noteDecision(decision: Decision): Promise<void>;
  noteRefusedWrite(shard: number): Promise<void>;
  reserveCompactionRows(rows: number): Promise<boolean>;
  completeMoves(moves: readonly SlotMove[]): Promise<MovesReply>;
  cancelMoves(moves: readonly SlotMove[], cause: CancelCause): Promise<MovesReply>;
  settleCancelled(moves: readonly SlotMove[]): Promise<MovesReply>;
  settleWiped(wiped: readonly RetiredReplica[]): Promise<MovesReply>;
  /** Changes the list of standbys (standby-registry.ts). Returns whether all of `added` are listed. */
  updateStandbys(added: readonly string[], removed: readonly string[]): Promise<boolean>;
}
