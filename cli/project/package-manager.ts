// The package manager of the user's project. Advice must use it: npm fails in a folder that pnpm has installed, and
// writes a second lock file beside that of Yarn or Bun.

import { existsSync } from "node:fs";
import path from "node:path";

const NPM = "npm install";
/** The command that adds a package, by the lock file. */
const ADD_COMMANDS = [
  ["package-lock.json", NPM],
  ["pnpm-lock.yaml", "pnpm add"],
  ["yarn.lock", "yarn add"],
  ["bun.lock", "bun add"],
  ["bun.lockb", "bun add"],
] as const;

/** Returns the command that adds packages to the project in `directory`. The nearest lock file decides. */
export function addCommand(directory: string): string {
  const found = ADD_COMMANDS.find(([lock]) => existsSync(path.join(directory, lock)));
  const parent = path.dirname(directory);
  return found?.[1] ?? (parent === directory ? NPM : addCommand(parent));
}
