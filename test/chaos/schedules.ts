// The schedules of `npm run chaos`. Each starts a cluster, causes its faults under load, and reports what the clients saw.

import { mkdir } from "node:fs/promises";
import path from "node:path";
import type { Placement } from "../../routing/regions/home.ts";
import { UsageError, untilAskedToEnd } from "../../tools/local/command.ts";
import { stateDir } from "../../tools/local/project.ts";
import { type RegionCluster, startRegionCluster } from "../../tools/local/supervisor.ts";
import { newToken } from "../../tools/local/token.ts";
import { runBank } from "./bank/run.ts";
import { describeMachines, startDistantCluster } from "./distant-cluster.ts";
import { describeFault } from "./episodes.ts";
import { readCities } from "./failover/data-set.ts";
import { isClearRefusal } from "./failover/minority.ts";
import * as failoverReport from "./failover/report.ts";
import type { Failure } from "./failover/rounds.ts";
import { runFailover } from "./failover/run.ts";
import { runStall, stallLine } from "./failover/stall.ts";
import type { FaultNetwork } from "./fault-network.ts";
import { Recorder } from "./recorder.ts";
import { figuresOf, outcomeTable, tellViolations } from "./report.ts";
import { reshardFaults, reshardFigures, reshardSummary } from "./reshard/report.ts";
import { runReshard } from "./reshard/run.ts";
import { type ChaosOptions, KEYS_DEFAULT, runChaos } from "./run.ts";

/** The command line, which main.ts documents. */
export interface Options {
  readonly minutes: number;
  readonly seed: number;
  readonly shards: number | undefined;
  readonly clients: number;
  readonly placement: Placement;
  readonly workload: "registers" | "bank";
  readonly namespaces: boolean;
  readonly history: string | undefined;
  readonly kills: number;
  readonly sample: number;
}

export interface Result {
  /** What `--json` writes. */
  readonly figures: object;
  /** The broken guarantees; empty after a good run. */
  readonly problems: readonly string[];
}

export interface Schedule {
  /** The options that apply, besides `--json`. */
  readonly options: readonly string[];
  /** Starts the cluster. The caller stops it. */
  start(options: Options): Promise<{ readonly cluster: RegionCluster; run(): Promise<Result> }>;
}

const RANDOM_SHARDS = 3;
/** Duration of the faults between two idle periods. */
const IDLE_EVERY_MS = 60_000;
/** As in a new cluster. */
const SHARDS = 4;
/** Stalls on Cloudflare have lasted a minute. This is enough to outlast the deadline of a request. */
const STALL_MS = 15_000;

/** Kills, freezes, slows and partitions machines in an order that the seed chooses. */
const random: Schedule = {
  options: ["minutes", "seed", "shards", "clients", "placement", "workload", "namespaces", "history"],
  async start(options) {
    const { minutes, seed, placement, workload, namespaces, shards = RANDOM_SHARDS } = options;
    const again = `npm run chaos -- --minutes ${minutes} --seed ${seed} --placement ${placement} --workload ${workload}`;
    console.log(`seed ${seed}; again with the same faults: ${again}`);
    const signal = interruption(seed);
    const { cluster, network } = await startDistantCluster(placement, shards, { namespaces });
    return { cluster, run: () => runRandom(cluster, network, options, signal) };
  },
};

/** Aborts when the user ends the command, so that the history is complete up to then. */
function interruption(seed: number): AbortSignal {
  const asked = new AbortController();
  void untilAskedToEnd().then((name) =>
    asked.abort(new UsageError(`ended by ${name} before the verdict; seed ${seed}`)),
  );
  return asked.signal;
}

async function runRandom(cluster: RegionCluster, network: FaultNetwork, options: Options, signal: AbortSignal) {
  const { seed, minutes, clients, history = path.join(stateDir, "chaos-history.jsonl") } = options;
  await mkdir(path.dirname(history), { recursive: true });
  const recorder = await Recorder.open(history);
  console.log(`${describeMachines(cluster)}, ${clients} clients, edge at ${cluster.url}, logs in ${cluster.runDir}`);
  console.log(`history: ${history}`);
  const onFault: ChaosOptions["onFault"] = (fault, what, atNs) => {
    const text = what === "begins" ? describeFault(fault) : `${fault.kind} ${fault.machine} is over`;
    console.log(`${(atNs / 1e9).toFixed(2).padStart(8)} s  ${text}`);
  };
  try {
    const run = { seed, durationMs: minutes * 60_000, clients, recorder, signal, onFault };
    const figures = await (options.workload === "bank" ? bank : registers)(cluster, network, run);
    return { figures, problems: figures.problems };
  } catch (error) {
    throw signal.aborted ? signal.reason : error;
  } finally {
    await recorder.close();
  }
}

/** Runs the clients and the faults, and prints what they did. Returns the figures for `--json`. */
type Workload = (
  cluster: RegionCluster,
  network: FaultNetwork,
  options: Omit<ChaosOptions, "keys" | "idlePeriods">,
) => Promise<{ readonly problems: readonly string[] }>;

const registers: Workload = async (cluster, network, options) => {
  const idlePeriods = Math.round(options.durationMs / IDLE_EVERY_MS);
  const run = await runChaos(cluster, network, { ...options, idlePeriods, keys: KEYS_DEFAULT });
  const figures = figuresOf(options.seed, run, options.recorder.operations);
  console.log(`\n${outcomeTable(figures.outcomes)}`);
  console.log(
    `${figures.operations} operations on ${figures.keys} keys, ${figures.faults} faults, ${figures.seconds} s, ` +
      `judged in ${figures.judge_seconds} s; writes resumed ${figures.resumed_ms ?? "too many"} ms after the last fault`,
  );
  for (const { hibernated, leaderlessShards } of run.idlePeriods)
    console.log(`idle period: ${hibernated} voters hibernated, ${leaderlessShards} shards were read without a leader`);
  if (figures.verdict === "bad") console.log(tellViolations(run.judgement));
  return figures;
};

const bank: Workload = async (cluster, network, options) => {
  const figures = await runBank(cluster, network, options);
  console.log(`\n${outcomeTable(figures.outcomes)}`);
  console.log(
    `${figures.faults} kills; the sum is ${figures.sum} of ${figures.opening_sum}; ${figures.intents} intents left`,
  );
  return figures;
};

/** Kills the leading machine again and again, freezes it, and kills a majority. Then stalls a leader's storage. */
const failover: Schedule = {
  options: ["kills", "sample", "shards", "placement", "namespaces"],
  async start({ kills, sample, placement, namespaces, shards = SHARDS }) {
    const records = await readCities(sample);
    const failures: Failure[] = [...new Array<Failure>(kills).fill("kill"), "freeze", "freeze", "workerd"];
    const { cluster } = await startDistantCluster(placement, shards, { namespaces });
    const run = async () => {
      console.log(`${describeMachines(cluster)}, ${shards} shards, edge at ${cluster.url}`);
      console.log(failoverReport.roundHeader());
      const done = await runFailover(cluster, {
        records,
        failures,
        onRound: (number, round) => console.log(failoverReport.roundLine(number, round)),
        onStep,
      });
      const figures = failoverReport.figuresOf(done);
      console.log(`\n${failoverReport.summary(figures)}`);
      for (const description of done.history.told) console.log(`  ! ${description}`);
      console.log(`\nThe leader's storage stalls for ${STALL_MS / 1_000} s (simulated platform):`);
      const stall = await runStall(STALL_MS);
      console.log(stall.map(stallLine).join("\n"));
      return { figures: { ...figures, stall }, problems: failoverReport.faultsOf(figures, isClearRefusal) };
    };
    return { cluster, run };
  },
};

/** Adds two shards and drops one. During the first change, it kills the machine with the most leaders. */
const reshard: Schedule = {
  options: ["sample"],
  async start({ sample }) {
    const records = await readCities(sample);
    const cluster = await startRegionCluster({
      placement: "spread",
      shards: `${SHARDS}-${SHARDS + 2}`,
      token: newToken(),
    });
    const run = async () => {
      console.log(`${cluster.regions.length} regions, ${SHARDS} shards, edge at ${cluster.url}`);
      const done = await runReshard(cluster, { records, counts: [SHARDS + 2, SHARDS + 1], onStep });
      const figures = reshardFigures(done);
      console.log(`\n${reshardSummary(figures)}`);
      for (const description of done.history.told) console.log(`  ! ${description}`);
      for (const [refusal, count] of done.history.refusals) console.log(`  ! ${count} × ${refusal}`);
      return { figures, problems: reshardFaults(figures) };
    };
    return { cluster, run };
  },
};

function onStep(step: string): void {
  console.log(`- ${step}`);
}

export const SCHEDULES: ReadonlyMap<string, Schedule> = new Map(Object.entries({ random, failover, reshard }));
