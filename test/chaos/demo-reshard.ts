// `npx node test/chaos/demo-reshard.ts`: starts a cluster of three regions in separate processes, stores a real data set and applies a
// steady mixed load. The cluster grows from four shards to six, then shrinks to five. In the middle, the machine with
// the most leaders is killed and restarted. The demo prints how much moved and how long clients had to wait. The exit
// status is 0 only if every promise held. Options: `--sample N` records of the data set (default: all), `--json FILE`
// for the figures.

import { writeFile } from "node:fs/promises";
import { parseArgs } from "node:util";
import { parseCount, runCommand } from "../../tools/local/command.ts";
import { describeCluster } from "../../tools/local/status.ts";
import { startRegionCluster } from "../../tools/local/supervisor.ts";
import { newToken } from "../../tools/local/token.ts";
import { readCities } from "./failover/data-set.ts";
import { reshardFaults, reshardFigures, reshardSummary } from "./reshard/report.ts";
import { runReshard } from "./reshard/run.ts";

/** The most records that `--sample` accepts. It is larger than the data set. */
const SAMPLE_MAX = 1_000_000;
const SHARDS = 4;
/** The changes to the cluster: two shards are added, then shard 0 is removed. */
const SHAPE = { added: 2, weight: 1, drained: 0 } as const;

async function main(): Promise<number> {
  const { values } = parseArgs({ options: { sample: { type: "string" }, json: { type: "string" } } });
  const sample =
    values.sample === undefined ? SAMPLE_MAX : parseCount("--sample", values.sample, { min: 0, max: SAMPLE_MAX });
  const records = await readCities(sample);
  const cluster = await startRegionCluster({ regions: ["weur", "enam", "apac"], shards: SHARDS, token: newToken() });
  try {
    console.log(`${cluster.regions.length} regions, ${SHARDS} shards, edge at ${cluster.url}`);
    const run = await runReshard(cluster, { records, ...SHAPE, onStep: (step) => console.log(`- ${step}`) });
    const figures = reshardFigures(run);
    const faults = reshardFaults(figures);
    console.log(`\n${reshardSummary(figures)}`);
    for (const description of run.history.told) console.log(`  ! ${description}`);
    for (const [refusal, count] of run.history.refusals) console.log(`  ! ${count} × ${refusal}`);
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

const USAGE = `npx node test/chaos/demo-reshard.ts [options]    a cluster under load grows from four shards to six and shrinks to five

  --sample N                         records of the data set; default: all
  --json FILE                        writes the figures`;

await runCommand(USAGE, main);
