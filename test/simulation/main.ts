// npm run sim -- --seed S                    replays one seed with a readable log of events
// npm run sim -- --runs N [--jobs J] [--seed S] [--json FILE]   searches N seeds from S, or from a random one
// --workload reshard                        makes each of them a world in which slots move from shard to shard; others: swarm.ts
// --platform paid|free|worst|ideal|FILE      the times and limits of the platform. Default: paid. FILE: from `selftest --json`
// --fault outbound                          leaves out the storm, and gives one replica this fault; others: replica-faults.ts
// Both print what they did; a search also prints how often every fault and every rare path has occurred (coverage.ts).
// Exit status 0 only if no seed broke a promise, and if a full search has left no row of that table at zero.
// Before it fails for such a row, it searches further seeds for it (rare-rows.ts).

import { execFileSync } from "node:child_process";
import { randomInt } from "node:crypto";
import { writeFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { coverageGaps, coverageTable, FULL_SEARCH_RUNS } from "./coverage.ts";
import { PHASE_FAULT_KINDS } from "./faulty-replica.ts";
import { DEFAULT_PLATFORM, platformOf } from "./platform-worlds.ts";
import { searchMissingRows } from "./rare-rows.ts";
import { search, seedsFrom } from "./search.ts";
import type { SeedReport } from "./search-worker.ts";
import { type SimulationResult, simulate } from "./simulation.ts";
import { WORKLOADS } from "./swarm.ts";
import { combinedHash } from "./trace.ts";

/** Below what a thread can be asked for as a whole number, and short to type. */
const SEED_MAX = 1_000_000_000;
/** Events shown of a failing seed. */
const LAST_LINES = 40;

interface Figures {
  readonly runs: number;
  readonly failures: number;
  /** Each failing seed with its checkers, for the verdict of the search workflow. */
  readonly violations: readonly { readonly seed: number; readonly checker: string }[];
  /** Rows of the coverage table that a full search has left at zero. */
  readonly uncovered: readonly string[];
  /** Of replica groups: a simulation with two shards counts twice. */
  readonly simulated_seconds: number;
  readonly wall_seconds: number;
  readonly trace_hash: string;
}

function wholeNumber(name: string, text: string | undefined, otherwise: number): number {
  if (text === undefined) return otherwise;
  const value = Number(text);
  if (/^\d+$/.test(text) && value >= (name === "seed" ? 0 : 1) && value <= SEED_MAX) return value;
  console.error(`--${name} is "${text}": expected a whole number up to ${SEED_MAX}`);
  process.exit(2);
}

function oneOf<Name extends string>(
  option: string,
  text: string | undefined,
  names: readonly Name[],
): Name | undefined {
  const name = names.find((candidate) => candidate === text);
  if (text === undefined || name !== undefined) return name;
  console.error(`--${option} is "${text}": expected one of ${names.join(", ")}`);
  process.exit(2);
}

function platformNamed(choice: string): ReturnType<typeof platformOf> {
  try {
    return platformOf(choice);
  } catch (error) {
    console.error(`--platform is "${choice}": ${error instanceof Error ? error.message : error}`);
    process.exit(2);
  }
}

function commit(): string {
  try {
    return execFileSync("git", ["rev-parse", "--short", "HEAD"], { encoding: "utf8" }).trim();
  } catch {
    return "unknown";
  }
}

async function explain({ seed, violations }: SeedReport): Promise<void> {
  const result = await simulate(seed, { keepsText: true, workload, platform, fault });
  console.log(`\nseed ${seed} failed at commit ${commit()}`);
  for (const line of result.lastLines.slice(-LAST_LINES)) console.log(line);
  for (const { checker, message, atMs } of violations) console.log(`${checker} at ${atMs.toFixed(3)} ms: ${message}`);
  console.log(`replay: npm run sim -- ${CHOICES}--seed ${seed}`);
}

async function searchSeeds(runs: number, jobs: number, firstSeed: number): Promise<Figures> {
  console.log(`simulating ${runs} seeds from ${firstSeed} on ${jobs} thread(s)`);
  const reports: SeedReport[] = [];
  const startMs = performance.now();
  await search({
    seeds: seedsFrom(firstSeed, runs),
    jobs,
    workload,
    platform,
    fault,
    onReport: (report) => {
      reports.push(report);
      // At once: a long search may never get to its end.
      for (const { checker, message } of report.violations) console.log(`seed ${report.seed}: ${checker}: ${message}`);
      return false;
    },
  });
  const wallSeconds = (performance.now() - startMs) / 1_000;
  reports.sort((left, right) => left.seed - right.seed);
  const failed = reports.filter(({ violations }) => violations.length > 0);
  for (const report of failed.slice(0, 3)) await explain(report);
  const simulatedSeconds = reports.reduce((sum, { groupMs }) => sum + groupMs, 0) / 1_000;
  const operations = reports.reduce((sum, report) => sum + report.operations, 0);
  printCoverage(reports);
  const speed = simulatedSeconds / wallSeconds / jobs;
  // On a shared machine the wall clock counts other people's work too.
  const cpuSpeed = cpuSpeedOf(reports);
  const speedOfThree = cpuSpeedOf(reports.filter(({ isOneGroupOfThree }) => isOneGroupOfThree));
  console.log(
    `${runs} runs, ${failed.length} failures${failed.length > 0 ? ` (seeds ${failed.map(({ seed }) => seed).join(", ")})` : ""}; ` +
      `${operations} operations in ${simulatedSeconds.toFixed(0)} simulated group-seconds, ${wallSeconds.toFixed(1)} s; ` +
      `${speed.toFixed(0)} group-seconds per second and thread, ${cpuSpeed.toFixed(0)} per second of processor time, ` +
      `${speedOfThree.toFixed(0)} in worlds of one group of three`,
  );
  const isMixed = workload === undefined && fault === undefined && platform !== null;
  const further = isMixed ? await fillGaps(reports, jobs, firstSeed + runs) : [];
  failed.push(...further.filter(({ violations }) => violations.length > 0));
  const uncovered = isMixed ? coverageGaps([...reports, ...further].map(({ counts }) => counts)) : [];
  if (uncovered.length > 0) console.log(`FAILED: no run has covered: ${uncovered.join("; ")}`);
  return {
    runs: reports.length,
    uncovered,
    failures: failed.length,
    violations: failed.flatMap(({ seed, violations }) => checkersOf(seed, violations)),
    simulated_seconds: simulatedSeconds,
    wall_seconds: wallSeconds,
    trace_hash: combinedHash(reports.map(({ traceHash }) => traceHash)),
  };
}

/** Searches further seeds for the rows that a full search has left at zero, and prints their violations. */
async function fillGaps(
  reports: readonly SeedReport[],
  jobs: number,
  firstSeed: number,
): Promise<readonly SeedReport[]> {
  const covered = reports.map(({ counts }) => counts);
  const gaps = coverageGaps(covered);
  if (gaps.length === 0) return [];
  const further = await searchMissingRows(covered, { firstSeed, jobs, platform });
  console.log(`${further.length} further runs have searched for: ${gaps.join("; ")}`);
  for (const { seed, workload, violations } of further) {
    const name = workload === undefined ? `seed ${seed}` : `seed ${seed} with --workload ${workload}`;
    for (const { checker, message } of violations) console.log(`FAILED: ${name}: ${checker}: ${message}`);
  }
  return further;
}

function checkersOf(seed: number, violations: SeedReport["violations"]): Figures["violations"] {
  return [...new Set(violations.map(({ checker }) => checker))].map((checker) => ({ seed, checker }));
}

/** Group-seconds per second of processor time. */
function cpuSpeedOf(reports: readonly SeedReport[]): number {
  const sum = (of: (report: SeedReport) => number) => reports.reduce((total, report) => total + of(report), 0);
  return sum(({ groupMs }) => groupMs) / sum(({ cpuMs }) => cpuMs);
}

function printCoverage(reports: readonly SeedReport[]): void {
  for (const { what, times, runs } of coverageTable(reports.map(({ counts }) => counts))) {
    const share = `${((runs / reports.length) * 100).toFixed(0)} % of runs`;
    console.log(`${String(times).padStart(9)}  ${share.padStart(13)}  ${what}`);
  }
}

async function replay(seed: number): Promise<Figures> {
  const startMs = performance.now();
  const result: SimulationResult = await simulate(seed, {
    keepsText: true,
    workload,
    platform,
    fault,
    onLine: (line) => console.log(line),
  });
  for (const { checker, message } of result.violations) console.log(`BROKEN ${checker}: ${message}`);
  console.log(`commit ${commit()}, replay: npm run sim -- ${CHOICES}--seed ${seed}`);
  console.log(`seed ${seed}: ${result.operations} operations, ${result.faults} faults, trace ${result.traceHash}`);
  return {
    runs: 1,
    uncovered: [],
    failures: result.violations.length > 0 ? 1 : 0,
    violations: checkersOf(seed, result.violations),
    simulated_seconds: result.groupMs / 1_000,
    wall_seconds: (performance.now() - startMs) / 1_000,
    trace_hash: result.traceHash,
  };
}

const { values } = parseArgs({
  options: {
    seed: { type: "string" },
    runs: { type: "string" },
    jobs: { type: "string" },
    json: { type: "string" },
    workload: { type: "string" },
    fault: { type: "string" },
    platform: { type: "string", default: DEFAULT_PLATFORM },
  },
});
const workload = oneOf("workload", values.workload, WORKLOADS);
const fault = oneOf("fault", values.fault, PHASE_FAULT_KINDS);
const platform = platformNamed(values.platform);
const CHOICES =
  (workload === undefined ? "" : `--workload ${workload} `) +
  (fault === undefined ? "" : `--fault ${fault} `) +
  (values.platform === DEFAULT_PLATFORM ? "" : `--platform ${values.platform} `);
const firstSeed = wholeNumber("seed", values.seed, randomInt(SEED_MAX / 2));
const figures =
  values.runs === undefined && values.seed !== undefined
    ? await replay(firstSeed)
    : await searchSeeds(
        wholeNumber("runs", values.runs, FULL_SEARCH_RUNS),
        wholeNumber("jobs", values.jobs, 1),
        firstSeed,
      );
if (values.json !== undefined) writeFileSync(values.json, `${JSON.stringify(figures, null, 2)}\n`);
process.exitCode = figures.failures === 0 && figures.uncovered.length === 0 ? 0 : 1;
