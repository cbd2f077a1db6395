// The cron trigger's work (runner.ts): in each listed home, it runs the health check, and then lets the autopilot review
// the size of the cluster.

import { ExpectedError } from "../../common/expected-error.ts";
import { PLAN_LIMITS } from "../../common/plan-limits.ts";
import { reported } from "../../common/telemetry/error-log.ts";
import { log } from "../../common/telemetry/log.ts";
import { inTime } from "../../common/time/in-time.ts";
import { createTimers } from "../../common/time/timers.ts";
import { limitOf } from "../../durable/wire/health-protocol.ts";
import { createDirectoryClient } from "../../durable/wire/stubs/directory-client.ts";
import { homeOfCluster } from "../../routing/regions/homes.ts";
import { regionsIn } from "../../routing/regions/jurisdiction.ts";
import { mainHomeProblem } from "../../routing/topology/main-home.ts";
import type { Topology } from "../../routing/topology/topology.ts";
import { boundsOf } from "../../settings/cluster.ts";
import { settingsOfHome } from "../../settings/homes.ts";
import { readSettings, type Settings, type Variables } from "../../settings/read.ts";
import { type ShardBudget, shareOfHome } from "./budget.ts";
import { type HealthCheckResult, healthCheck } from "./health-check.ts";
import { healthCheckPorts } from "./ports.ts";
import { directoryRetry } from "./retries.ts";

/** The time for one attempt of the autopilot's review, which may measure every shard and place new ones. */
const REVIEW_ATTEMPT_MS = 30_000;
/** The time for all homes together. The platform ends a cron invocation after 15 minutes. */
export const ALL_HOMES_MS_MAX = 840_000;

/**
 * Examines the replicas, logs what is wrong, replaces failed ones, and moves apart voters that share a data centre.
 * `onBegun` is called when a Directory has answered.
 */
export async function runHealthCheck(env: Variables, withinMs = ALL_HOMES_MS_MAX, onBegun = () => {}): Promise<void> {
  try {
    await checkHomes(env, withinMs, onBegun);
  } catch (error) {
    throw reported(error, { operation: "healthCheck" });
  }
}

/** Throws if a setting is invalid. */
export function validSettings(env: Variables): Settings {
  const read = readSettings(env);
  if (!read.ok) throw new ExpectedError(read.problems.join("; "));
  return read.settings;
}

/** Checks one home after the other, because an isolate has few connections. Throws the first failure at the end. */
async function checkHomes(env: Variables, withinMs: number, onBegun: () => void): Promise<void> {
  const settings = validSettings(env);
  const timers = createTimers();
  const endsAt = timers.now() + withinMs;
  const main = readTopology(env, settings);
  const mainHome = (await main.catch(() => undefined))?.mainHome;
  const problem = mainHomeProblem(settings.HALO_HOME, mainHome);
  if (problem !== undefined && settings.HALO_HOME.length === 1) log.warn("home_misnamed", { problem });
  else if (problem !== undefined) log.error("invalid_configuration", { problem });
  // The main home still serves the requests that name no home, so it needs its health check even if the list is refused.
  const others = problem === undefined ? settings.HALO_HOME.slice(1).map(({ home }) => home) : [];
  const homes = [undefined, ...others];
  const first = others.length === 0 ? 0 : Math.floor(Math.random() * homes.length);
  const failures: unknown[] = [];
  for (const [index, home] of homes.entries()) {
    const budget = shareOfHome(settings.HALO_PLAN, index, homes.length, first);
    if (budget.examined === 0) continue;
    const own = settingsOfHome(settings, home);
    const topology = home === undefined ? main : readTopology(env, own);
    topology.then(onBegun, () => undefined);
    const checked = checkAndLog(env, own, topology, budget);
    if (others.length === 0) return checked;
    // If a check overruns its share of the remaining time, the next home's check starts while it is still running.
    const shareMs = (endsAt - timers.now()) / (homes.length - index);
    await within(checked, shareMs, `the health check of ${own.HALO_CLUSTER} did not end`).catch((error: unknown) => {
      log.error("health_check_failed", { cluster: own.HALO_CLUSTER });
      failures.push(error);
    });
  }
  if (failures.length > 0) throw failures[0];
}

/** Rejects if the Directory fails, or does not answer in time. */
function readTopology(env: Variables, { HALO_CLUSTER }: Settings): Promise<Topology> {
  return directoryRetry(createTimers(), HALO_CLUSTER)(createDirectoryClient(env, HALO_CLUSTER).read);
}

/** Settles like `work`, or rejects after `ms`. */
async function within<T>(work: Promise<T>, ms: number, problem: string): Promise<T> {
  return inTime(work, ms, createTimers(), (error) => Promise.reject(error ?? new ExpectedError(`${problem} in time`)));
}

async function checkAndLog(
  env: Variables,
  settings: Settings,
  topology: Promise<Topology>,
  budget: ShardBudget,
): Promise<void> {
  const { HALO_CLUSTER: cluster, HALO_STANDBY: standby } = settings;
  const hasRowQuota = PLAN_LIMITS[settings.HALO_PLAN].rowsWrittenPerDay !== null;
  const options = { regions: regionsIn(settings.HALO_JURISDICTION), budget, standby, hasRowQuota };
  const result = await healthCheck(healthCheckPorts(env, cluster, topology, budget), options).catch(notBegun);
  const { unreachable, faulty, underReplicated, cannotCommit, diverged, replaced, isUnrecorded } = result;
  for (const found of diverged) log.error("replicas_diverged", { ...found, home: homeOfCluster(cluster) });
  for (const { name, fault } of faulty) log.error("replica_faulty", { replica: name, fault });
  for (const blocked of cannotCommit) log.error("shard_cannot_commit", { ...blocked, home: homeOfCluster(cluster) });
  log.info("health_check", {
    home: homeOfCluster(cluster),
    unreachable: unreachable.length,
    faulty: faulty.length,
    underReplicated: underReplicated.length,
    cannotCommit: cannotCommit.length,
    replaced,
    unrecorded: isUnrecorded,
  });
  const ask = directoryRetry(createTimers(), cluster, REVIEW_ATTEMPT_MS);
  await ask(() => createDirectoryClient(env, cluster).reviewSize(boundsOf(settings))).catch((error: unknown) => {
    // A Directory at a storage limit cannot publish, and the health check has reported the limit.
    if (limitOf(error) === undefined) throw error;
  });
}

type Findings = Pick<
  HealthCheckResult,
  "unreachable" | "faulty" | "underReplicated" | "cannotCommit" | "diverged" | "replaced" | "isUnrecorded"
>;

/**
 * Turns a storage limit into a finding, and rethrows any other error. At such a limit, the Directory of a new cluster
 * cannot store its first topology, so no shard can start.
 */
function notBegun(error: unknown): Findings {
  if (limitOf(error) === undefined) throw error;
  const cannotCommit = [{ shard: 0, reason: "the Directory cannot store the first topology" }];
  return { unreachable: [], faulty: [], underReplicated: [], cannotCommit, diverged: [], isUnrecorded: true };
}
