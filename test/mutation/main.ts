// `npm run test:mutation`: measures the tests with a random sample of generated mutants, and lists those that no test
// detects. It works in a temporary copy of the project, and never changes the project's own files.
//
// Stryker's instrumenter generates the mutants. Stryker's runner is not used: it can neither draw a sample nor run the
// closest tests first, and it fails on a tsconfig.json with TypeScript 7.

import { execFileSync } from "node:child_process";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { parseArgs } from "node:util";
import { parseCount, runCommand, untilAskedToEnd } from "../../tools/local/command.ts";
import { projectRoot } from "../../tools/local/project.ts";
import { type Coverage, type Importers, importersOf, relatedTests } from "./related.ts";
import { Runner } from "./runner.ts";
import { sampleMutants } from "./sample.ts";
import { type Mutant, productSources, type Sources } from "./sources.ts";

/** A mutant faces the first of these projects that executes it. */
const PROJECTS = ["unit", "workerd"];
const COVERAGE_MS_MAX = 30 * 60_000;
/** A run has hung if it takes this much longer than without the mutant. */
const TIMEOUT = { factor: 3, extraMs: 15_000 };
const EXCERPT_LENGTH = 100;

const USAGE = `npm run test:mutation -- [options] [PATH...]    runs generated mutants against their related tests, and lists the survivors

  PATH            draws only from files whose path starts with this, such as client/; default: the whole product
  --seed S        chooses the mutants; default: 1
  --mutants N     default: 100
  --seconds N     for more distant tests, after a mutant has survived the closest ones; default: 8
  --json FILE     writes the result of every mutant`;

interface Result extends Mutant {
  readonly state: "killed" | "timeout" | "survived" | "not covered";
  readonly detail: string;
}

interface Suite {
  readonly runner: Runner;
  readonly coverage: Coverage;
  readonly importers: Importers;
  readonly budgetMs: number;
}

function projectFiles(): readonly string[] {
  const listed = execFileSync("git", ["ls-files", "-z", "--cached", "--others", "--exclude-standard"], {
    cwd: projectRoot,
    encoding: "utf8",
  });
  return listed
    .split("\0")
    .filter((file) => file !== "" && fs.existsSync(path.join(projectRoot, file)))
    .sort();
}

function fillSandbox(sandbox: string, files: readonly string[], instrumented: Sources): void {
  for (const file of files) fs.cpSync(path.join(projectRoot, file), path.join(sandbox, file));
  for (const [file, source] of instrumented) fs.writeFileSync(path.join(sandbox, file), source);
  for (const folder of ["tmp", "node_modules"]) fs.mkdirSync(path.join(sandbox, folder));
  // Without the caches, into which the tests write bundles of the instrumented code.
  const packages = fs.readdirSync(path.join(projectRoot, "node_modules"));
  for (const name of packages.filter((name) => name === ".bin" || !name.startsWith("."))) {
    fs.symlinkSync(path.join(projectRoot, "node_modules", name), path.join(sandbox, "node_modules", name));
  }
}

/** Runs all tests once without a mutant. Files that fail then, such as those that read source text, are left out. */
async function measureCoverage(runner: Runner): Promise<Coverage> {
  const result = await runner.run({}, COVERAGE_MS_MAX);
  if (result === "timeout") throw new Error("the tests do not end without a mutant");
  const passed = result.files.filter(({ hasFailed }) => !hasFailed);
  for (const { file, hasFailed } of result.files) if (hasFailed) console.log(`  left out, fails already: ${file}`);
  if (passed.length === 0 || result.hasUnhandledErrors) throw new Error("the tests are broken without a mutant");
  return {
    tests: passed.map(({ file, durationMs, inTests }) => ({ file, durationMs, covered: new Set(inTests) })),
    atLoad: new Set(result.files.flatMap(({ outsideTests }) => outsideTests)),
  };
}

/** Resolves with undefined if no test of the suite executes the mutant. */
async function challenge(
  mutant: Mutant,
  { runner, coverage, importers, budgetMs }: Suite,
): Promise<Result | undefined> {
  const { all, chosen } = relatedTests(mutant, coverage, importers, budgetMs);
  if (all.length === 0) return undefined;
  const files = chosen.map(({ file }) => file);
  const expectedMs = chosen.reduce((sum, { durationMs }) => sum + durationMs, 0);
  const run = await runner.run({ mutant: { id: mutant.id, files } }, expectedMs * TIMEOUT.factor + TIMEOUT.extraMs);
  if (run === "timeout") return { ...mutant, state: "timeout", detail: "the tests hang" };
  const failed = run.files.find(({ hasFailed }) => hasFailed);
  if (failed !== undefined || run.hasUnhandledErrors) {
    return { ...mutant, state: "killed", detail: failed?.file ?? "an unhandled error" };
  }
  if (run.files.length !== files.length) throw new Error(`only ${run.files.length} of ${files.length} test files ran`);
  const detail = `passed ${files.length} of the ${all.length} test files that execute it, first ${files[0]}`;
  return { ...mutant, state: "survived", detail };
}

function printReport(results: readonly Result[]): void {
  const excerpt = (code: string) => code.replaceAll(/\s+/g, " ").slice(0, EXCERPT_LENGTH);
  const undetected = results
    .filter(({ state }) => state === "survived" || state === "not covered")
    .sort((one, other) => one.file.localeCompare(other.file) || one.line - other.line);
  for (const { file, line, state, detail, original, replacement } of undetected) {
    console.log(`\n${file}:${line} ${state}: ${detail}\n  - ${excerpt(original)}\n  + ${excerpt(replacement)}`);
  }
  const counts = [...Map.groupBy(results, ({ state }) => state)].map(([state, { length }]) => `${length} ${state}`);
  console.log(`\n${results.length - undetected.length} of ${results.length} mutants detected (${counts.join(", ")})`);
}

async function challengeAll(
  mutants: readonly Mutant[],
  runners: ReadonlyMap<string, Runner>,
  options: Pick<Suite, "importers" | "budgetMs">,
): Promise<readonly Result[]> {
  const results: Result[] = [];
  const left = new Set(mutants);
  for (const [project, runner] of runners) {
    if (left.size === 0) break;
    console.log(`running the ${project} tests once, to see which mutants they execute`);
    const coverage = await measureCoverage(runner);
    for (const mutant of left) {
      const result = await challenge(mutant, { runner, coverage, ...options });
      if (result === undefined) continue;
      left.delete(mutant);
      results.push(result);
      console.log(`  ${results.length}/${mutants.length} ${result.state}: ${mutant.file}:${mutant.line}`);
    }
    runner.stop();
  }
  const detail = `no ${PROJECTS.join(" or ")} test executes it`;
  return [...results, ...[...left].map((mutant) => ({ ...mutant, state: "not covered" as const, detail }))];
}

await runCommand(USAGE, async () => {
  const text = { type: "string" } as const;
  const options = { seed: text, mutants: text, seconds: text, json: text };
  const { values, positionals } = parseArgs({ options, allowPositionals: true });
  const seed = parseCount("--seed", values.seed ?? "1", { min: 0, max: 999_999_999 });
  const count = parseCount("--mutants", values.mutants ?? "100", { min: 1, max: 100_000 });
  const budgetMs = 1_000 * parseCount("--seconds", values.seconds ?? "8", { min: 0, max: 3_600 });
  const files = projectFiles();
  const read = (file: string) => [file, fs.readFileSync(path.join(projectRoot, file), "utf8")] as const;
  const sources = files.filter((file) => file.endsWith(".ts")).map(read);
  const product = productSources(new Map(sources), positionals);
  const { total, mutants, instrumented } = await sampleMutants(product, count, seed);
  console.log(`seed ${seed}: ${mutants.length} of ${total} mutants in ${product.size} files`);

  const sandbox = fs.realpathSync(fs.mkdtempSync(path.join(tmpdir(), "halo-mutation-")));
  const runners = new Map(PROJECTS.map((project) => [project, new Runner(sandbox, project)]));
  void untilAskedToEnd().then(() => process.exit(1));
  process.on("exit", () => {
    for (const runner of runners.values()) runner.stop();
    fs.rmSync(sandbox, { recursive: true, force: true, maxRetries: 5 });
  });
  try {
    fillSandbox(sandbox, files, instrumented);
    const results = await challengeAll(mutants, runners, { importers: importersOf(new Map(sources)), budgetMs });
    printReport(results);
    if (values.json !== undefined) fs.writeFileSync(values.json, `${JSON.stringify({ seed, results }, null, 2)}\n`);
    return 0;
  } finally {
    for (const runner of runners.values()) runner.stop();
  }
});
