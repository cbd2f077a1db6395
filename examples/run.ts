// `npm run examples [-- NAME…]`: runs each example on a temporary local workerd, and compares its output with
// `expected.txt`. Exit status 0: all outputs match.
//
// An example is a folder with `main.ts`, which runs in Node. A recipe also has a `wrangler.jsonc`: its Worker contains
// Halo, and runs alone. The other examples share one cluster. If one has a `wrangler.toml`, its Worker runs beside
// Halo's with the service bindings in that file.

import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { mkdtemp, readdir, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { unstable_readConfig as readWranglerConfig } from "wrangler";
import { Halo } from "../client/index.ts";
import { buildWorker } from "../tools/local/build.ts";
import { runCommand, UsageError } from "../tools/local/command.ts";
import { startLocal } from "../tools/local/local.ts";
import { freePort, LOOPBACK } from "../tools/local/ports.ts";
import { projectRoot } from "../tools/local/project.ts";
import type { GuestPlan } from "../tools/local/runtime/runtime-plan.ts";
import { untilAllAnswer } from "../tools/local/status.ts";
import { newToken } from "../tools/local/token.ts";
import { startRecipe } from "./support/recipe-server.ts";

const examplesDir = path.join(projectRoot, "examples");
const ALL_ANSWER_TIMEOUT_MS = 30_000;
const EXAMPLE_TIMEOUT_MS = 120_000;

/** The fields of Wrangler's configuration that are used here. */
interface WranglerConfig {
  readonly name?: string | undefined;
  readonly main?: string | undefined;
  readonly compatibility_date?: string | undefined;
  readonly services?: readonly {
    readonly binding: string;
    readonly service: string;
    readonly entrypoint?: string | undefined;
  }[];
}

async function main(): Promise<number> {
  const names = await chosen(process.argv.slice(2));
  const recipes = names.filter((name) => existsSync(path.join(examplesDir, name, "wrangler.jsonc")));
  const others = names.filter((name) => !recipes.includes(name));
  const directory = await mkdtemp(path.join(tmpdir(), "halo-examples-"));
  const results: boolean[] = [];
  try {
    for (const name of recipes) results.push(await runRecipe(name, directory));
    if (others.length > 0) results.push(...(await runOnCluster(others, directory)));
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
  const failed = results.filter((hasPassed) => !hasPassed).length;
  console.log(`${names.length - failed} examples passed, ${failed} failed`);
  return failed === 0 ? 0 : 1;
}

async function runRecipe(name: string, directory: string): Promise<boolean> {
  // A recipe that calls another API finds it at this address, where its `main.ts` listens.
  const upstream = `http://${LOOPBACK}:${await freePort()}`;
  const server = await startRecipe(path.join(examplesDir, name), path.join(directory, name), upstream);
  try {
    const { HALO_URL: url, HALO_TOKEN: token } = server.environment;
    // Warms the cluster up with one read and one write. On a busy machine, the recipe's cache would not wait for the
    // slow first calls, and its output would differ.
    const halo = new Halo({ url, token, deadlineMs: ALL_ANSWER_TIMEOUT_MS, onUnavailable: "throw" });
    await halo.getOrSet("ready", () => true);
    const hasPassed = await runExample(name, { ...server.environment, UPSTREAM_URL: upstream });
    if (!hasPassed) process.stdout.write(server.logs());
    return hasPassed;
  } finally {
    await server.stop();
  }
}

async function runOnCluster(names: readonly string[], directory: string): Promise<boolean[]> {
  const guests = new Map<string, GuestPlan>();
  for (const name of names) {
    const config = path.join(examplesDir, name, "wrangler.toml");
    if (existsSync(config)) guests.set(name, await guestOf(config));
  }
  // An example that needs an origin listens at this address.
  const vars = { HALO_ORIGIN: `http://${LOOPBACK}:${await freePort()}` };
  const cluster = await startLocal({
    persistTo: path.join(directory, "data"),
    logFile: path.join(directory, "local.log"),
    token: newToken(),
    vars,
    guests: [...guests.values()],
  });
  try {
    await untilAllAnswer(cluster, ALL_ANSWER_TIMEOUT_MS);
    const shared = { ...vars, HALO_URL: cluster.url, HALO_TOKEN: cluster.token };
    const results: boolean[] = [];
    for (const name of names)
      results.push(await runExample(name, { ...shared, EXAMPLE_URL: `http://${LOOPBACK}:${guests.get(name)?.port}` }));
    return results;
  } finally {
    await cluster.stop();
  }
}

async function chosen(asked: readonly string[]): Promise<readonly string[]> {
  const entries = await readdir(examplesDir, { withFileTypes: true });
  const all = entries
    .filter((entry) => existsSync(path.join(examplesDir, entry.name, "main.ts")))
    .map((entry) => entry.name)
    .sort();
  const unknown = asked.find((name) => !all.includes(name));
  if (unknown !== undefined) throw new UsageError(`there is no example "${unknown}": expected ${all.join(", ")}`);
  return asked.length === 0 ? all : asked;
}

async function guestOf(file: string): Promise<GuestPlan> {
  const config: WranglerConfig = readWranglerConfig({ config: file }, { hideWarnings: true });
  const { name, main: entry, compatibility_date: compatibilityDate, services = [] } = config;
  if (name === undefined || entry === undefined || compatibilityDate === undefined) {
    throw new Error(`${file}: name, main and compatibility_date are needed`);
  }
  const port = await freePort();
  return {
    name,
    workerPath: await buildWorker(path.relative(projectRoot, path.resolve(path.dirname(file), entry))),
    compatibilityDate,
    services: services.map(({ binding, service, entrypoint = "default" }) => ({ binding, service, entrypoint })),
    // The login example needs its own address and a secret.
    vars: { BETTER_AUTH_URL: `http://${LOOPBACK}:${port}`, BETTER_AUTH_SECRET: newToken() },
    port,
  };
}

async function runExample(name: string, places: Readonly<Record<string, string>>): Promise<boolean> {
  const directory = path.join(examplesDir, name);
  const expected = await readFile(path.join(directory, "expected.txt"), "utf8");
  console.log(`── ${name}`);
  const { status, output, errors } = await execute(path.join(directory, "main.ts"), places);
  process.stdout.write(output);
  if (status === 0 && output === expected) return true;
  console.log(`── ${name} failed with status ${status}; expected:\n${expected}${errors}`);
  return false;
}

/** Runs the example in Node. Its environment has only the given variables. */
function execute(
  file: string,
  places: Readonly<Record<string, string>>,
): Promise<{ readonly status: number | null; readonly output: string; readonly errors: string }> {
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, [file], {
      env: { PATH: process.env.PATH, ...places },
      stdio: ["ignore", "pipe", "pipe"],
      timeout: EXAMPLE_TIMEOUT_MS,
    });
    let output = "";
    let errors = "";
    child.stdout.setEncoding("utf8").on("data", (text: string) => {
      output += text;
    });
    child.stderr.setEncoding("utf8").on("data", (text: string) => {
      errors += text;
    });
    child.on("error", reject);
    child.on("close", (status) => resolve({ status, output, errors }));
  });
}

const USAGE = `npm run examples [-- NAME…]    runs these examples, or all, against a local cluster of their own`;

await runCommand(USAGE, main);
