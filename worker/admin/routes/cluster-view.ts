// Builds the view of the cluster for operators, from the Directory's topology and the status of every replica. A
// replica that does not answer is listed with the reason. Asking for a status wakes no quiescent group.

import { describeConsistency } from "../../../common/http/consistency.ts";
import { isolateId } from "../../../common/isolate.ts";
import { inTime } from "../../../common/time/in-time.ts";
import { VERSION } from "../../../common/version.ts";
import type { BlockedShard, FaultyReplica, HealthView, ReplicaFault } from "../../../durable/wire/health-protocol.ts";
import { addedHits } from "../../../durable/wire/hit-counts.ts";
import type { ReplicaStatus } from "../../../durable/wire/protocol.ts";
import { hexHasSlot } from "../../../routing/slots.ts";
import type { Topology } from "../../../routing/topology/topology.ts";
import {
  type ShardView as ListedShard,
  type ReplicaView as Placed,
  TopologyView,
} from "../../../routing/topology/topology-view.ts";
import { agreementOf } from "../../health-check/agreement.ts";
import { reportedFault } from "../../health-check/diagnosis.ts";
import { underReplicated } from "../../health-check/health-check.ts";
import type { EdgeDeps } from "../../router/context.ts";
import type { ReplicaAddress } from "../../shards/ports.ts";
import { accountStorageOf } from "../../telemetry/account-storage.ts";
import { healthReport, type ReplicaReport, replicaReport, STATUS_DEADLINE_MS } from "../../v1/status.ts";
import type { ClusterView, ReplicaView, ShardView } from "../admin-schemas.ts";
import { progressOf } from "../move-progress.ts";
import { erasureOf } from "../overdue.ts";

/** The data that a view is built from. */
interface Findings {
  readonly view: TopologyView;
  /** The report of each replica, by its name. */
  readonly reports: ReadonlyMap<string, ReplicaReport>;
  /** The health of the replicas, as the Directory knows it. Null: the Directory did not answer. */
  readonly health: HealthView | null;
  /** What an examination has found just now. Absent: the view shows what the last health check has found. */
  readonly examined?: Examined | undefined;
}

export interface Examined {
  readonly faulty: readonly Pick<FaultyReplica, "name" | "fault">[];
  readonly cannotCommit: readonly BlockedShard[];
}

export async function readClusterView(deps: EdgeDeps, examined?: Examined): Promise<ClusterView> {
  const [topology, health] = await Promise.all([readTopology(deps), healthReport(deps)]);
  const options = { wantsColo: true, wantsStates: true, isolate: isolateId() } as const;
  const reports = await Promise.all(addressesIn(topology).map((address) => replicaReport(deps, address, options)));
  const byName = new Map(reports.map((report) => [report.name, report]));
  const statuses = topology.shards.map((shard) => ({ shard, answers: answersOf(shard, byName) }));
  const byShard = topology.shards.map(({ replicas }) => replicas.flatMap(({ name }) => byName.get(name) ?? []));
  return {
    version: VERSION,
    jurisdiction: deps.settings.HALO_JURISDICTION,
    mainHome: topology.topology.mainHome,
    started: health?.started && { recordedAt: health.started.atMs, formerCluster: health.started.formerCluster },
    decisions: health ? (health.decisions ?? []) : undefined,
    shardRange: deps.settings.HALO_SHARDS,
    accountStorage: accountStorageOf(deps, byShard),
    defaults: {
      consistency: describeConsistency(deps.settings.HALO_DEFAULT_CONSISTENCY),
      balance: deps.settings.HALO_BALANCE,
    },
    recordedAt: deps.now(),
    background: { paused: health?.pausedUntilMs !== undefined, resumesAt: health?.pausedUntilMs ?? null },
    erasure: health ? erasureOf({ topology: topology.topology, statuses, health, nowMs: deps.now() }) : undefined,
    ...clusterViewOf({ view: topology, reports: byName, health, examined }),
  };
}

/**
 * Returns the Directory's topology, and installs it in this edge. If the Directory does not answer, returns the edge's
 * own, which may list no moves.
 */
export async function readTopology({ admin, topology, timers }: EdgeDeps): Promise<TopologyView> {
  // Compares with the epoch from before the read. During a resize, the edge may learn a newer one meanwhile, and its
  // topology without moves would make the resize look finished.
  const { epoch } = topology.view;
  const document = await inTime(admin.read(), STATUS_DEADLINE_MS, timers);
  topology.maybeInstall(document);
  return document === undefined || document.epoch < epoch ? topology.view : new TopologyView(document);
}

/** The field of that name in the views. The figures of an earlier release may always include dead rows. */
export function isUpperBound({ mayHaveDeadRows = true }: ReplicaStatus): true | undefined {
  return mayHaveDeadRows || undefined;
}

/** Returns the addresses of all replicas that the topology lists. */
export function addressesIn({ shards }: TopologyView): readonly ReplicaAddress[] {
  return shards.flatMap(({ shard, replicas }) => replicas.map((placed) => ({ ...placed, shard })));
}

/** Builds the part of the view that depends only on the findings. */
function clusterViewOf({ view, reports, health, examined = health?.healthCheck }: Findings) {
  const { topology, epoch } = view;
  const unreachable = new Set(health?.healthCheck?.unreachable.map(({ name }) => name));
  const faults = faultsAmong(reports, examined);
  // A diverged replica still votes, so its shard is not under-replicated.
  const diverged = new Set(view.shards.flatMap((listed) => divergedAmong(listed, reports, health)));
  const shards = view.shards.map((listed) => ({
    ...shardViewOf(listed, topology, reports, { unreachable, faults, diverged }),
    cannotCommit: examined?.cannotCommit.find(({ shard }) => shard === listed.shard)?.reason,
  }));
  return {
    cluster: topology.cluster,
    epoch,
    moves: { ...progressOf(topology), ...waitingAmong(view, reports) },
    hits: addedHits([...reports.values()].flatMap((report) => ("error" in report ? [] : report.hits))),
    underReplicated: view.shards.flatMap((shard) =>
      underReplicated({ shard, answers: answersOf(shard, reports), faults }),
    ),
    ...ownershipAmong(view, reports),
    shards,
  };
}

/** What is known to be wrong with replicas, by name. */
interface Failures {
  readonly unreachable: ReadonlySet<string>;
  readonly faults: ReadonlyMap<string, ReplicaFault>;
  readonly diverged: ReadonlySet<string>;
}

/**
 * Returns the names of the replicas whose data differs. If no majority agrees, any of the compared replicas may be
 * wrong, so all are returned.
 *
 * The replicas of a busy shard may answer at different log indexes, and then cannot be compared. So a replica that the
 * health check has reported stays listed until it agrees in a comparison at the same index or a later one.
 */
function divergedAmong(listed: ListedShard, reports: Findings["reports"], health: HealthView | null): string[] {
  const replicas = Array.from(answersOf(listed, reports), ([name, { states = [] }]) => ({ name, states }));
  const { index = 0, agreeing = [], differing = [] } = agreementOf(replicas) ?? {};
  const recorded = health?.healthCheck?.diverged.find(({ shard }) => shard === listed.shard);
  const standing = recorded?.differing.filter((name) => index < recorded.index || !agreeing.includes(name)) ?? [];
  return [...standing, ...differing, ...(agreeing.length > differing.length ? [] : agreeing)];
}

/**
 * Combines the faults that replicas report with those that the examination has found, because a replica may have missed
 * or forgotten a fault. For damage and lost entries, only the replica's own report counts.
 */
function faultsAmong(reports: Findings["reports"], examined: Examined | undefined): Failures["faults"] {
  const found = (examined?.faulty ?? []).filter(({ fault }) => fault !== "lost_entries" && fault !== "damaged");
  const faults = new Map(found.map(({ name, fault }) => [name, fault]));
  for (const [name, report] of reports) {
    const fault = "error" in report ? undefined : reportedFault(report);
    if (fault !== undefined) faults.set(name, fault);
  }
  return faults;
}

/**
 * Compares the slots that the shards' logs own with the topology. Slots that are moving, and silent shards, are
 * skipped.
 *
 * Slots that have moved are compared only on a leader that has applied its whole log. A replica that lags, or has
 * hibernated and forgotten its commit index, may not have applied the last move yet.
 */
function ownershipAmong(view: TopologyView, reports: Findings["reports"]): Pick<ClusterView, "ownership"> {
  const { slots, moves = [], cancelled = [] } = view.topology;
  const moving = new Set([...moves, ...cancelled].map(({ slot }) => slot));
  const resting = [...slots.keys()].filter((slot) => !moving.has(slot));
  const differences = view.shards.flatMap((listed) => {
    const statuses = [...answersOf(listed, reports).values()];
    const best = leaderAmong(statuses) ?? statuses.toSorted((one, other) => other.appliedIndex - one.appliedIndex)[0];
    if (best?.ownedSlots === undefined) return [];
    const { appliedIndex, lastIndex, ownedSlots, role } = best;
    const isCurrent = role === "leader" && appliedIndex === lastIndex;
    return resting
      .filter((slot) => isCurrent || view.movedAt(slot) === 0)
      .map((slot) => ({ slot, isOwned: hexHasSlot(ownedSlots, slot) }))
      .filter(({ slot, isOwned }) => isOwned !== (slots[slot] === listed.shard));
  });
  const slotsWith = (owned: boolean) =>
    [...new Set(differences.flatMap(({ slot, isOwned }) => (isOwned === owned ? [slot] : [])))].sort((a, b) => a - b);
  const [unowned, conflicting] = [slotsWith(false), slotsWith(true)];
  return unowned.length + conflicting.length === 0 ? {} : { ownership: { unowned, conflicting } };
}

/** Returns the moves that wait until their source shard is repaired. Its leader reports them. */
function waitingAmong(view: TopologyView, reports: Findings["reports"]): Pick<ClusterView["moves"], "waiting"> {
  const waiting = view.shards.flatMap((listed) => {
    const leader = leaderAmong([...answersOf(listed, reports).values()]);
    return (leader?.moves?.waiting ?? []).map(({ slot, to, reason }) => ({ slot, from: listed.shard, to, reason }));
  });
  return waiting.length === 0 ? {} : { waiting };
}

function shardViewOf(
  listed: ListedShard,
  { slots, moves = [] }: Topology,
  reports: Findings["reports"],
  failures: Failures,
): ShardView {
  const { shard, replicas } = listed;
  const owned = slots.filter((owner) => owner === shard).length;
  const leaving = moves.filter(({ from }) => from === shard).length;
  const statuses = [...answersOf(listed, reports).values()];
  const leader = leaderAmong(statuses);
  // Without a leader, the replica with the highest commit index has the latest state of the shard.
  const best =
    leader ??
    statuses.toSorted((one, other) => other.commitIndex - one.commitIndex || other.lastIndex - one.lastIndex)[0];
  return {
    shard,
    slots: owned,
    state: owned === 0 ? "empty" : leaving === owned ? "draining" : "active",
    leader: leader?.name ?? null,
    term: best?.term ?? null,
    keys: best?.keys ?? 0,
    bytes: best?.bytes ?? 0,
    capacity: best?.capacity,
    isUpperBound: best && isUpperBound(best),
    standby: standbyAmong(statuses),
    replicas: replicas.map((placed) => replicaViewOf(shard, placed, reports.get(placed.name), leader, failures)),
  };
}

/**
 * Returns the standby's status from the replica that reports the greatest lag, because each replica knows only of the
 * writes that it has stored itself.
 */
function standbyAmong(statuses: readonly ReplicaStatus[]): ReplicaStatus["standby"] {
  return statuses.flatMap(({ standby }) => standby ?? []).toSorted((one, other) => other.behindMs - one.behindMs)[0];
}

function answersOf({ replicas }: ListedShard, reports: Findings["reports"]): ReadonlyMap<string, ReplicaStatus> {
  const answers = new Map<string, ReplicaStatus>();
  for (const { name } of replicas) {
    const report = reports.get(name);
    if (report !== undefined && !("error" in report)) answers.set(name, report);
  }
  return answers;
}

/** Returns the leader with the highest term. A deposed leader may still report that it leads. */
function leaderAmong(statuses: readonly ReplicaStatus[]): ReplicaStatus | undefined {
  return statuses.filter(({ role }) => role === "leader").toSorted((one, other) => other.term - one.term)[0];
}

function replicaViewOf(
  shard: number,
  { name, replica, generation, region }: Placed,
  report: ReplicaReport | undefined,
  leader: ReplicaStatus | undefined,
  { unreachable, faults, diverged }: Failures,
): ReplicaView {
  const placed = { name, shard, replica, generation, region };
  if (report === undefined || "error" in report) {
    const health = unreachable.has(name) ? "dead" : "suspect";
    return { ...placed, ...NOTHING_KNOWN, health, error: report?.error ?? "was not asked" };
  }
  const { role, term, firstIndex, lastIndex, commitIndex, appliedIndex, checkpointIndex } = report;
  const fault = faults.get(name) ?? (diverged.has(name) ? "diverged" : undefined);
  return {
    ...placed,
    colo: report.colo ?? null,
    isolate: report.isolate ?? null,
    health: fault === undefined ? "alive" : "faulty",
    fault,
    damagedSlots: report.damagedSlots && [...report.damagedSlots],
    volumeLow: report.isVolumeLow,
    databaseFull: report.isFull || undefined,
    accountFull: report.isAccountFull,
    error: null,
    role,
    term,
    firstIndex,
    lastIndex,
    commitIndex,
    appliedIndex,
    checkpointIndex,
    // The two replicas answered at different moments, so the difference can be negative.
    lag: leader === undefined ? null : Math.max(0, leader.commitIndex - appliedIndex),
    keys: report.keys,
    transactions: report.transactions,
    format: report.format,
    logBytes: report.logBytes,
    bytes: report.bytes,
    isUpperBound: isUpperBound(report),
    quiesced: report.quiesced,
    leaseRemainingMs: report.leaseRemainingMs,
    counters: report.counters,
  };
}

const NOTHING_KNOWN = {
  colo: null,
  isolate: null,
  role: null,
  term: null,
  firstIndex: null,
  lastIndex: null,
  commitIndex: null,
  appliedIndex: null,
  checkpointIndex: null,
  lag: null,
  keys: null,
  logBytes: null,
  bytes: null,
  quiesced: null,
  leaseRemainingMs: null,
  counters: null,
} as const;
