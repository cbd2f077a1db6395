// `npm run chaos`: runs clients against a cluster of real processes under a schedule of faults, and checks everything that
// they observed. The exit status is 0 only if every guarantee held.

import { randomInt } from "node:crypto";
import { writeFile } from "node:fs/promises";
import { parseCount, parseOptions, runCommand, UsageError } from "../../tools/local/command.ts";
import { describeCluster } from "../../tools/local/status.ts";
import { checkHistoryFile } from "./check-history.ts";
import { parsePlacement } from "./distant-cluster.ts";
import { CLIENTS_DEFAULT } from "./run.ts";
import { type Options, type Result, SCHEDULES, type Schedule } from "./schedules.ts";

const MINUTES_MAX = 24 * 60;
const SEED_MAX = 999_999_999;
const SHARDS_MAX = 16;
const CLIENTS_MAX = 200;
const KILLS_MAX = 1_000;
/** More than the data set has. */
const SAMPLE_MAX = 1_000_000;

const USAGE = `npm run chaos -- [options]    runs clients against a cluster with faults, and checks what they saw

  --schedule NAME             random: kills, freezes, delays, partitions and idle periods, chosen by a seed (default)
                              failover: kills the leading machine repeatedly, then stalls a leader's storage
                              reshard: grows from four shards to six, then shrinks to five
  --check FILE                only checks a history file (format: verification/checkers/client-operation.ts)
  --json FILE                 writes the figures

random and failover:
  --shards N                  default: 3 for random, 4 for failover
  --placement home|spread     all replicas in one region, or each in its own region; default: home
  --namespaces                a network namespace for each region; needs root and "unshare --net"

random:
  --minutes M                 duration, may be a fraction; default: 1
  --seed S                    default: random
  --clients N                 default: ${CLIENTS_DEFAULT}
  --workload registers|bank   single keys under all faults, or transactions under kill -9; default: registers
  --history FILE              writes every operation as a line of JSON; default: .halo/chaos-history.jsonl

failover:
  --kills N                   default: 10

failover and reshard:
  --sample N                  records of the data set to load; default: all`;

function parseCommandLine() {
  const text = { type: "string" } as const;
  const namespaces = { type: "boolean" } as const;
  const ofRandom = { minutes: text, seed: text, clients: text, workload: text, history: text };
  const others = { shards: text, placement: text, namespaces, kills: text, sample: text };
  return parseOptions({ schedule: text, check: text, json: text, ...ofRandom, ...others });
}

function optionsOf(given: ReturnType<typeof parseCommandLine>): Options {
  const count = (name: "seed" | "shards" | "clients" | "kills" | "sample", min: number, max: number) =>
    given[name] === undefined ? undefined : parseCount(`--${name}`, given[name], { min, max });
  const { workload = "registers", namespaces = false, history } = given;
  if (workload !== "registers" && workload !== "bank") {
    throw new UsageError(`--workload is "${workload}": expected registers or bank`);
  }
  return {
    minutes: parseMinutes(given.minutes ?? "1"),
    seed: count("seed", 0, SEED_MAX) ?? randomInt(SEED_MAX),
    shards: count("shards", 1, SHARDS_MAX),
    clients: count("clients", 1, CLIENTS_MAX) ?? CLIENTS_DEFAULT,
    kills: count("kills", 1, KILLS_MAX) ?? 10,
    sample: count("sample", 0, SAMPLE_MAX) ?? SAMPLE_MAX,
    placement: parsePlacement(given.placement ?? "home"),
    workload,
    namespaces,
    history,
  };
}

function parseMinutes(text: string): number {
  const minutes = /^\d{1,4}(\.\d{1,3})?$/.test(text) ? Number(text) : Number.NaN;
  if (!(minutes > 0 && minutes <= MINUTES_MAX)) {
    throw new UsageError(`--minutes is "${text}": expected a number above 0, up to ${MINUTES_MAX}`);
  }
  return minutes;
}

function refuseOthers(given: object, allowed: readonly string[], mode: string): void {
  const other = Object.keys(given).find((name) => !allowed.includes(name));
  if (other !== undefined) throw new UsageError(`--${other} does not apply to ${mode}`);
}

/** Prints the cluster's status and logs if the run fails. */
async function runSchedule(schedule: Schedule, options: Options): Promise<Result> {
  const { cluster, run } = await schedule.start(options);
  const diagnose = async () => console.error(`${await describeCluster(cluster)}\n${cluster.logTails()}`);
  try {
    const result = await run();
    if (result.problems.length > 0) await diagnose();
    return result;
  } catch (error) {
    if (!(error instanceof UsageError)) await diagnose();
    throw error;
  } finally {
    await cluster.stop();
  }
}

async function resultOf({ check, ...given }: ReturnType<typeof parseCommandLine>): Promise<Result> {
  if (check !== undefined) {
    refuseOthers(given, ["json"], "--check");
    return await checkHistoryFile(check);
  }
  const { schedule: name = "random" } = given;
  const schedule = SCHEDULES.get(name);
  if (schedule === undefined) {
    throw new UsageError(`--schedule is "${name}": expected one of ${[...SCHEDULES.keys()].join(", ")}`);
  }
  refuseOthers(given, ["schedule", "json", ...schedule.options], `the schedule "${name}"`);
  return await runSchedule(schedule, optionsOf(given));
}

await runCommand(USAGE, async () => {
  const given = parseCommandLine();
  const { figures, problems } = await resultOf(given);
  console.log(problems.length === 0 ? "GOOD: every guarantee held." : `BAD: ${problems.join("; ")}`);
  if (given.json !== undefined) await writeFile(given.json, `${JSON.stringify(figures, null, 2)}\n`);
  return problems.length === 0 ? 0 : 1;
});
