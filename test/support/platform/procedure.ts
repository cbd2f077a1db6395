// Follows pages of the documentation in a project folder, with the real CLI and a simulated deployment. The output that
// the page shows is a snapshot: after a change of the CLI, `npm run test:integration -- procedures -u` rewrites it.

import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, vi } from "vitest";
import type { Environment } from "../../../cli/connection.ts";
import { EXIT } from "../../../cli/exit.ts";
import { projectRoot } from "../../../tools/local/project.ts";
import { halo } from "../cli.ts";
import { type Block, blocksOf, HEADING_OR_BLOCK, readPage } from "../procedure.ts";
import { runCli } from "./cli.ts";
import { ORIGIN, TOKEN, type Variables } from "./deployment.ts";
import { type Cluster, Platform } from "./fixture.ts";

const CONFIGURATION = "wrangler.jsonc";
/** This file exists from `wrangler deploy` until the simulated deployment has taken the configuration. */
const PENDING = "pending";
/** This file has the arguments of the last `wrangler deploy`. */
const DEPLOYED = "deployed";
/** The same whatever PLATFORM_SEED is, because the output shows terms and times. */
const SEED = 1;
const ENTRY = `export { HaloReplica, HaloDirectory, HaloEntrypoint, HaloAdmin, default } from "halo-cache/worker";\n`;

export class Reader {
  readonly #platform: Platform;
  /** The blocks of each page. */
  readonly #blocks: ReadonlyMap<string, readonly Block[]>;
  /** What each block that was used has printed. */
  readonly #printed = new Map<Block, string>();
  #cluster: Cluster | undefined;

  constructor(pages: readonly string[], platform: Platform) {
    this.#blocks = new Map(pages.map((page) => [page, blocksOf(page)]));
    this.#platform = platform;
  }

  /** Deploys a new cluster, and writes the configuration of its project. Commands reach it from now on. */
  async deploy(variables: Variables): Promise<Cluster> {
    const vars = { HALO_HOME: "weur", HALO_SHARDS: "2", ...variables };
    const objects = { type: "durable-object", storage: "sqlite" };
    const configuration = {
      ...{ name: "app", main: "index.ts", compatibility_date: "2026-11-01", vars },
      ...{ exports: { HaloReplica: objects, HaloDirectory: objects }, triggers: { crons: ["*/10 * * * *"] } },
      durable_objects: { code_update_strategy: { mode: "immediate" } },
      ...{ minify: true, upload_source_maps: true, observability: { enabled: true, logs: { invocation_logs: false } } },
    };
    writeFileSync(CONFIGURATION, JSON.stringify(configuration, null, 2));
    this.#cluster = this.#platform.deploy(vars);
    await this.#cluster.operator.shards();
    return this.#cluster;
  }

  /** The variables in the project's configuration. */
  get variables(): Variables {
    return JSON.parse(readFileSync(CONFIGURATION, "utf8")).vars;
  }

  /** The variables in the next `jsonc` block under a heading. */
  variablesUnder(heading: string): Variables {
    return JSON.parse(`{${this.#next(heading, "jsonc").code}}`).vars;
  }

  /** Runs the next `sh` block under a heading, and returns its output. Each command of the CLI must exit with `status`. */
  async run(heading: string, status: number = EXIT.ok): Promise<string> {
    const block = this.#next(heading, "sh");
    let output = "";
    for (const command of block.code.replaceAll(/\\\n */g, "").split("\n"))
      output += await this.#command(command, status);
    this.#printed.set(block, asShown(output));
    return output;
  }

  /** The page with the output of this run. Throws if a command was left out. */
  rewrite(page: string): string {
    const blocks = this.#blocks.get(page) ?? [];
    expect(blocks.filter((block) => block.language === "sh" && !this.#printed.has(block))).toEqual([]);
    const outputs = blocks
      .filter(({ language, output }) => output !== undefined || language === "text")
      .map((block) => this.#printed.get(block) ?? "no command has printed this\n");
    return readPage(page).replaceAll(HEADING_OR_BLOCK, (whole, _, language) =>
      language === "text" ? `\`\`\`text\n${outputs.shift()}\`\`\`` : whole,
    );
  }

  #next(heading: string, language: string): Block {
    const block = [...this.#blocks.values()]
      .flat()
      .find((each) => each.heading === heading && each.language === language && !this.#printed.has(each));
    if (block === undefined) throw new Error(`the page has no further ${language} block under "${heading}"`);
    return block;
  }

  async #command(command: string, expected: number): Promise<string> {
    if (/^npx wrangler (?:deploy(?: --durable-objects-code-update-mode immediate)?$|rollback )/.test(command))
      this.#cluster?.deployment.deploy(this.variables);
    // These need an account or a registry.
    if (/^(?:npx wrangler|npm install) /.test(command)) return "";
    if (!command.startsWith("npx halo-cache ")) {
      const env = { PATH: process.env.PATH, BACKUP_PASSPHRASE: "passphrase of the test" };
      return execFileSync("sh", ["-ec", command], { env, encoding: "utf8" });
    }
    const args = command.split(" ").slice(2);
    // `--yes` stands for the answer to a question.
    if ((await halo([...args, "--help"])).stdout.includes("--yes")) args.push("--yes");
    // Only `recover` needs the project's binding, which takes longer to open.
    const environment = args[0] === "recover" ? {} : { HALO_URL: ORIGIN, HALO_TOKEN: TOKEN };
    const { status, output } = await runInProject({ app: this.#cluster as Cluster }, args, environment);
    expect(status, `${command}\n${output}`).toBe(expected);
    return output;
  }
}

/** Returns the arguments of the last `wrangler deploy` in the project's folder. Undefined: there was none. */
export function deployedWith(): string | undefined {
  return existsSync(DEPLOYED) ? readFileSync(DEPLOYED, "utf8") : undefined;
}

/** Sends a request to a cluster. If a command has run Wrangler, the cluster first takes the deployed variables. */
function redeploying({ deployment }: Cluster) {
  return (url: string, init: RequestInit) => {
    if (existsSync(PENDING)) {
      const configuration = JSON.parse(readFileSync(CONFIGURATION, "utf8"));
      const [, name] = /--env (\S+)/.exec(deployedWith() ?? "") ?? [];
      deployment.deploy((name === undefined ? configuration : configuration.env[name]).vars);
      rmSync(PENDING);
    }
    return deployment.fetch(url, init);
  };
}

/** Runs a command in the project. A binding leads to the Worker of its name, and a URL to the first of `workers`. */
export function runInProject(workers: Record<string, Cluster>, args: readonly string[], environment: Environment = {}) {
  vi.stubGlobal("getPlatformProxy", async ({ configPath }: { configPath: string }) => {
    const [{ binding, service }] = JSON.parse(readFileSync(configPath, "utf8")).services;
    const send = redeploying(workers[service] as Cluster);
    const fetch = (url: string, init: RequestInit) => {
      const headers = { ...Object.fromEntries(new Headers(init.headers)), authorization: `Bearer ${TOKEN}` };
      return send(url.replace(new URL(url).origin, ORIGIN), { ...init, headers });
    };
    return { env: { [binding]: { fetch } }, dispose: async () => undefined };
  });
  return runCli({ deployment: { fetch: redeploying(Object.values(workers)[0] as Cluster) }, environment }, args);
}

/** Removes secrets, and the progress bars that a terminal erases. */
function asShown(output: string): string {
  const shown = output.replaceAll(/^(halo_[a-z]+_)[\w-]{43}$/gm, "$1<secret>").replaceAll(/^\[[█░]+\].*\n| +$/gm, "");
  return `${shown.trimEnd()}\n`;
}

/** Installs Wrangler's real library with the proxy of `runInProject`, and a program that only notes that it was asked to deploy. */
function installWrangler(): void {
  const resolve = createRequire(import.meta.url);
  const manifest = { version: resolve("wrangler/package.json").version };
  const library = `require(${JSON.stringify(resolve.resolve("wrangler"))})`;
  const write = (file: string) => `require("node:fs").writeFileSync("${file}", process.argv.slice(2).join(" "));`;
  mkdirSync("node_modules/wrangler/bin", { recursive: true });
  writeFileSync("node_modules/wrangler/package.json", JSON.stringify(manifest));
  writeFileSync("node_modules/wrangler/bin/wrangler.js", write(DEPLOYED) + write(PENDING));
  const proxy = "getPlatformProxy: (options) => globalThis.getPlatformProxy(options)";
  writeFileSync("node_modules/wrangler/index.js", `module.exports = { ...${library}, ${proxy} };`);
}

/** Runs `steps` with a new project as the working directory. */
export async function inProject(pages: readonly string[], steps: (reader: Reader) => Promise<void>): Promise<Reader> {
  const [before, directory] = [process.cwd(), realpathSync(mkdtempSync(path.join(tmpdir(), "halo-test-")))];
  const platform = new Platform(SEED);
  const reader = new Reader(pages, platform);
  try {
    process.chdir(directory);
    installWrangler();
    writeFileSync("index.ts", ENTRY);
    await steps(reader);
    return reader;
  } finally {
    process.chdir(before);
    rmSync(directory, { recursive: true });
    platform.close();
  }
}

/** Lets `steps` follow whole pages, and compares the output that they show. */
export async function follow(pages: readonly string[], steps: (reader: Reader) => Promise<void>): Promise<void> {
  const reader = await inProject(pages, steps);
  for (const page of pages) await expect(reader.rewrite(page)).toMatchFileSnapshot(path.join(projectRoot, page));
}
