// `npm run bench -- peers --only failover`: kills and freezes the leaders of Halo and etcd, and measures the gaps in
// their writes. Only one store runs at a time, because the load of another could cause an election.

import { readFileSync, writeFileSync } from "node:fs";
import { cpus } from "node:os";
import { runClosedLoop } from "../../../tools/load/loops.ts";
import { PAGE } from "../../cluster/pages.ts";
import type { Stage } from "../../harness/stage.ts";
import { DATA } from "../../mixes/catalogue.ts";
import { Mix } from "../../mixes/mix.ts";
import { etcdVersion, startEtcdGroup } from "../etcd.ts";
import { FAULTS, type Fault, type Group } from "./group.ts";
import { startHaloGroup } from "./halo.ts";
import { type FailoverFigures, failoverTable, type Row, withFailover } from "./table.ts";
import { Writer } from "./writer.ts";

const STORES: Readonly<Record<string, (stage: Stage) => Promise<Group>>> = {
  Halo: startHaloGroup,
  "etcd, default election timeout of 1 s": (stage) => startEtcdGroup(stage, 1_000),
  "etcd, election timeout of 200 ms": (stage) => startEtcdGroup(stage, 200),
  "etcd, election timeout of 100 ms": (stage) => startEtcdGroup(stage, 100),
};
/** Rounds whose rate does not count, because workerd is still compiling. */
const WARMUP_ROUNDS = 2;
const NO_ETCD =
  "Failover was not measured, because there is no `etcd` on PATH. Install it, for example with Debian's package etcd-server.";

interface Options {
  readonly faults: number;
  readonly rounds: number;
  readonly seconds: number;
  readonly record: boolean;
}

/** Measures each store in turn. The status is 1 if etcd is missing, or if a store lost an acknowledged write. */
export async function compareFailover(
  stage: Stage,
  options: Options,
): Promise<{ status: number; figures?: FailoverFigures }> {
  const etcd = etcdVersion();
  if (etcd === undefined) {
    console.error(NO_ETCD);
    return { status: 1 };
  }
  const rows: Row[] = [];
  for (const [title, start] of Object.entries(STORES)) {
    stage.progress(title);
    const group = await start(stage);
    const rates = await measureRates(stage, group, options);
    rows.push({ title, rates, ...(await measureGaps(stage, group, options)) });
    await stage.end(group);
  }
  const figures = { rows, faults: options.faults, writers: stage.connections, cores: cpus().length, etcd };
  console.log(failoverTable(figures));
  if (options.record) writeFileSync(PAGE, withFailover(readFileSync(PAGE, "utf8"), figures));
  return { status: rows.some(({ lost_keys }) => lost_keys.length > 0) ? 1 : 0, figures };
}

async function measureRates(stage: Stage, group: Group, { rounds, seconds }: Options): Promise<readonly number[]> {
  const writes = new Mix(DATA, { dialect: group.dialect }).workload({ operations: { put: 1 } });
  const rates: number[] = [];
  for (let round = 0; round < WARMUP_ROUNDS + rounds; round += 1) {
    const { target } = await group.leader();
    const { rps, errors } = await runClosedLoop(target, writes, { connections: stage.connections, seconds });
    stage.progress(`  ${round < WARMUP_ROUNDS ? "warm-up" : "rate"}: ${Math.round(rps)} writes/s, ${errors} failed`);
    rates.push(rps);
  }
  return rates.slice(WARMUP_ROUNDS);
}

async function measureGaps(stage: Stage, group: Group, { faults }: Options): Promise<Omit<Row, "title" | "rates">> {
  const gaps_ms: Record<Fault, number[]> = { kill: [], freeze: [] };
  const writer = new Writer(group.dialect, (await group.leader()).survivors);
  try {
    for (const fault of Array.from({ length: faults }, () => FAULTS).flat()) {
      await writer.untilSteady();
      const leader = await group.leader();
      const gapMs = Math.round(await writer.gapMs(leader, fault));
      gaps_ms[fault].push(gapMs);
      stage.progress(`  ${fault}: gap of ${gapMs} ms`);
      await leader.recover(fault);
    }
  } finally {
    writer.stop();
  }
  const lost_keys = await writer.findLost({ name: group.name, target: (await group.leader()).target });
  return { gaps_ms, acknowledged_writes: writer.acknowledged.length, lost_keys };
}
