// Kills the leading machine under load, as `npm run demo:failover` does, and records the figures of each kill.

import { readdirSync } from "node:fs";
import path from "node:path";
import { readCities } from "../../../test/chaos/failover/data-set.ts";
import { figuresOf } from "../../../test/chaos/failover/report.ts";
import type { Failure } from "../../../test/chaos/failover/rounds.ts";
import { runFailover } from "../../../test/chaos/failover/run.ts";
import { startRegionCluster } from "../../../tools/local/supervisor.ts";
import { newToken } from "../../../tools/local/token.ts";
import type { Stage } from "../../harness/stage.ts";
import { percentile, spread } from "../../harness/statistics.ts";
import { bar } from "../../harness/targets.ts";
import type { Part, Size } from "../part.ts";

/**
 * The number of shards of the default cluster, which is measured for comparison. The required values are for a cluster
 * with one shard.
 */
const SHARDS = 4;
/** Duration of one round on an idle machine: the kill, the restart, and the wait for a steady state. */
const SECONDS_PER_KILL = 5;
/** The number of kills of the default cluster, as a share of the kills of the cluster with one shard. */
const KILLS_BESIDE = 0.2;

export const failover: Part = {
  id: "failover",
  title: "the leading machine killed with -9 under load",
  bars: [
    bar("failover_write_gap_median", "write gap when the leader is killed, median", { most: 400 }, "ms"),
    bar("failover_write_gap_p99", "write gap when the leader is killed, p99", { most: 800 }, "ms"),
    bar("failover_lower_errors", "failed reads below strong", { most: 0 }, ""),
    bar("failover_lower_gap", "longest gap of reads below strong", { most: 100 }, "ms"),
  ],
  estimate: ({ kills, records }) => 80 + (kills + killsBeside(kills)) * SECONDS_PER_KILL + records / 250,
  async run(stage, size) {
    const { kills } = size;
    const one = await killed(stage, size, 1, kills);
    const beside = await killed(stage, size, SHARDS, killsBeside(kills));
    const others = `${kills} kills; ${SHARDS} shards, ${beside.kills} kills:`;
    const note = `${others} median ${beside.write_gap_ms.median} ms, longest ${beside.write_gap_ms.max} ms`;
    const lower = spread(one.lower_read_gaps_ms);
    const steady = ({ steady_lower_read_gap_ms: { max } }: typeof one) => `${max} ms before the kills`;
    return {
      figures: { ...one, default_cluster: beside },
      findings: {
        failover_write_gap_median: { value: spread(one.write_gaps_ms), note },
        failover_write_gap_p99: { value: spread([percentile(one.write_gaps_ms, 0.99)]), note },
        failover_lower_errors: {
          value: spread([one.lower_read_errors + beside.lower_read_errors]),
          note: `${kills} kills, and ${beside.kills} of ${SHARDS} shards`,
        },
        failover_lower_gap: {
          value: { ...lower, median: lower.max },
          note: `${steady(one)}; ${others} ${beside.lower_read_gap_ms.max} ms, ${steady(beside)}`,
        },
      },
    };
  },
};

function killsBeside(kills: number): number {
  return Math.max(1, Math.round(kills * KILLS_BESIDE));
}

async function killed(stage: Stage, { records }: Size, shards: number, kills: number) {
  const cluster = await startRegionCluster({ regions: ["weur", "weur", "weur"], shards, token: newToken() });
  const logs = path.join(cluster.runDir, "logs");
  const inmate = stage.adopt({
    name: `failover-${shards}`,
    url: cluster.url,
    get pids() {
      return cluster.pids().map(({ workerd }) => workerd);
    },
    logFile: path.join(logs, readdirSync(logs)[0] ?? ""),
    stop: () => cluster.stop(),
  });
  const run = await runFailover(cluster, {
    records: await readCities(records),
    failures: new Array<Failure>(kills).fill("kill"),
    onRound: (number, { writeGapMs, lowerGapMs, steadyLowerGapMs }) =>
      stage.progress(
        `  ${shards} shards, kill ${number}/${kills}: write gap ${Math.round(writeGapMs)} ms, ` +
          `lower reads ${Math.round(lowerGapMs)} ms (before it ${Math.round(steadyLowerGapMs)} ms)`,
      ),
  });
  await stage.end(inmate);
  const gaps = (name: "writeGapMs" | "lowerGapMs" | "steadyLowerGapMs") =>
    run.rounds.map((round) => Math.round(round[name]));
  return {
    shards,
    ...figuresOf(run),
    write_gaps_ms: gaps("writeGapMs"),
    lower_read_gaps_ms: gaps("lowerGapMs"),
    steady_lower_read_gaps_ms: gaps("steadyLowerGapMs"),
  };
}
