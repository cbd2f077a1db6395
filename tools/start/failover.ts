// One failover for the user to watch: kills the process with the most leaders, reports the elections, restarts the
// process, and checks the sample traffic's writes. Every line reports something that was observed.

import { setTimeout as sleep } from "node:timers/promises";
import { plural } from "../../common/plural.ts";
import type { SampleStep } from "../../console/src/sample-report.ts";
import { type Machine, machineOf } from "../local/machines.ts";
import { answeringReplicas, type ClusterStatus, leaderOf, readStatus } from "../local/status.ts";
import type { RegionCluster } from "../local/supervisor.ts";
import { until } from "../local/until.ts";
import type { SampleTraffic } from "./sample-traffic.ts";

/** How long the process stays down after the elections, so that the user sees two replicas serve the traffic. */
const DOWN_MS = 5_000;
/** The timeout of each step. A step takes about a second on an idle machine. */
const STEP_TIMEOUT_MS = 30_000;
const POLL_MS = 100;
/** The traffic has this many acknowledged writes before the kill, so that there is something to lose. */
const WRITES_BEFORE_MIN = 100;

export interface Failover {
  readonly cluster: RegionCluster;
  /** The sample traffic, which must already be running. */
  readonly traffic: SampleTraffic;
  readonly report: (kind: SampleStep["kind"], text: string) => void;
  /** Ends the failover early, and leaves the process down. */
  readonly signal: AbortSignal;
}

/** Throws if a step does not finish in time. The killed process is restarted even then. */
export async function showFailover(failover: Failover): Promise<void> {
  const { cluster, traffic, report, signal } = failover;
  // First restarts any process that the user has killed by hand. Killing a second process would leave no majority.
  for (const machine of cluster.machines.filter((one) => !cluster.isUp(one))) await restart(failover, machine);
  const before = await untilStatus(failover, "every replica answers, and every shard has a leader", (status) => {
    const isWarm = traffic.figures.acknowledgedWrites >= WRITES_BEFORE_MIN;
    return isWarm && status.shards.every(({ shard }) => isWhole(status, shard) && leaderOf(status, shard));
  });
  const [victim, shards] = [...leadersByMachine(cluster, before)].reduce((a, b) => (b[1].length > a[1].length ? b : a));
  traffic.resetFigures();
  await cluster.kill(victim);
  report("kill", `Killed the process ${victim}, which was the leader of ${shardsText(shards)}.`);
  try {
    await reportElections(failover, shards);
    await sleep(DOWN_MS, undefined, { signal });
  } finally {
    if (!signal.aborted) await restart(failover, victim);
  }
  const { checked, lost } = await traffic.check(signal);
  const { longestPauseMs, failedRequests } = traffic.figures;
  const [pause, writes] = [longestPauseMs, checked].map((figure) => figure.toLocaleString("en"));
  report(
    "result",
    `Longest pause: ${pause} ms. Lost writes: ${lost} of ${writes}. Failed requests: ${failedRequests}.`,
  );
}

async function reportElections(failover: Failover, shards: readonly number[]): Promise<void> {
  const status = await untilStatus(failover, "every shard has a new leader", (seen) =>
    shards.every((shard) => leaderOf(seen, shard)),
  );
  for (const [machine, led] of leadersByMachine(failover.cluster, status)) {
    const won = led.filter((shard) => shards.includes(shard));
    if (won.length > 0) failover.report("leader", `${machine} was elected leader of ${shardsText(won)}.`);
  }
}

/** Restarts the machine. Resolves when its replicas have applied everything that was committed before it was back. */
async function restart(failover: Failover, machine: Machine): Promise<void> {
  const { cluster, report } = failover;
  report("replica", `Restarting ${machine}.`);
  await cluster.restart(machine);
  const target = await readStatus(cluster);
  await untilStatus(failover, `${machine} has caught up`, (status) =>
    status.shards.every(({ shard }) => {
      const committed = Math.max(0, ...answeringReplicas(target, shard).map(({ commitIndex }) => commitIndex));
      const own = answeringReplicas(status, shard).find((one) => machineOf(cluster.machines, one) === machine);
      return own !== undefined && own.appliedIndex >= committed;
    }),
  );
  report("replica", `${machine} is back, and has caught up with the writes that it missed.`);
}

async function untilStatus(
  { cluster, signal }: Failover,
  what: string,
  holds: (status: ClusterStatus) => boolean,
): Promise<ClusterStatus> {
  const ask = async () => {
    if (signal.aborted) return "aborted";
    const status = await readStatus(cluster);
    return holds(status) && status;
  };
  const status = await until(what, ask, { timeoutMs: STEP_TIMEOUT_MS, everyMs: POLL_MS });
  if (status === "aborted") throw signal.reason;
  return status;
}

function isWhole(status: ClusterStatus, shard: number): boolean {
  return status.shards.some((one) => one.shard === shard && one.replicas.every((replica) => !("error" in replica)));
}

/** Returns the shards that each machine leads. */
function leadersByMachine({ machines }: RegionCluster, status: ClusterStatus): Map<Machine, number[]> {
  const led = new Map(machines.map((machine): [Machine, number[]] => [machine, []]));
  for (const { shard } of status.shards) {
    const leader = leaderOf(status, shard);
    const machine = leader && machineOf(machines, leader);
    if (machine !== undefined) led.get(machine)?.push(shard);
  }
  return led;
}

/** The most shards that a line names. */
const NAMED_SHARDS_MAX = 4;

function shardsText(shards: readonly number[]): string {
  if (shards.length === 0 || shards.length > NAMED_SHARDS_MAX) return plural(shards.length, "shard");
  return `${shards.length === 1 ? "shard" : "shards"} ${new Intl.ListFormat("en-GB").format(shards.map(String))}`;
}
