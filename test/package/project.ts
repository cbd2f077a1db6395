// Projects of users, outside this repository: npm installs the package from its tarball once, without a network, and each
// project gets a copy. Wrangler, TypeScript and what else the project has are linked from this checkout, and Halo's
// dependencies are copied from it.

import { cpSync, readFileSync } from "node:fs";
import { cp, mkdir, mkdtemp, readdir, rm, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { freePort } from "../../tools/local/ports.ts";
import { projectRoot } from "../../tools/local/project.ts";
import { Command } from "../cluster/support/command.ts";
import { type Environment, homeIn } from "../support/home.ts";

const modules = path.join(projectRoot, "node_modules");

interface LockEntry {
  readonly dev?: boolean;
  readonly devOptional?: boolean;
  readonly bin?: Readonly<Record<string, string>>;
}

const locked: Readonly<Record<string, LockEntry>> = JSON.parse(
  readFileSync(path.join(projectRoot, "package-lock.json"), "utf8"),
).packages;

/** The folders of the packages that npm installs with Halo, such as `node_modules/commander`. */
export const DEPENDENCIES = Object.entries(locked)
  .filter(([folder, { dev, devOptional }]) => folder !== "" && !dev && !devOptional)
  .map(([folder]) => folder);

/** Links the commands of the package in `folder`, such as `node_modules/wrangler`, as npm does. */
async function linkCommands(directory: string, folder: string): Promise<void> {
  const commands = path.join(directory, "node_modules/.bin");
  await mkdir(commands, { recursive: true });
  for (const [name, file] of Object.entries(locked[folder]?.bin ?? {}))
    await symlink(path.join("../..", folder, file), path.join(commands, name));
}

function writeManifest(directory: string, name: string, dependencies: object): Promise<void> {
  const manifest = { name, private: true, type: "module", dependencies };
  return writeFile(path.join(directory, "package.json"), JSON.stringify(manifest));
}

/** Returns the folder of a project that has only Halo. It is beside the tarball. */
export async function install(tarball: string): Promise<string> {
  const directory = path.join(path.dirname(tarball), "installed");
  await mkdir(directory);
  await writeManifest(directory, "installed", { "halo-cache": `file:${tarball}` });
  // npm keeps these copies, so it needs no registry. It would download a package again whose command is not linked.
  for (const folder of DEPENDENCIES) {
    await cp(path.join(projectRoot, folder), path.join(directory, folder), { recursive: true });
    await linkCommands(directory, folder);
  }
  await run(directory, {}, "npm", "install", "--offline", "--no-audit", "--no-fund");
  return directory;
}

/** Builds the package and packs it. Returns the path of the tarball. */
export async function packInto(directory: string): Promise<string> {
  await run(projectRoot, homeIn(directory), process.execPath, "tools/scripts/build-package.ts");
  await run(projectRoot, homeIn(directory), "npm", "pack", "--ignore-scripts", "--pack-destination", directory);
  const tarball = (await readdir(directory)).find((name) => name.endsWith(".tgz"));
  if (tarball === undefined) throw new Error("npm pack wrote no tarball");
  return path.join(directory, tarball);
}

export interface Served {
  readonly url: string;
  /** Returns what the server has printed so far. */
  output(): string;
  stop(): Promise<void>;
}

export class UserProject {
  readonly directory: string;
  readonly #commands: Command[] = [];

  constructor(directory: string) {
    this.directory = directory;
  }

  /** `name`: of a folder in `projects/`. `installed`: from `install`. `linked`: packages that the project has besides Halo. */
  static async create(name: string, installed: string, linked: readonly string[]): Promise<UserProject> {
    const directory = await mkdtemp(path.join(tmpdir(), `halo-${name}-`));
    cpSync(path.join(import.meta.dirname, "projects", name), directory, { recursive: true });
    for (const entry of ["node_modules", "package-lock.json"])
      cpSync(path.join(installed, entry), path.join(directory, entry), { recursive: true, verbatimSymlinks: true });
    const { dependencies } = JSON.parse(readFileSync(path.join(installed, "package.json"), "utf8"));
    for (const link of linked) {
      const folder = `node_modules/${link}`;
      await mkdir(path.dirname(path.join(directory, folder)), { recursive: true });
      await symlink(path.join(projectRoot, folder), path.join(directory, folder));
      await linkCommands(directory, folder);
      dependencies[link] = `file:${path.join(projectRoot, folder)}`;
    }
    await writeManifest(directory, name, dependencies);
    return new UserProject(directory);
  }

  async write(name: string, text: string): Promise<void> {
    await mkdir(path.dirname(path.join(this.directory, name)), { recursive: true });
    await writeFile(path.join(this.directory, name), text);
  }

  /** Runs a command to its end and returns its output. Throws if it fails. */
  run(command: string, ...args: readonly string[]): Promise<string> {
    return run(this.directory, {}, command, ...args);
  }

  /** `environment`: variables that the command gets besides the usual ones. */
  runWith(environment: Readonly<Record<string, string>>, command: string, ...args: readonly string[]): Promise<string> {
    return run(this.directory, environment, command, ...args);
  }

  /**
   * Compiles with the strictest usual settings, and checks the declarations of all packages too. `types`: those of the
   * runtime. `more`: other options of the compiler.
   */
  async checkTypes(types: readonly string[], include = ["src"], more: object = {}): Promise<void> {
    const compilerOptions = {
      ...{ strict: true, skipLibCheck: false, noEmit: true, exactOptionalPropertyTypes: true },
      ...{ target: "es2024", lib: ["es2024"], module: "esnext", moduleResolution: "bundler", types },
      ...more,
    };
    await writeFile(path.join(this.directory, "tsconfig.json"), JSON.stringify({ compilerOptions, include }));
    await this.run("tsc", "-p", ".");
  }

  /** Serves the Worker with `wrangler dev` until `stop` is called. */
  async serve(...args: readonly string[]): Promise<Served> {
    const port = await freePort();
    const ports = ["--port", String(port), "--inspector-port", String(await freePort())];
    return await this.start(port, /Ready on/, "wrangler", "dev", ...ports, ...args);
  }

  /** Runs a server of the project until `stop` is called. Resolves when it has printed `ready`. */
  async start(port: number, ready: RegExp, program: string, ...args: readonly string[]): Promise<Served> {
    const command = new Command(program, args, environmentOf(this.directory), this.directory);
    this.#commands.push(command);
    await command.untilOutput(ready);
    return { url: `http://127.0.0.1:${port}`, output: () => command.output, stop: () => command.dispose() };
  }

  async dispose(): Promise<void> {
    for (const command of this.#commands) await command.dispose();
    await rm(this.directory, { recursive: true, force: true });
  }
}

async function run(
  directory: string,
  environment: Environment,
  program: string,
  ...args: readonly string[]
): Promise<string> {
  const command = new Command(program, args, { ...environmentOf(directory), ...environment }, directory);
  try {
    const status = await command.untilEnd();
    if (status !== 0) throw new Error(`${program} ${args.join(" ")} ended with ${status}:\n${command.output}`);
    return command.output;
  } finally {
    await command.dispose();
  }
}

/** The project's own commands come first, so they need no `npx`. Wrangler must not find Workers of the user who runs the tests. */
export function environmentOf(directory: string): Environment {
  return {
    CI: "1",
    NEXT_TELEMETRY_DISABLED: "1",
    PATH: [path.join(directory, "node_modules/.bin"), path.join(modules, "node/bin"), process.env.PATH].join(
      path.delimiter,
    ),
    WRANGLER_SEND_METRICS: "false",
    ...homeIn(directory),
  };
}
