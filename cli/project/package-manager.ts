// The package manager of the user's project. Advice must use it: npm fails in a folder that pnpm has installed, and
// writes a second lock file beside that of Yarn or Bun.
//
// Messages are written with `npx`, also those of the Worker. `withPackageManager` translates those of `init` and
// `doctor`, and all errors. The output of other commands may contain stored values, so it is printed as it is.

import { existsSync } from "node:fs";
import path from "node:path";

interface Commands {
  /** Adds a package. */
  readonly add: string;
  /** Runs a program that the project has installed. */
  readonly exec: string;
  /** Downloads a program, and runs it. */
  readonly download: string;
}

const NPM: Commands = { add: "npm install", exec: "npx", download: "npx" };
const BUN: Commands = { add: "bun add", exec: "bunx", download: "bunx" };
const BY_LOCK_FILE: readonly (readonly [string, Commands])[] = [
  ["package-lock.json", NPM],
  ["pnpm-lock.yaml", { add: "pnpm add", exec: "pnpm exec", download: "pnpm dlx" }],
  // Yarn 1 has no `dlx`.
  ["yarn.lock", { add: "yarn add", exec: "yarn", download: "npx" }],
  ["bun.lock", BUN],
  ["bun.lockb", BUN],
];

/** Returns the commands of the package manager whose lock file is nearest, in `directory` or above. Default: npm. */
function commandsIn(directory: string): Commands {
  const found = BY_LOCK_FILE.find(([lock]) => existsSync(path.join(directory, lock)));
  const parent = path.dirname(directory);
  return found?.[1] ?? (parent === directory ? NPM : commandsIn(parent));
}

/** Returns the command that adds packages to the project in `directory`. */
export function addCommand(directory: string): string {
  return commandsIn(directory).add;
}

/**
 * Replaces `npx` in a message with the command of the project's package manager. `config` is the file in --config.
 * Without it, the project is in the working directory.
 */
export function withPackageManager(text: string, config: string | undefined): string {
  return text.replaceAll(/\bnpx (cf init|cf|halo-cache|vite|wrangler)\b/g, (_command, program: string) => {
    const { exec, download } = commandsIn(path.resolve(path.dirname(config ?? ".")));
    // `cf init` creates the project, so `cf` is not installed yet.
    return `${program === "cf init" ? download : exec} ${program}`;
  });
}
