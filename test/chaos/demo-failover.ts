// `npm run demo:failover`: starts a cluster of three machines in separate processes, stores a real data set and applies
// a steady mixed load. It kills the leading machine again and again, and prints how long clients had to wait. The exit
// status is 0 only if every promise held.

import { writeFile } from "node:fs/promises";
import { parseArgs } from "node:util";
import { parseCount, runCommand } from "../../tools/local/command.ts";
import { describeCluster } from "../../tools/local/status.ts";
import { describeMachines, parsePlacement, startDistantCluster } from "./distant-cluster.ts";
import { readCities } from "./failover/data-set.ts";
import { isClearRefusal } from "./failover/minority.ts";
import { faultsOf, figuresOf, roundHeader, roundLine, summary } from "./failover/report.ts";
import type { Failure } from "./failover/rounds.ts";
import { runFailover } from "./failover/run.ts";

const KILLS_DEFAULT = "10";
const KILLS_MAX = 1_000;
/**
 * The most records that `--sample` accepts. It is larger than the data set. By default the demo loads the whole set,
 * which takes one to two minutes on two cores.
 */
const SAMPLE_MAX = 1_000_000;
const SAMPLE_RANGE = { min: 0, max: SAMPLE_MAX };
const SHARDS_DEFAULT = "4";
const SHARDS_MAX = 16;

async function main(): Promise<number> {
  const { values } = parseArgs({
    options: {
      kills: { type: "string", default: KILLS_DEFAULT },
      sample: { type: "string" },
      shards: { type: "string", default: SHARDS_DEFAULT },
      placement: { type: "string", default: "home" },
      namespaces: { type: "boolean", default: false },
      json: { type: "string" },
    },
  });
  const kills = parseCount("--kills", values.kills, { min: 1, max: KILLS_MAX });
  const sample = values.sample === undefined ? SAMPLE_MAX : parseCount("--sample", values.sample, SAMPLE_RANGE);
  const records = await readCities(sample);
  const shards = parseCount("--shards", values.shards, { min: 1, max: SHARDS_MAX });
  const failures: Failure[] = [...new Array<Failure>(kills).fill("kill"), "freeze", "freeze", "workerd"];

  const { cluster } = await startDistantCluster(parsePlacement(values.placement), shards, values);
  try {
    console.log(`${describeMachines(cluster)}, ${shards} shards, edge at ${cluster.url}`);
    console.log(roundHeader());
    const run = await runFailover(cluster, {
      records,
      failures,
      onRound: (number, round) => console.log(roundLine(number, round)),
      onStep: (step) => console.log(`- ${step}`),
    });
    const figures = figuresOf(run);
    const faults = faultsOf(figures, isClearRefusal);
    console.log(`\n${summary(figures)}`);
    for (const description of run.history.told) console.log(`  ! ${description}`);
    console.log(faults.length === 0 ? "Every promise held." : `BROKEN: ${faults.join("; ")}`);
    if (values.json !== undefined) await writeFile(values.json, `${JSON.stringify(figures, null, 2)}\n`);
    return faults.length === 0 ? 0 : 1;
  } catch (error) {
    console.error(`${await describeCluster(cluster)}\n${cluster.logTails()}`);
    throw error;
  } finally {
    await cluster.stop();
  }
}

const USAGE = `npm run demo:failover -- [options]    kills the leading machine of a cluster under load, again and again

  --kills N                           default: 10
  --sample N                          records of the data set; default: all
  --shards N                          default: 4
  --placement home|spread             all replicas in one region, or each on another continent; default: home
  --namespaces                        a network namespace for each region; needs root and "unshare --net"
  --json FILE                         writes the figures`;

await runCommand(USAGE, main);
