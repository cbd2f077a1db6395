// `npm run bench`: the benchmark commands. Exit status 0: the command's claims hold. 1: they do not. 2: the command
// line is invalid.

import { CommanderError } from "commander";
import { against } from "./against/main.ts";
import { all } from "./all/main.ts";
import { compare } from "./compare.ts";
import { eviction } from "./eviction/main.ts";
import { guard } from "./guard/main.ts";
import type { Command } from "./harness/command.ts";
import { million } from "./million/main.ts";
import { profile } from "./profile/main.ts";
import { responses } from "./responses/main.ts";
import { rows } from "./rows/main.ts";
import { start } from "./start/main.ts";

const EXIT_FAILED = 1;
const EXIT_USAGE = 2;

/** Commands by the first word of the command line. Without one of them, `compare` runs. */
const COMMANDS: Readonly<Record<string, Command>> = {
  "--all": all,
  guard,
  against,
  eviction,
  rows,
  million,
  profile,
  responses,
  start,
  // Loaded only if needed: the simulator that it runs in patches the replicas' classes to look into them.
  trickle: async (argv) => await (await import("./trickle/main.ts")).trickle(argv),
  storage: async (argv) => await (await import("./storage/main.ts")).storage(argv),
  transactions: async (argv) => await (await import("./transactions/main.ts")).transactions(argv),
  world: async (argv) => await (await import("./world/main.ts")).world(argv),
};

async function main(argv: readonly string[]): Promise<number> {
  const name = argv.includes("--all") ? "--all" : (argv[0] ?? "");
  const command = COMMANDS[name];
  if (command !== undefined) return await command(argv.filter((word) => word !== name));
  if (argv.includes("--help")) {
    for (const each of Object.keys(COMMANDS)) console.log(`npm run bench -- ${each} [--help]`);
  }
  return await compare(argv);
}

try {
  process.exitCode = await main(process.argv.slice(2));
} catch (error) {
  const isUsage = error instanceof CommanderError;
  // After `--help`, commander throws an error with status 0.
  const isHelp = isUsage && error.exitCode === 0;
  if (!isHelp) console.error(isUsage ? error.message : error);
  process.exitCode = isHelp ? 0 : isUsage ? EXIT_USAGE : EXIT_FAILED;
}
