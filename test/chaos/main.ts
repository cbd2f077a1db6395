// `npm run chaos`: clients at every consistency level use a cluster while its machines are killed, frozen, cut
// off, slowed down and restarted. The seed decides the schedule. Then checkers judge everything that the clients
// observed. The exit status is 0 only if the history is correct.

import { randomInt } from "node:crypto";
import { mkdir, writeFile } from "node:fs/promises";
import path from "node:path";
import { parseArgs } from "node:util";
import { parseCount, runCommand, UsageError, untilAskedToEnd } from "../../tools/local/command.ts";
import { stateDir } from "../../tools/local/project.ts";
import { describeCluster } from "../../tools/local/status.ts";
import type { RegionCluster } from "../../tools/local/supervisor.ts";
import { runBank } from "./bank/run.ts";
import { describeMachines, parsePlacement, startDistantCluster } from "./distant-cluster.ts";
import type { FaultNetwork } from "./fault-network.ts";
import { Recorder } from "./recorder.ts";
import { figuresOf, outcomeTable, tellViolations } from "./report.ts";
import { CHAOS_VARS, type ChaosOptions, CLIENTS_DEFAULT, KEYS_DEFAULT, runChaos } from "./run.ts";
import { describeFault } from "./schedule.ts";

const MINUTES_DEFAULT = "1";
const MINUTES_MAX = 24 * 60;
const SEED_MAX = 999_999_999;
const SHARDS_DEFAULT = "3";
const SHARDS_MAX = 16;
const CLIENTS_MAX = 200;

/** Runs the clients and the faults, and prints what they did. Returns the figures for `--json`. */
type Workload = (
  cluster: RegionCluster,
  network: FaultNetwork,
  options: Omit<ChaosOptions, "keys">,
) => Promise<{ readonly problems: readonly string[] }>;

const registers: Workload = async (cluster, network, options) => {
  const run = await runChaos(cluster, network, { ...options, keys: KEYS_DEFAULT });
  const figures = figuresOf(options.seed, run, options.recorder.operations);
  console.log(`\n${outcomeTable(figures.outcomes)}`);
  console.log(
    `${figures.operations} operations on ${figures.keys} keys, ${figures.faults} faults, ${figures.seconds} s, ` +
      `judged in ${figures.judge_seconds} s; writes resumed ${figures.resumed_ms ?? "too many"} ms after the last fault`,
  );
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

const WORKLOADS = new Map(Object.entries({ registers, bank }));

function parseOptions() {
  const { values } = parseArgs({
    options: {
      minutes: { type: "string", default: MINUTES_DEFAULT },
      seed: { type: "string", default: String(randomInt(SEED_MAX)) },
      shards: { type: "string", default: SHARDS_DEFAULT },
      clients: { type: "string", default: String(CLIENTS_DEFAULT) },
      placement: { type: "string", default: "home" },
      workload: { type: "string", default: "registers" },
      json: { type: "string" },
      history: { type: "string" },
      namespaces: { type: "boolean", default: false },
    },
  });
  const minutes = parseMinutes(values.minutes);
  const seed = parseCount("--seed", values.seed, { min: 0, max: SEED_MAX });
  const shards = parseCount("--shards", values.shards, { min: 1, max: SHARDS_MAX });
  const clients = parseCount("--clients", values.clients, { min: 1, max: CLIENTS_MAX });
  const placement = parsePlacement(values.placement);
  const workload = WORKLOADS.get(values.workload);
  if (workload === undefined) throw new UsageError(`--workload is "${values.workload}": expected registers or bank`);
  return { values, minutes, seed, shards, clients, placement, workload };
}

async function main(): Promise<number> {
  const { values, minutes, seed, shards, clients, placement, workload } = parseOptions();
  const historyFile = values.history ?? (await defaultHistoryFile());
  const asked = new AbortController();
  untilAskedToEnd().then((name) => asked.abort(new Error(`ended by ${name} before the verdict; seed ${seed}`)));

  const again = `npm run chaos -- --minutes ${minutes} --seed ${seed} --placement ${placement} --workload ${values.workload}`;
  console.log(`seed ${seed}; again with the same faults: ${again}`);
  const recorder = await Recorder.open(historyFile);
  const vars = workload === registers ? CHAOS_VARS : {};
  const { cluster, network } = await startDistantCluster(placement, shards, { namespaces: values.namespaces, vars });
  try {
    console.log(
      `${describeMachines(cluster)}, ${shards} shards, ${clients} clients, edge at ${cluster.url}, logs in ${cluster.runDir}`,
    );
    const figures = await workload(cluster, network, {
      seed,
      durationMs: minutes * 60_000,
      clients,
      recorder,
      signal: asked.signal,
      onFault: (fault, what, atNs) => {
        const text = what === "begins" ? describeFault(fault) : `${fault.kind} ${fault.machine} is over`;
        console.log(`${(atNs / 1e9).toFixed(2).padStart(8)} s  ${text}`);
      },
    });
    const isGood = figures.problems.length === 0;
    if (!isGood) {
      console.log(`${await describeCluster(cluster)}\n${cluster.logTails()}`);
      console.log(`history: ${historyFile}`);
    }
    console.log(
      isGood
        ? "GOOD: every operation is explained by the promises."
        : `BAD (seed ${seed}): ${figures.problems.join("; ")}`,
    );
    if (values.json !== undefined) await writeFile(values.json, `${JSON.stringify(figures, null, 2)}\n`);
    return isGood ? 0 : 1;
  } catch (error) {
    if (asked.signal.aborted) throw new UsageError(String(asked.signal.reason.message));
    console.error(`seed ${seed}, history: ${historyFile}\n${await describeCluster(cluster)}\n${cluster.logTails()}`);
    throw error;
  } finally {
    await cluster.stop();
    await recorder.close();
  }
}

/** Returns the file for the history if --history is missing. The next run overwrites this file. */
async function defaultHistoryFile(): Promise<string> {
  await mkdir(stateDir, { recursive: true });
  return path.join(stateDir, "chaos-history.jsonl");
}

function parseMinutes(text: string): number {
  const minutes = /^\d{1,4}(\.\d{1,3})?$/.test(text) ? Number(text) : Number.NaN;
  if (!(minutes > 0 && minutes <= MINUTES_MAX)) {
    throw new UsageError(`--minutes is "${text}": expected a number above 0, up to ${MINUTES_MAX}`);
  }
  return minutes;
}

const USAGE = `npm run chaos -- [options]    clients on a cluster with faults, then the verdict on all that they saw

  --minutes M                 of faults, may be a fraction; default: 1
  --seed S                    chooses the faults; default: another one each time
  --shards N                  default: 3
  --clients N                 default: ${CLIENTS_DEFAULT}
  --placement home|spread     all replicas in one region, or each on another continent; default: home
  --workload registers|bank   single keys under all faults, or transactions under kill -9; default: registers
  --namespaces                a network namespace for each region; needs root and "unshare --net"
  --json FILE                 writes the figures
  --history FILE              writes every operation as a line of JSON`;

await runCommand(USAGE, main);
