// Carries out an operator's change of the topology. First the Directory publishes the next document, unless another
// change came first. Then the affected replicas are told. Telling them creates the new objects, each with its location
// hint, and bootstraps the group of a new shard. This must come after publishing: a replica may only exist if a
// published document lists it. Before that, a candidate for a new shard is only an empty object (placement-search.ts).
//
// A replica that is not reached learns of the change later, from its peers or from edges. A replica of a new shard
// learns of the change from the shard that moves the first slot to it. Platform-free: topology-admin.ts provides stubs,
// the simulator its network.

import type { Jurisdiction } from "../../../routing/regions/jurisdiction.ts";
import { quorumSize } from "../../../routing/topology/quorum.ts";
import type { Topology } from "../../../routing/topology/topology.ts";
import { changedTopology, type TopologyChange } from "../../../routing/topology/topology-change.ts";
import { type ReplicaView, type ShardView, TopologyView } from "../../../routing/topology/topology-view.ts";
import type { ChangeReply, PublishReply } from "../topology-replies.ts";
import { chooseNewVoters, type PlacementSearchPorts } from "./placement-search.ts";
import { hasMajorityWithFormerVoters, type VoterStatus } from "./voters-alive.ts";

export interface TopologyChangePorts {
  read(): Promise<Topology>;
  /** Compare and set: publishes only if the current epoch is still `expectedEpoch`. */
  publish(topology: Topology, expectedEpoch: number): Promise<PublishReply>;
  /** Tells a replica the new epoch. Returns whether it has answered in time. Never rejects. */
  readonly tell: TellReplica;
  /**
   * Asks a replica for its status. Undefined if it does not answer in time. Never rejects. Called only if too few of a
   * shard's listed replicas answer.
   */
  status(replica: ReplicaView): Promise<VoterStatus | undefined>;
  /** Chooses the data centres of new shards' voters. Absent: the platform has no data centres. */
  readonly placementSearch?: PlacementSearchPorts | undefined;
}

export type TellReplica = (replica: ReplicaView, epoch: number) => Promise<boolean>;

export interface ChangeConditions {
  /** Replace the replica only if it does not answer now. */
  readonly onlyIfUnreachable?: boolean | undefined;
  /** Add shards without a placement search, which takes seconds. A later health check moves the voters apart. */
  readonly isUrgent?: boolean | undefined;
  /** Refuse regions outside this jurisdiction. */
  readonly jurisdiction?: Jurisdiction | undefined;
}

/**
 * Publishes a change and tells the affected replicas. `expectedEpoch`: epoch of the topology on which the operator
 * based the decision.
 */
export async function publishChange(
  ports: TopologyChangePorts,
  change: TopologyChange,
  expectedEpoch: number,
  { onlyIfUnreachable = false, isUrgent = false, jurisdiction }: ChangeConditions = {},
): Promise<ChangeReply> {
  const current = await ports.read();
  if (current.epoch !== expectedEpoch) return { status: "epoch_conflict", current };
  let changed = changedTopology(current, change, jurisdiction);
  if (changed.ok && change.kind === "resize" && ports.placementSearch !== undefined && !isUrgent) {
    const candidates = await chooseNewVoters(ports.placementSearch, current, change.shards);
    if (candidates.length > 0) changed = changedTopology(current, { ...change, candidates }, jurisdiction);
  }
  if (!changed.ok) return { status: "refused", code: changed.code, problem: changed.problem };
  const { epoch } = changed.topology;
  const changing = changed.topology.shards.filter(({ since, createdIn }) => since === epoch && createdIn !== epoch);
  const before = new TopologyView(current);
  const after = new TopologyView(changed.topology);
  for (const { shard } of changing) {
    const replicas = before.shard(shard)?.replicas ?? [];
    const told = await tellAll(ports.tell, replicas, current.epoch);
    const answering = replicas.filter((_, index) => told[index]);
    const isAlive = isMajority(answering, replicas) || (await isAliveUnlisted(ports, before.shard(shard), answering));
    const isBack = ({ replica }: ReplicaView) => change.kind === "replace_replica" && replica === change.replica;
    const problem =
      onlyIfUnreachable && answering.some(isBack)
        ? `shard ${shard}: the replica answers, so it is not replaced as dead`
        : majorityProblem(before.shard(shard), after.shard(shard), new Set(answering.map(({ name }) => name)), isAlive);
    if (problem !== undefined) return { status: "unavailable", problem };
  }
  const reply = await ports.publish(changed.topology, expectedEpoch);
  if (reply.status !== "ok") return reply;
  const concerned = new Map<string, ReplicaView>();
  for (const shard of concernedShards(changed.topology)) {
    // Includes the replicas that leave: one of them may be the leader.
    for (const view of [before, after]) {
      for (const replica of view.shard(shard)?.replicas ?? []) concerned.set(replica.name, replica);
    }
  }
  const told = await tellAll(ports.tell, [...concerned.values()], reply.topology.epoch);
  return { ...reply, unreachable: [...concerned.keys()].filter((_, index) => !told[index]) };
}

function isMajority(some: readonly ReplicaView[], all: readonly ReplicaView[]): boolean {
  return some.length >= quorumSize(all.length);
}

/**
 * Whether the answering replicas are a majority if voters that are no longer listed count too. Applies only to shards
 * whose replicas have changed before.
 */
async function isAliveUnlisted(
  ports: TopologyChangePorts,
  shard: ShardView | undefined,
  answering: readonly ReplicaView[],
): Promise<boolean> {
  if (shard?.former === undefined) return false;
  const answers = new Map<string, VoterStatus>();
  await Promise.all(
    answering.map(async (replica) => {
      const status = await ports.status(replica);
      if (status !== undefined) answers.set(replica.name, status);
    }),
  );
  return hasMajorityWithFormerVoters(shard, answers, (replica) => ports.status(replica));
}

/**
 * Returns the reason why a shard's replicas cannot be changed now, or undefined if they can. A change needs two
 * majorities.
 *
 * The first is a majority of the current group (`isAlive`), because this group has to adopt the change. Voters that are
 * no longer listed count too. If the shard is unused, the calls that check its replicas bootstrap its group. After the
 * change that would be impossible (`bootstrapMembership`).
 *
 * The second is a majority of the replicas that the new document would list. New replicas count as alive. Without this
 * majority, the group could never adopt the change, edges would ask only dead replicas, and every later change would be
 * refused.
 */
export function majorityProblem(
  before: ShardView | undefined,
  after: ShardView | undefined,
  answering: ReadonlySet<string>,
  isAlive: boolean,
): string | undefined {
  if (before === undefined || after === undefined) return undefined;
  const silent = before.replicas.filter(({ name }) => !answering.has(name));
  const count = before.replicas.length;
  if (!isAlive) {
    return `shard ${before.shard}: only ${count - silent.length} of ${count} replicas answer; a change needs a majority`;
  }
  const kept = after.replicas.filter(({ name }) => silent.some((replica) => replica.name === name));
  if (after.replicas.length - kept.length >= quorumSize(after.replicas.length)) return undefined;
  const numbers = kept.map(({ replica }) => replica).join(", ");
  return `shard ${before.shard}: replicas ${numbers} do not answer, so the new group of ${after.replicas.length} would have no majority; replace them first`;
}

/**
 * Wakes the source shards of unfinished moves. A source becomes quiescent if its target or the Directory does not
 * answer. Every request for the state of the moves calls this, so that they continue. `others`: further shards to wake.
 */
export async function tellSources(
  tell: TellReplica,
  topology: Topology,
  others: readonly number[] = [],
): Promise<void> {
  const view = new TopologyView(topology);
  const sources = [...(topology.moves ?? []), ...(topology.cancelled ?? [])].map(({ from }) => from);
  const replicas = [...new Set([...sources, ...others])].flatMap((shard) => view.shard(shard)?.replicas ?? []);
  await tellAll(tell, replicas, topology.epoch);
}

/** Numbers of the shards that are new or get other replicas, and of the sources of newly planned moves. */
function concernedShards({ epoch, shards, moves = [] }: Topology): ReadonlySet<number> {
  return new Set([
    ...shards.filter(({ since }) => since === epoch).map(({ shard }) => shard),
    ...moves.filter((move) => move.epoch === epoch).map(({ from }) => from),
  ]);
}

function tellAll(tell: TellReplica, replicas: readonly ReplicaView[], epoch: number): Promise<readonly boolean[]> {
  return Promise.all(replicas.map((replica) => tell(replica, epoch)));
}
