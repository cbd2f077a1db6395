// The two programs that the benchmark needs besides the project's own. SeaweedFS comes from the PATH. A newer workerd
// is installed at the first run, so that `npm ci` does not download it for users who never run this benchmark.

import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import path from "node:path";
import { projectRoot, stateDir } from "../../tools/local/project.ts";
import { UsageError } from "../harness/command.ts";

/** The package whose lock file pins workerd's version and hashes. */
const PINNED = path.join(projectRoot, "bench/cluster/workerd");

const NEEDED = [
  {
    program: "weed",
    versionArgument: "version",
    advice:
      "It is SeaweedFS, the S3 server; 4.18 is known to work. Install it from https://github.com/seaweedfs/seaweedfs/releases,\n" +
      "    or with `micromamba create -p DIR -c conda-forge seaweedfs`, and add DIR/bin to the PATH.",
  },
  { program: "npm", versionArgument: "--version", advice: "It installs workerd, and comes with Node." },
];

export interface Programs {
  /** The path of workerd. */
  readonly workerd: string;
  readonly versions: { readonly workerd: string; readonly seaweedfs: string };
}

/** Returns the output of a program, or undefined if the program is not installed or fails. */
type Ask = (program: string, argument: string) => string | undefined;

const outputOf: Ask = (program, argument) => {
  const { status, stdout } = spawnSync(program, [argument], { encoding: "utf8" });
  return status === 0 ? stdout : undefined;
};

/** Throws `UsageError`, which names every missing program and how to get it. */
export function assertInstalled(ask: Ask): void {
  const missing = NEEDED.filter(({ program, versionArgument }) => ask(program, versionArgument) === undefined);
  if (missing.length === 0) return;
  const lines = missing.map(({ program, advice }) => `  ${program}: ${advice}`);
  throw new UsageError(["This benchmark needs programs that are not on the PATH:", ...lines].join("\n"));
}

/** Finds SeaweedFS, and installs workerd if necessary. Throws `UsageError` if a program is missing. */
export function obtainPrograms(): Programs {
  assertInstalled(outputOf);
  const version: string = JSON.parse(readFileSync(path.join(PINNED, "package.json"), "utf8")).dependencies.workerd;
  const directory = path.join(stateDir, `workerd-${version}`);
  const seaweedfs = /\d+\.\d+/.exec(outputOf("weed", "version") ?? "")?.[0] ?? "unknown";
  return { workerd: workerdIn(directory), versions: { workerd: version, seaweedfs } };
}

function workerdIn(directory: string): string {
  const load = createRequire(import.meta.url);
  const installed = path.join(directory, "node_modules/workerd");
  // Runs workerd instead of looking for its files, so that an interrupted installation is repeated too.
  if (spawnSync(process.execPath, [path.join(installed, "bin/workerd"), "--version"]).status !== 0) install(directory);
  return load(installed).default;
}

function install(directory: string): void {
  console.error(`Installing workerd into ${path.relative(projectRoot, directory)}. It takes about 160 MB there.`);
  cpSync(PINNED, directory, { recursive: true });
  try {
    execFileSync("npm", ["ci", "--prefix", directory, "--ignore-scripts", "--no-audit", "--no-fund"], {
      stdio: ["ignore", "ignore", "inherit"],
    });
  } catch {
    throw new UsageError("npm could not install workerd. The first run needs access to your npm registry.");
  }
}
