// One failure round. The leading machine is killed together with the process that would respawn it, or is frozen, or
// loses only its workerd. Then the machine returns, and the round ends when it has caught up. Every step waits for a
// condition, never for a fixed time.

import { type Machine, machineOf } from "../../../tools/local/machines.ts";
import { answeringReplicas, type ClusterStatus, leaderOf, readStatus } from "../../../tools/local/status.ts";
import type { RegionCluster } from "../../../tools/local/supervisor.ts";
import { until } from "../../../tools/local/until.ts";
import { type History, LOWER_LEVELS, type Series } from "./history.ts";

export type Failure = "kill" | "freeze" | "workerd";

export interface RoundResult {
  readonly failure: Failure;
  readonly machine: Machine;
  /** Shards whose leader was on the machine. */
  readonly shards: readonly number[];
  /**
   * The longest time without a successful write from the failure until the restart of the machine, in the worst shard.
   */
  readonly writeGapMs: number;
  /** Like `writeGapMs`, for strong reads. */
  readonly strongGapMs: number;
  /** Like `writeGapMs`, for reads below `strong`. The level with the longest gap counts. */
  readonly lowerGapMs: number;
  /** The gap of the same clients just before the failure, for comparison with `lowerGapMs`. */
  readonly steadyLowerGapMs: number;
  /** The longest time without a successful write from the restart until the machine had caught up. */
  readonly rejoinWriteGapMs: number;
  /** Like `rejoinWriteGapMs`, for reads below `strong`. */
  readonly rejoinLowerGapMs: number;
  /** Time from the failure until every affected shard had another leader and accepted writes. */
  readonly resumedMs: number;
  /**
   * The time from the restart until every replica of the machine had applied everything that was committed before the
   * restart.
   */
  readonly caughtUpMs: number;
}

/** The timeout of a step. It only ends a run that hangs. LIMITS in report.ts judges the gaps. */
const STEP_TIMEOUT_MS = 60_000;
const STATUS_EVERY_MS = 100;
/** How many operations of each kind must succeed in every shard before the load counts as steady. */
const STEADY_SUCCESSES = 10;
/**
 * How many operations of each kind must succeed before the round causes its failure. They take about as long as the
 * observation of the failure.
 */
const BEFORE_SUCCESSES = 30;

export async function runRound(cluster: RegionCluster, history: History, failure: Failure): Promise<RoundResult> {
  const steadyMs = performance.now();
  await untilSteady(history, BEFORE_SUCCESSES);
  const { machine, shards } = await untilLeadingMachine(cluster);
  const startMs = performance.now();
  await strike(cluster, machine, failure);
  // A respawned workerd may become leader again, so this failure only requires that writes continue.
  if (failure !== "workerd") await untilOtherLeaders(cluster, machine, shards);
  await untilNextSuccess(history, shards);
  const resumedMs = performance.now() - startMs;
  await untilSteady(history);

  const returnMs = performance.now();
  const expected = commitIndexes(await readStatus(cluster));
  if (failure === "kill") await cluster.restart(machine);
  if (failure === "freeze") cluster.thaw(machine);
  await untilCaughtUp(cluster, machine, expected);
  const endMs = performance.now();
  await untilSteady(history);

  const gap = (series: Series, fromMs: number, toMs: number) =>
    Math.max(...allShards(history).map((shard) => history.longestGap(shard, series, fromMs, toMs)));
  const lowerGap = (fromMs: number, toMs: number) => Math.max(...LOWER_LEVELS.map((level) => gap(level, fromMs, toMs)));
  return {
    failure,
    machine,
    shards,
    writeGapMs: gap("write", startMs, returnMs),
    strongGapMs: gap("strong", startMs, returnMs),
    lowerGapMs: lowerGap(startMs, returnMs),
    steadyLowerGapMs: lowerGap(steadyMs, startMs),
    rejoinWriteGapMs: gap("write", returnMs, endMs),
    rejoinLowerGapMs: lowerGap(returnMs, endMs),
    resumedMs,
    caughtUpMs: endMs - returnMs,
  };
}

export async function strike(cluster: RegionCluster, machine: Machine, failure: Failure): Promise<void> {
  switch (failure) {
    case "kill":
      return await cluster.kill(machine);
    case "workerd":
      return await cluster.killWorkerdOnly(machine);
    case "freeze":
      cluster.freeze(machine);
  }
}

/** Race: on a busy machine, one status may show no leader, because of an election or a late reply. */
export function untilLeadingMachine(cluster: RegionCluster): Promise<ReturnType<typeof leadingMachine>> {
  return until("a shard has a leader", async () => leadingMachine(await readStatus(cluster), cluster.machines), {
    timeoutMs: STEP_TIMEOUT_MS,
  });
}

/** Returns the machine that leads the most shards, and these shards. Throws if no shard has a leader. */
function leadingMachine(
  status: ClusterStatus,
  machines: readonly Machine[],
): { machine: Machine; shards: readonly number[] } {
  const led = machines.map((machine) => ({
    machine,
    shards: status.shards.map(({ shard }) => shard).filter((shard) => leadingOn(machines, status, shard) === machine),
  }));
  const [most] = led.sort((one, other) => other.shards.length - one.shards.length);
  if (most === undefined || most.shards.length === 0) throw new Error("no shard has a leader");
  return most;
}

/** Returns the machine of the shard's leader. */
function leadingOn(machines: readonly Machine[], status: ClusterStatus, shard: number): Machine | undefined {
  const leader = leaderOf(status, shard);
  return leader && machineOf(machines, leader);
}

export function allShards(history: History): readonly number[] {
  return Array.from({ length: history.shards }, (_, shard) => shard);
}

/** Waits until every client of every shard has had `successes` further successes. */
export async function untilSteady(history: History, successes = STEADY_SUCCESSES): Promise<void> {
  const series = ["write", "strong", ...LOWER_LEVELS] as const;
  const counts = () => allShards(history).flatMap((shard) => series.map((name) => history.count(shard, name)));
  const before = counts();
  await until("all clients get through", () => counts().every((count, at) => count >= (before[at] ?? 0) + successes), {
    timeoutMs: STEP_TIMEOUT_MS,
  });
}

export async function untilOtherLeaders(
  cluster: RegionCluster,
  machine: Machine,
  shards: readonly number[],
): Promise<void> {
  await until(
    `shards ${shards.join(", ")} have a leader on another machine than ${machine}`,
    async () => {
      const status = await readStatus(cluster);
      return shards.every((shard) => {
        const leading = leadingOn(cluster.machines, status, shard);
        return leading !== undefined && leading !== machine;
      });
    },
    { timeoutMs: STEP_TIMEOUT_MS, everyMs: STATUS_EVERY_MS },
  );
}

/** Waits until each of the shards has acknowledged another write. */
export async function untilNextSuccess(history: History, shards: readonly number[]): Promise<void> {
  const nowMs = performance.now();
  await until(
    `writes resume in shards ${shards.join(", ")}`,
    () => shards.every((shard) => history.lastSuccess(shard, "write") > nowMs),
    { timeoutMs: STEP_TIMEOUT_MS, everyMs: 5 },
  );
}

/** Returns the highest known commit index of each shard. */
export function commitIndexes(status: ClusterStatus): ReadonlyMap<number, number> {
  return new Map(
    status.shards.map(({ shard }) => [
      shard,
      Math.max(0, ...answeringReplicas(status, shard).map((replica) => replica.commitIndex)),
    ]),
  );
}

/** Waits until every replica on the machine answers and has applied at least the expected index of its shard. */
export async function untilCaughtUp(
  cluster: RegionCluster,
  machine: Machine,
  expected: ReadonlyMap<number, number>,
): Promise<void> {
  await until(
    `${machine} has caught up`,
    async () => {
      const status = await readStatus(cluster);
      return status.shards.every(({ shard }) => {
        const here = answeringReplicas(status, shard).filter(
          (replica) => machineOf(cluster.machines, replica) === machine,
        );
        return here.length > 0 && here.every((replica) => replica.appliedIndex >= (expected.get(shard) ?? 0));
      });
    },
    { timeoutMs: STEP_TIMEOUT_MS, everyMs: STATUS_EVERY_MS },
  );
}
