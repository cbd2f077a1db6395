// `npm run bench -- peers`: runs Halo, a plain Durable Object and the installed peers in turns on loopback, at saturation
// and at fixed rates. Only ratios within a run are meaningful: absolute figures vary with the machine and its load.
// failover/ has the other part of the command.

import { amount, command, DIR, flag, JSON_FILE, someOf, type Values, whole, writeJson } from "../harness/command.ts";
import { type Contender, cpuUs, interleave, type Laps, p99, rps } from "../harness/contender.ts";
import { assertRealDisk, factsOf } from "../harness/environment.ts";
import type { PathName } from "../harness/paths.ts";
import { report } from "../harness/report.ts";
import { onStage, type Stage } from "../harness/stage.ts";
import { align, ratioSpread } from "../harness/statistics.ts";
import { type Findings, figure, judge } from "../harness/targets.ts";
import { BATCH_GET, BATCH_KEYS, MIX_95_5, ZIPF_GET, ZIPF_PUT } from "../mixes/catalogue.ts";
import { startEtcd } from "./etcd.ts";
import { compareFailover } from "./failover/run.ts";
import { startNginx, startVarnish } from "./http-caches.ts";
import type { Peer } from "./peer.ts";
import { startRedis } from "./redis.ts";

const RATES = { get: 1_000, put: 800 };
const MANY_CONNECTIONS = 256;
const WARMUP_SECONDS = 0.5;

/** The function that starts each peer, by the name of the peer's Debian package. */
const PEERS = {
  "etcd-server": startEtcd,
  "redis-server": startRedis,
  "nginx-light": startNginx,
  varnish: startVarnish,
};

const TARGETS = [
  figure("put_vs_bare_row_write", "PUT rate ÷ plain object"),
  figure("put_vs_naive", "PUT rate ÷ unbatched replication"),
  figure("put_256_vs_put", "PUT rate, 256 ÷ 32 connections"),
  figure("mix_95_5_vs_parts", "95/5 mix ÷ its parts"),
  figure("batch_get_vs_single", "keys read, batched ÷ single"),
  figure("put_cpu_vs_etcd", "PUT CPU ÷ etcd, saturated"),
  figure("put_cpu_vs_etcd_at_rate", `PUT CPU ÷ etcd, ${RATES.put}/s`),
  figure("put_p99_vs_etcd_at_rate", `PUT p99 ÷ etcd, ${RATES.put}/s`),
];

const PARTS = ["failover", "rates"] as const;

const OPTIONS = {
  only: someOf(PARTS, "run only these parts"),
  faults: whole(5, "how often each store's leader is killed, and how often it is frozen"),
  rounds: whole(3, "rounds in which every path runs once"),
  seconds: amount(2.5, "measured seconds of each run"),
  dir: DIR,
  json: JSON_FILE,
  record: flag("write the rates into bench/README.md, and the failover into docs/understand/benchmarks.md"),
};

export const peers = command("peers", OPTIONS, (options) =>
  onStage(options.dir, async (stage) => {
    const facts = factsOf(stage.directory);
    assertRealDisk(facts.machine);
    const { only = PARTS, json } = options;
    // Failover runs first, because the systems that `compareRates` starts keep running until the command ends.
    const failover = only.includes("failover") ? await compareFailover(stage, options) : undefined;
    const rates = only.includes("rates") ? await compareRates(stage, options) : undefined;
    writeJson(json, { ...rates?.figures, failover: failover?.figures, ...facts });
    return Math.max(failover?.status ?? 0, rates?.status ?? 0);
  }),
);

async function compareRates(stage: Stage, { rounds, seconds, record }: Values<typeof OPTIONS>) {
  const started = await startPeers(stage);
  const contenders = await contendersOf(stage, started);
  const laps = await interleave(contenders, { rounds, seconds, warmupSeconds: WARMUP_SECONDS }, stage);
  const halo = await stage.system("halo");
  await halo.data.readBack(halo);
  const verdicts = judge(TARGETS, findingsOf(laps));
  const peers = Object.fromEntries(started.map(({ name, version }) => [name, version]));
  const figures = { targets: verdicts, paths: laps.summary(), peers, errors: stage.errors };
  console.log(tableOf(contenders, laps));
  for (const sample of stage.errorSamples) console.error(`wrong reply: ${sample}`);
  return { status: Math.max(report("peers", verdicts, record), stage.errors > 0 ? 1 : 0), figures };
}

async function startPeers(stage: Stage): Promise<readonly Peer[]> {
  const origin = await stage.system("constant");
  const started: Peer[] = [];
  for (const [name, start] of Object.entries(PEERS)) {
    const peer = await start(stage.directory, origin.url);
    if (peer === undefined) stage.progress(`skipped: the package ${name} is not installed`);
    else started.push(stage.adopt(peer));
  }
  return started;
}

/** Lists the paths to measure. Paths that are compared are adjacent, so that they run at nearly the same time. */
async function contendersOf(stage: Stage, peers: readonly Peer[]): Promise<readonly Contender[]> {
  const paths = async (...names: readonly PathName[]) => {
    const contenders: Contender[] = [];
    for (const name of names) contenders.push(await stage.path(name));
    return contenders;
  };
  const ofPeers = (method: "get" | "put") => peers.flatMap((peer) => pathOf(peer, method, stage.connections));
  const gets = [...(await paths("constant", "bare_read", "eventual_get", "strong_get")), ...ofPeers("get")];
  const puts = [...(await paths("naive_put", "bare_row_write", "put")), ...ofPeers("put")];
  const many = { id: "put_256", title: "Halo, PUT, 256 connections", connections: MANY_CONNECTIONS };
  const contenders = [...gets, await stage.path("put", many), ...puts];
  for (const spec of [ZIPF_GET, ZIPF_PUT, MIX_95_5, BATCH_GET]) {
    contenders.push(await stage.mix(spec, await stage.system("halo")));
  }
  const atRate = (ids: readonly string[], ratePerSecond: number) =>
    contenders
      .filter(({ id }) => ids.includes(id))
      .map((each) => ({
        ...each,
        id: `${each.id}_at_rate`,
        title: `${each.title}, ${ratePerSecond}/s`,
        ratePerSecond,
      }));
  return [
    ...contenders,
    ...atRate(["bare_read", "strong_get", "etcd_get"], RATES.get),
    ...atRate(["bare_row_write", "put", "etcd_put"], RATES.put),
  ];
}

/** Returns the contender for a peer's reads or writes. The list is empty if the peer takes no writes. */
function pathOf(peer: Peer, method: "get" | "put", connections: number): readonly Contender[] {
  const { name, target, pids } = peer;
  const workload = method === "get" ? peer.reads : peer.writes;
  if (workload === undefined) return [];
  return [{ id: `${name}_${method}`, title: `${name}, ${method}`, target, pids, connections, workload }];
}

export function findingsOf(laps: Laps): Findings {
  const rates = (id: string) => laps.figures(id, rps);
  const { get = 0, put = 0 } = MIX_95_5.operations;
  const parts = rates(ZIPF_GET.id).map((rate, round) => get * rate + put * (rates(ZIPF_PUT.id)[round] ?? Number.NaN));
  const batchedKeys = rates(BATCH_GET.id).map((rate) => rate * BATCH_KEYS);
  return {
    put_vs_bare_row_write: laps.finding("put", "bare_row_write", rps),
    put_vs_naive: laps.finding("put", "naive_put", rps),
    put_256_vs_put: laps.finding("put_256", "put", rps),
    mix_95_5_vs_parts: { value: ratioSpread(rates(MIX_95_5.id), parts) },
    batch_get_vs_single: { value: ratioSpread(batchedKeys, rates("strong_get")) },
    put_cpu_vs_etcd: laps.finding("put", "etcd_put", cpuUs),
    put_cpu_vs_etcd_at_rate: laps.finding("put_at_rate", "etcd_put_at_rate", cpuUs),
    put_p99_vs_etcd_at_rate: laps.finding("put_at_rate", "etcd_put_at_rate", p99),
  };
}

function tableOf(contenders: readonly Contender[], laps: Laps): string {
  const rows = contenders.map(({ id, title }) => [
    title,
    ...[rps, cpuUs, p99].map((figure) => laps.spread(id, figure).median.toFixed(figure === p99 ? 1 : 0)),
  ]);
  return align([["median of the rounds", "requests/s", "CPU µs", "p99 ms"], ...rows], "right");
}
