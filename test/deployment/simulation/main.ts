// `npm run sim:deployment`: searches seeds, or replays one. test/README.md describes the simulation.

import { randomInt } from "node:crypto";
import { writeFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { Command, InvalidArgumentError, Option } from "commander";
import { combinedHash } from "../../simulation/trace.ts";
import { RELAY_COUNTS } from "./checkers/relays.ts";
import { EVENT_NAMES } from "./checkers/true-errors.ts";
import type { FaultKind } from "./faults/kinds.ts";
import { FAULT_KINDS } from "./faults/storm.ts";
import { productFiles } from "./reach.ts";
import { failureText } from "./report.ts";
import { judgedCalls, judgedTable } from "./rules.ts";
import { search } from "./search.ts";
import { CALM, type RunReport, simulateDeployment } from "./simulation.ts";
import { WORKLOADS } from "./workloads/list.ts";

const LISTED_MAX = 100;

const wholeNumber = (min: number) => (text: string) => {
  if (/^\d{1,15}$/.test(text) && Number(text) >= min) return Number(text);
  throw new InvalidArgumentError(`Expected a whole number of at least ${min}.`);
};

const flags = new Command("npm run sim:deployment --")
  .description("Simulates whole deployments. With --seed alone, replays that seed and prints every event.")
  .option("--runs <count>", "search this many seeds (default: 20)", wholeNumber(1))
  .option("--seed <number>", "the first seed (default: a random one)", wholeNumber(0))
  .option("--jobs <count>", "the number of threads", wholeNumber(1), availableParallelism())
  .option("--json <file>", "write the results of the search to this file")
  .addOption(
    new Option("--workload <names...>", "replace the drawn workloads").choices([...Object.keys(WORKLOADS), CALM]),
  )
  .addOption(new Option("--fault <kinds...>", "replace the drawn faults").choices([...FAULT_KINDS, "none"]))
  .addHelpText("after", "\nThe folders workloads/ and faults/ in test/deployment/simulation/ define these names.")
  .parse()
  .opts<{ runs?: number; seed?: number; jobs: number; json?: string; workload?: string[]; fault?: string[] }>();

const options = { workloads: flags.workload, faults: flags.fault?.filter((kind) => kind !== "none") as FaultKind[] };

async function replay(seed: number): Promise<number> {
  const report = await simulateDeployment(seed, { ...options, onLine: console.log });
  console.log(`\n${failureText(report, options) ?? `Seed ${seed} passes.\n${report.description}`}`);
  console.log(`Trace: ${report.traceHash}`);
  return report.failures.length;
}

async function searchFrom(firstSeed: number, runs: number): Promise<number> {
  console.log(`Simulating seeds ${firstSeed} to ${firstSeed + runs - 1}.`);
  const reports: RunReport[] = [];
  const seeds = Array.from({ length: runs }, (_, at) => firstSeed + at);
  const reached = await search(seeds, flags.jobs, options, (report) => {
    if (report.failures.length > 0) console.log(`\n${failureText(report, options)}\n`);
    if (reports.push(report) % 10 === 0) console.log(`${reports.length} of ${runs} runs have ended.`);
  });
  const results = resultsOf(
    reports.sort((left, right) => left.seed - right.seed),
    reached,
  );
  printResults(results);
  if (flags.json !== undefined) writeFileSync(flags.json, `${JSON.stringify(results, null, 2)}\n`);
  return results.failures;
}

function printResults(results: ReturnType<typeof resultsOf>): void {
  const list = (title: string, names: readonly string[]) => {
    const shown = names.length > LISTED_MAX ? "too many to print; use more runs, or --json" : names.join(", ");
    console.log(`\n${title} (${names.length}): ${shown}`);
  };
  list("Product files never reached", results.unreached_files);
  list("Log events never reached", results.unreached_events);
  list("Faults never injected", results.unreached_faults);
  console.log(`\n${judgedTable(results.judged_calls)}`);
  console.log(`\nCalls of relays: ${RELAY_COUNTS.map((name) => `${name} ${results.counts[name] ?? 0}`).join(", ")}`);
  const { runs, failures, failed_seeds, wall_seconds } = results;
  console.log(
    `\n${runs} runs in ${wall_seconds} s, ${failures} failed${failures > 0 ? `: ${failed_seeds.join(", ")}` : ""}`,
  );
}

function resultsOf(reports: readonly RunReport[], reached: ReadonlySet<string>) {
  const failed = reports.filter(({ failures }) => failures.length > 0).map(({ seed }) => seed);
  const counts: Record<string, number> = {};
  for (const [name, count] of reports.flatMap((report) => Object.entries(report.counts)).sort()) {
    counts[name] = (counts[name] ?? 0) + count;
  }
  return {
    runs: reports.length,
    failures: failed.length,
    failed_seeds: failed,
    violations: reports.flatMap(({ seed, failures }) => failures.map(({ checker, rule }) => ({ seed, checker, rule }))),
    unreached_files: productFiles().filter((file) => !reached.has(file)),
    unreached_events: EVENT_NAMES.filter((event) => counts[`event ${event}`] === undefined),
    unreached_faults: FAULT_KINDS.filter((kind) => counts[`fault ${kind}`] === undefined),
    judged_calls: judgedCalls(reports),
    counts,
    wall_seconds: Math.round(process.uptime()),
    trace_hash: combinedHash(reports.map(({ traceHash }) => traceHash)),
  };
}

// A replay is often piped into a program that stops reading early.
process.stdout.on("error", () => process.exit());
const { seed, runs, json } = flags;
const isReplay = seed !== undefined && runs === undefined && json === undefined;
const failures = await (isReplay ? replay(seed) : searchFrom(seed ?? randomInt(1e9), runs ?? 20));
process.exitCode = failures === 0 ? 0 : 1;
