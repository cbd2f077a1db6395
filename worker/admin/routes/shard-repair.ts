// Repairs a shard that no intact replica can restore.

import { type Parsed, parsed, refused } from "../../../common/http/problem.ts";
import { pause } from "../../../common/time/in-time.ts";
import type { ReplicaStatus } from "../../../durable/wire/protocol.ts";
import type { AcceptedLoss, ShardRepairResult } from "../../../durable/wire/shard-repair.ts";
import { hasMajorityWithFormerVoters } from "../../../durable/wire/stubs/voters-alive.ts";
import { FORMER_REPLICAS_MAX } from "../../../routing/topology/topology-parser.ts";
import type { ShardView } from "../../../routing/topology/topology-view.ts";
import { replicaForShardRepair } from "../../health-check/diagnosis.ts";
import type { EdgeDeps } from "../../router/context.ts";
import { replicaReport } from "../../v1/status.ts";

/** Maximum number of calls for one repair. Each copies up to 128 parts, so the largest shard needs fewer. */
const CALLS_MAX = 400;
/** Maximum number of calls that may fail. One or two failures are normal, because the repair restarts the object. */
const FAILED_CALLS_MAX = 5;
const RETRY_MS = 200;
const LOST_RESULT = "the result did not arrive: the log event shard_repaired says whether data was lost";

/** Returns the statuses of the shard's listed replicas, or undefined if any of them does not answer. */
async function statusesOf(
  deps: EdgeDeps,
  { shard, replicas }: ShardView,
): Promise<readonly ReplicaStatus[] | undefined> {
  const reports = await Promise.all(replicas.map((placed) => replicaReport(deps, { ...placed, shard })));
  const statuses = reports.flatMap((report) => ("error" in report ? [] : [report]));
  return statuses.length === replicas.length ? statuses : undefined;
}

/**
 * Whether former replicas are a majority of the voters, and answer. Counts only those that the topology would still
 * name after one more replacement, because a new replica could not find the others.
 */
function hasFormerMajority(deps: EdgeDeps, shard: ShardView): Promise<boolean> {
  const former = shard.former?.slice(1 - FORMER_REPLICAS_MAX);
  return hasMajorityWithFormerVoters({ ...shard, former }, new Map(), async (placed) => {
    const report = await replicaReport(deps, { ...placed, shard: shard.shard });
    return "error" in report ? undefined : report;
  });
}

/** Returns why a new replica of this shard could not get the data, or undefined if no obstacle is known. */
export async function replacementProblem(deps: EdgeDeps, shard: ShardView): Promise<string | undefined> {
  const statuses = await statusesOf(deps, shard);
  if (statuses === undefined && shard.replicas.length === 1 && !(await hasFormerMajority(deps, shard)))
    return `the only replica of shard ${shard.shard} does not answer, so a new one could not get its data`;
  if (statuses === undefined || replicaForShardRepair(statuses) === undefined) return undefined;
  return `shard ${shard.shard} has no intact replica to copy: run \`npx halo-cache repair ${shard.shard}\` first`;
}

export async function repairShard(
  deps: EdgeDeps,
  shard: ShardView,
  accept: AcceptedLoss,
): Promise<Parsed<ShardRepairResult>> {
  const statuses = await statusesOf(deps, shard);
  if (statuses === undefined)
    return refused(
      "unavailable",
      "a replica is being repaired, or does not answer and may be intact; nothing was changed",
    );
  const chosen = replicaForShardRepair(statuses);
  const placed = shard.replicas.find(({ name }) => name === chosen?.name);
  if (placed === undefined)
    return refused("nothing-to-change", `shard ${shard.shard} has an intact replica, which restores any damaged one`);
  const term = Math.max(...statuses.map((status) => status.term));
  const index = Math.max(...statuses.flatMap(({ lastIndex, lostIndex = 0 }) => [lastIndex, lostIndex]));
  const address = { ...placed, shard: shard.shard };
  for (let calls = 0, failed = 0; calls < CALLS_MAX && failed < FAILED_CALLS_MAX; calls++) {
    const reply = await deps.replicas.repair(address, { to: placed.name, accept, term, index }).catch(() => undefined);
    if (reply?.status === "refused") return refused("repair-refused", `${reply.reason}; nothing was changed`);
    if (reply?.status === "repaired") {
      const { source, keys, lostSlots, lostEntries } = reply;
      return parsed({ source, keys, lostSlots, lostEntries });
    }
    if (reply?.status === "intact")
      return refused("unknown-outcome", `shard ${shard.shard} has been repaired, but ${LOST_RESULT}`);
    if (reply !== undefined) continue;
    failed += 1;
    await pause(RETRY_MS, deps.timers);
  }
  return refused(
    "unknown-outcome",
    `${placed.name} has not confirmed the shard repair: check the shard's status, and try again`,
  );
}
