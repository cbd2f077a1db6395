// Kills two of three machines. The remaining machine must refuse writes clearly, continue to answer `eventual` reads,
// and lose no acknowledged write. Then one of the killed machines is restarted, and writes must resume. Finally, the other
// one is restarted.

import { HttpConnection } from "../../../tools/load/http-connection.ts";
import { readStatus } from "../../../tools/local/status.ts";
import type { RegionCluster } from "../../../tools/local/supervisor.ts";
import { until } from "../../../tools/local/until.ts";
import type { History } from "./history.ts";
import { type Load, pathOf, refusalOf, target } from "./load.ts";
import {
  allShards,
  commitIndexes,
  untilCaughtUp,
  untilLeadingMachine,
  untilNextSuccess,
  untilSteady,
} from "./rounds.ts";

/**
 * The timeout of a write that must be refused. It exceeds the edge's deadline, so that the refusal comes from the
 * cluster.
 */
const REFUSAL_TIMEOUT_MS = 10_000;
const EVENTUAL_READS = 10;
const STEP_TIMEOUT_MS = 30_000;

export interface MinorityResult {
  /** For each shard, the status and problem type of the reply to a write. */
  readonly refusals: readonly string[];
  readonly refusedAfterMs: number;
  /** The time from the restart of one machine until every shard accepted writes. */
  readonly resumedMs: number;
}

export async function runMinority(cluster: RegionCluster, history: History, load: Load): Promise<MinorityResult> {
  await untilSteady(history);
  const status = await readStatus(cluster);
  const { machine: first } = await untilLeadingMachine(cluster);
  const second = cluster.machines.find((machine) => machine !== first);
  if (second === undefined) throw new Error("a minority needs at least three machines");
  const expected = commitIndexes(status);
  load.majority = "returning";
  await Promise.all([cluster.kill(first), cluster.kill(second)]);
  load.majority = "absent";

  const askedMs = performance.now();
  const refusals = await Promise.all(load.spareKeys.map((key) => refusalOfWrite(cluster, key)));
  const refusedAfterMs = performance.now() - askedMs;
  await untilEventualReads(history);

  const returnMs = performance.now();
  load.majority = "returning";
  await cluster.restart(first);
  await untilNextSuccess(history, allShards(history));
  const resumedMs = performance.now() - returnMs;
  await untilCaughtUp(cluster, first, expected);
  await cluster.restart(second);
  await untilCaughtUp(cluster, second, expected);
  load.majority = "present";
  await untilSteady(history);
  return { refusals, refusedAfterMs, resumedMs };
}

/** Whether the reply says that there is no quorum, or that the outcome of the write is unknown. */
export function isClearRefusal(refusal: string): boolean {
  return refusal === "503 /problems/unavailable" || refusal === "503 /problems/unknown-outcome";
}

async function refusalOfWrite(cluster: RegionCluster, key: string): Promise<string> {
  const connection = new HttpConnection(target(cluster), { timeoutMs: REFUSAL_TIMEOUT_MS });
  const outcome = await connection.request({ method: "PUT", path: pathOf(key), body: "written without a majority" });
  connection.close();
  return refusalOf(outcome);
}

async function untilEventualReads(history: History): Promise<void> {
  const before = allShards(history).map((shard) => history.count(shard, "eventual"));
  await until(
    "eventual reads go on in every shard",
    () => before.every((count, shard) => history.count(shard, "eventual") >= count + EVENTUAL_READS),
    { timeoutMs: STEP_TIMEOUT_MS },
  );
}
