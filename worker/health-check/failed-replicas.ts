// Replaces replicas that have been unreachable or faulty for REPLACE_AFTER_MS, if their shard can commit without them.
// A health check does so in all shards that it has examined, but for only one replica of each. Platform-free.

import type { HealthCheckRecord, UnreachableReplica } from "../../durable/wire/health-protocol.ts";
import { type ShardToPlace, searchPlacement } from "../../durable/wire/stubs/placement-search.ts";
import { hasMajorityWithFormerVoters, newestStatus } from "../../durable/wire/stubs/voters-alive.ts";
import { homeOf, isSpread, nearestUnusedRegion } from "../../routing/regions/home.ts";
import { REGIONS, type Region } from "../../routing/regions/region.ts";
import { quorumSize } from "../../routing/topology/quorum.ts";
import { memberId } from "../../routing/topology/replica-name.ts";
import type { Topology } from "../../routing/topology/topology.ts";
import type { ReplicaView, ShardView } from "../../routing/topology/topology-view.ts";
import { isStorageFault } from "./diagnosis.ts";
import type { Examination, ShardStatuses } from "./examination.ts";
import { type ReplacementPorts, type Replacer, siteOf } from "./replacement.ts";

/**
 * How long a replica must have failed before it is replaced: three health checks in a row, at one every ten minutes.
 * A deployment, a storage stall and a relocation by the platform all end sooner.
 */
export const REPLACE_AFTER_MS = 900_000;

export interface FailedReplicaOptions {
  /** Default: REPLACE_AFTER_MS. Tests shorten it. */
  readonly replaceAfterMs?: number | undefined;
  /** The regions in which a new replica may be placed. Default: all. */
  readonly regions?: readonly Region[] | undefined;
}

/** A replica that is due to be replaced. */
interface Loss {
  readonly checked: Examination;
  readonly lost: ReplicaView;
  readonly failedMs: number;
  /** The region of its successor. */
  readonly region: Region;
}

/** Replaces at most one failed replica in each examined shard. Rejects if the Directory does not answer. */
export async function replaceFailedReplicas(
  ports: ReplacementPorts,
  replacer: Replacer,
  { replaceAfterMs = REPLACE_AFTER_MS, regions }: FailedReplicaOptions,
  found: HealthCheckRecord,
  statuses: readonly Examination[],
  topology: Topology,
): Promise<void> {
  const { atMs } = found;
  const failing = failingIn(found).toSorted((left, right) => left.sinceMs - right.sinceMs);
  const lossIn = async (checked: Examination): Promise<Loss[]> => {
    for (const { name, sinceMs } of hasLearner(checked) ? [] : failing) {
      const lost = checked.shard.replicas.find((replica) => replica.name === name);
      if (lost === undefined || atMs - sinceMs < replaceAfterMs * backoffOf(checked, lost)) continue;
      if (isBusyLeader(checked, lost) || !(await isReplaceable(ports, checked, lost))) continue;
      const region = successorRegion(lost, checked.shard, statuses, regions);
      return [{ checked, lost, failedMs: atMs - sinceMs, region }];
    }
    return [];
  };
  const losses: Loss[] = [];
  for (const checked of statuses) losses.push(...(await lossIn(checked)));
  const successors = (await searchPlacement(ports, topology, losses.flatMap(shardsToPlace))).flat();
  for (const { checked, lost, failedMs, region } of losses) {
    const { shard } = checked.shard;
    const { replica, name } = lost;
    const chosen = successors.find((object) => object?.shard === shard && object.replica === replica);
    const fault = checked.faults.get(name);
    const failure = fault === undefined ? "it did not answer" : `it was faulty (${fault})`;
    const decision = {
      action: `replaced replica ${replica} of shard ${shard} by one in ${chosen?.dataCentre ?? region}`,
      reason: `${failure} for ${Math.round(failedMs / 60_000)} minutes`,
    };
    const replacement = { shard, replica, region, ...(chosen && { candidate: chosen.generation }) };
    await replacer.replace(checked.shard, replacement, decision, { onlyIfUnreachable: fault === undefined });
  }
}

/**
 * Returns the factor by which the wait before replacing `lost` is extended. It doubles with each consecutive successor
 * that has never become a voter. New objects evidently do not help then, and each one lengthens the list of former
 * replicas, which drops its oldest entries.
 */
function backoffOf({ shard: { former = [] }, answers }: ShardStatuses, lost: ReplicaView): number {
  const { voters = [] } = newestStatus(answers) ?? {};
  const predecessors = former.filter(({ replica }) => replica === lost.replica);
  const voter = predecessors.findLastIndex((predecessor) => voters.includes(memberId(predecessor)));
  return voter === -1 ? 1 : 2 ** (predecessors.length - 1 - voter);
}

/**
 * Whether `lost` is a leader that only seems to have failed, because calls to it queue behind its load. Replacing it
 * would only move that load to the next leader.
 */
function isBusyLeader({ answers }: ShardStatuses, lost: ReplicaView): boolean {
  const own = answers.get(lost.name);
  if (own !== undefined) return own.role === "leader" && own.isOverloaded === true;
  const { hearsLeader, leader, voters = [] } = newestStatus(answers) ?? {};
  // Checks that `lost` votes, because a successor has the same replica number as its predecessor, which may still lead.
  return hearsLeader === true && leader === lost.replica && voters.includes(memberId(lost));
}

/**
 * Returns the input for a placement search, which finds a successor apart from the other voters. Otherwise a later
 * placement might have to copy the shard again. The list is empty if the other voters do not know where they run, or if
 * the successor goes to another region than the lost replica.
 */
function shardsToPlace({ checked: { shard, answers }, lost, region }: Loss): ShardToPlace[] {
  const voters = shard.replicas
    .map((replica) =>
      replica === lost ? replica : { ...replica, site: siteOf(answers.get(replica.name)), stays: true },
    )
    .filter((voter) => !("site" in voter) || voter.site !== undefined);
  return region === lost.region && voters.length > 1 ? [{ shard: shard.shard, voters }] : [];
}

/** Whether a healthy listed replica does not vote yet. No other replica of its shard is replaced until it does. */
export function hasLearner({ shard, answers, faults }: ShardStatuses): boolean {
  const { voters = [] } = newestStatus(answers) ?? {};
  const healthy = shard.replicas.filter(({ name }) => answers.has(name) && !faults.has(name));
  return voters.length > 0 && healthy.some((replica) => !voters.includes(memberId(replica)));
}

/**
 * Returns the failing replicas that a replacement may fix. It cannot fix an exhausted quota, which is the account's.
 */
export function failingIn({ unreachable, faulty }: HealthCheckRecord): readonly UnreachableReplica[] {
  return [...unreachable, ...faulty.filter(({ fault }) => fault !== "quota")];
}

/** Whether the shard can add a successor of `lost` to its group, and whether that would help. */
async function isReplaceable(ports: ReplacementPorts, checked: Examination, lost: ReplicaView): Promise<boolean> {
  const { shard, answers, faults, commitProblem } = checked;
  const others = new Map([...answers].filter(([name]) => name !== lost.name && !isStorageFault(faults.get(name))));
  if (commitProblem !== undefined || !(await hasMajority(ports, shard, others))) return false;
  const fault = faults.get(lost.name);
  // A successor would share the account's storage, and need more of it.
  if (fault === "full" && checked.isAccountFull === true) return false;
  // If the same data fills another replica too, it would also fill the successor.
  if (fault === "full") return ![...others.values()].some(({ isFull }) => isFull === true);
  if (fault !== undefined) return true;
  // An unreachable replica is replaced only if a healthy one reports that it does not reach it either. Otherwise the
  // health check itself may be cut off.
  const pinger = shard.replicas.find(({ name }) => answers.has(name) && !faults.has(name));
  return pinger !== undefined && (await ports.reaches(pinger, memberId(lost))) === false;
}

/**
 * Whether a majority of the listed replicas and a majority of the voters answer; the two sets differ while members
 * change. If too few listed replicas are left, the voters that are no longer listed may still make up a majority.
 */
async function hasMajority(
  { status }: ReplacementPorts,
  shard: ShardView,
  answers: ShardStatuses["answers"],
): Promise<boolean> {
  const voters = newestStatus(answers)?.voters ?? [];
  const answering = shard.replicas.filter(({ name }) => answers.has(name));
  const voting = answering.filter((replica) => voters.includes(memberId(replica)));
  if (answering.length >= quorumSize(shard.replicas.length) && voting.length >= quorumSize(voters.length)) return true;
  return hasMajorityWithFormerVoters(shard, answers, status);
}

/**
 * Region for the replacement of a lost replica: the shard's home, or the region of the lost one if the replicas are
 * spread. If no replica answers there, it is the nearest region in which the shard has no replica.
 */
export function successorRegion(
  lost: Pick<ReplicaView, "region">,
  shard: Pick<ShardView, "replicas">,
  statuses: readonly { readonly shard: ShardView; readonly answers: ReadonlyMap<string, unknown> }[],
  allowed: readonly Region[] = REGIONS,
): Region {
  const preferred = isSpread([shard]) ? lost.region : homeOf(shard.replicas);
  const isReached = statuses.some(({ shard: { replicas }, answers }) =>
    replicas.some(({ region, name }) => region === preferred && answers.has(name)),
  );
  return isReached ? preferred : nearestUnusedRegion(preferred, shard.replicas, allowed);
}
