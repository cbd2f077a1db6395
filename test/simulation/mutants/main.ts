// npm run sim:mutants [-- --markdown FILE] [--json FILE] [--only NAME,NAME] [--budget N] [--jobs N] [--first-seed S]
// Injects each hand-written mutant in turn and searches for a seed at which a checker fails. The exit status is 0 only if
// all are caught within the budget. `--markdown` replaces the results in test/simulation/mutants/README.md.

import { readFileSync, writeFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { search as searchDeployments } from "../../deployment/simulation/search.ts";
import type { RunReport } from "../../deployment/simulation/simulation.ts";
import { GAVE_UP } from "../checkers/report.ts";
import { search, seedsFrom } from "../search.ts";
import type { SeedReport } from "../search-worker.ts";
import { MUTANTS, MUTANTS_BY_PROTOCOL } from "./list.ts";
import { type Mutant, mutatedSources, worldsOf } from "./mutate.ts";

/** Each mutant must be caught within this many runs. */
const BUDGET_RUNS = 300;

const TABLE_BEGIN = "<!-- mutants: written by npm run sim:mutants -->";
const TABLE_END = "<!-- mutants: end -->";

interface Row {
  readonly mutant: string;
  readonly mistake: string;
  readonly caught: boolean;
  readonly checker?: string | undefined;
  readonly seed?: number | undefined;
  readonly runs: number;
  /** Seeds at which a checker gave up. That is a defect of the simulator, and does not count as caught. */
  readonly unjudged: readonly number[];
}

/** Runs the seeds in the mutant's simulation. `onRun` gets the checkers that have failed, and says whether to stop. */
function runSeeds(
  mutant: Mutant,
  { seeds, jobs, isInjected }: { seeds: readonly number[]; jobs: number; isInjected: boolean },
  onRun: (seed: number, checkers: readonly string[]) => boolean,
): Promise<unknown> {
  const injected = isInjected ? mutant : undefined;
  if (mutant.deployment === undefined) {
    const checkersOf = ({ violations }: SeedReport) => violations.map(({ checker }) => checker);
    const onReport = (report: SeedReport) => onRun(report.seed, checkersOf(report));
    return search({ seeds, jobs, mutant: injected, ...worldsOf(mutant), onReport });
  }
  const rulesOf = ({ failures }: RunReport) =>
    failures.map(({ kind }) => (kind.startsWith("simulation") ? GAVE_UP : kind.replace(/^.*?: /, "")));
  return searchDeployments(seeds, jobs, mutant.deployment, (report) => onRun(report.seed, rulesOf(report)), injected);
}

/** Whether the seed also fails without the mutant, in which case it proves nothing. */
async function isBrokenAnyway(mutant: Mutant, seed: number): Promise<boolean> {
  let isBroken = false;
  await runSeeds(mutant, { seeds: [seed], jobs: 1, isInjected: false }, (_, checkers) => {
    isBroken = checkers.length > 0;
    return isBroken;
  });
  return isBroken;
}

async function tryMutant(mutant: Mutant, firstSeed: number, budget: number, jobs: number): Promise<Row> {
  let runs = 0;
  const found: { seed: number; checker: string }[] = [];
  const unjudged: number[] = [];
  await runSeeds(mutant, { seeds: [...seedsFrom(firstSeed, budget)], jobs, isInjected: true }, (seed, checkers) => {
    runs++;
    const checker = checkers.find((name) => name !== GAVE_UP);
    if (checker === undefined && checkers.length > 0) unjudged.push(seed);
    if (checker !== undefined) found.push({ seed, checker });
    return checker !== undefined;
  });
  // Threads race: the lowest seed is the same every time.
  const first = found.sort((left, right) => left.seed - right.seed)[0];
  const { name, mistake } = mutant;
  if (first !== undefined && (await isBrokenAnyway(mutant, first.seed)))
    throw new Error(`seed ${first.seed} breaks a promise (${first.checker}) without the mistake "${name}" as well`);
  return {
    mutant: name,
    mistake,
    caught: first !== undefined,
    ...first,
    runs: first ? first.seed - firstSeed + 1 : runs,
    unjudged,
  };
}

function print({ mutant, caught, checker, seed, runs, unjudged }: Row): void {
  const verdict = caught ? `${checker}, seed ${seed}` : "NOT CAUGHT";
  console.log(`${mutant.padEnd(38)} ${verdict.padEnd(46)} ${String(runs).padStart(5)} runs`);
  if (unjudged.length > 0) console.log(`  histories not judged at seeds ${unjudged.join(", ")}`);
}

/** One section for each protocol, with its mutants grouped by the checker that caught them. */
function markdownOf(table: readonly Row[]): string {
  const sections = Object.entries(MUTANTS_BY_PROTOCOL).map(([protocol, mutants]) => {
    const rows = table.filter((row) => mutants.some(({ name }) => name === row.mutant));
    const items = [...Map.groupBy(rows, ({ checker }) => checker ?? "**not caught**")].map(
      ([checker, caught]) => `- ${checker}: ${caught.map(({ mutant, runs }) => `\`${mutant}\` (${runs})`).join(", ")}`,
    );
    return `## ${protocol}\n\n${items.join("\n")}`;
  });
  return sections.join("\n\n");
}

function writeInto(file: string, table: readonly Row[]): void {
  const [before, rest] = readFileSync(file, "utf8").split(TABLE_BEGIN);
  const after = rest?.split(TABLE_END)[1];
  if (before === undefined || after === undefined) throw new Error(`${file} has no place for the table of mutants`);
  writeFileSync(file, `${before}${TABLE_BEGIN}\n\n${markdownOf(table)}\n\n${TABLE_END}${after}`);
}

function wholeNumber(name: string, text: string): number {
  if (/^[1-9]\d{0,8}$/.test(text)) return Number(text);
  console.error(`--${name} is "${text}": expected a whole number from 1 to 999999999`);
  process.exit(2);
}

const { values } = parseArgs({
  options: {
    json: { type: "string" },
    markdown: { type: "string" },
    only: { type: "string" },
    budget: { type: "string", default: String(BUDGET_RUNS) },
    jobs: { type: "string", default: "2" },
    "first-seed": { type: "string", default: "1" },
  },
});
const names = values.only?.split(",");
const chosen = MUTANTS.filter(({ name }) => names === undefined || names.includes(name));
const unknown = names?.filter((name) => !MUTANTS.some((mutant) => mutant.name === name)) ?? [];
if (unknown.length > 0) {
  console.error(`unknown mutants: ${unknown.join(", ")}`);
  process.exit(2);
}
const budget = wholeNumber("budget", values.budget);
const jobs = wholeNumber("jobs", values.jobs);
const firstSeed = wholeNumber("first-seed", values["first-seed"]);
// A mutant that no longer applies would fail at every seed, which must not count as caught.
for (const mutant of chosen) mutatedSources(mutant);
const startMs = performance.now();
const table: Row[] = [];
for (const mutant of chosen) {
  const row = await tryMutant(mutant, firstSeed, budget, jobs);
  table.push(row);
  print(row);
}
const caught = table.filter((row) => row.caught).length;
const minutes = (performance.now() - startMs) / 60_000;
console.log(
  `${caught} of ${table.length} mutants caught, budget ${budget} runs each; ` +
    `${table.reduce((sum, { runs }) => sum + runs, 0)} runs in ${minutes.toFixed(1)} minutes`,
);
if (values.json !== undefined)
  writeFileSync(values.json, `${JSON.stringify({ mutants: table.length, caught, table }, null, 2)}\n`);
if (values.markdown !== undefined) writeInto(values.markdown, table);
const isJudged = table.every(({ unjudged }) => unjudged.length === 0);
process.exitCode = caught === table.length && isJudged ? 0 : 1;
