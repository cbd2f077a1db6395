// `npm run bench`: the benchmark commands. Exit status 0: every target is met. 1: a target is missed or a reply was wrong.
// 2: the command line is invalid.

import { CommanderError } from "commander";
import type { Command } from "./harness/command.ts";

const EXIT_FAILED = 1;
const EXIT_USAGE = 2;

/** Each command is loaded on demand, because some of them bundle the Worker or load the simulator. */
const COMMANDS = new Map<string, readonly [summary: string, load: () => Promise<Command>]>([
  ["world", ["latency from every region (simulated)", async () => (await import("./world/main.ts")).world]],
  [
    "transactions",
    [
      "cost and contention of transactions (simulated)",
      async () => (await import("./transactions/main.ts")).transactions,
    ],
  ],
  ["trickle", ["daily price of a small project (simulated)", async () => (await import("./trickle/main.ts")).trickle]],
  [
    "autopilot",
    [
      "a cluster that sizes and repairs itself (simulated)",
      async () => (await import("./autopilot/main.ts")).autopilot,
    ],
  ],
  ["hits", ["local hits, and one popular key (simulated)", async () => (await import("./hits/main.ts")).hits]],
  [
    "site",
    ["a busy site in a deployment, a rise or a fault (simulated)", async () => (await import("./site/main.ts")).site],
  ],
  ["cpu", ["CPU time in a user's Worker", async () => (await import("./cpu/main.ts")).cpu]],
  ["rows", ["rows and calls of every command", async () => (await import("./rows/main.ts")).rows]],
  ["features", ["cost of each feature, at two sizes", async () => (await import("./features/main.ts")).features]],
  [
    "compaction",
    ["rows and latency of periodic compaction", async () => (await import("./compaction/main.ts")).compaction],
  ],
  [
    "peers",
    ["Halo beside a plain Durable Object, etcd and others", async () => (await import("./peers/main.ts")).peers],
  ],
  [
    "platform",
    [
      "latency ÷ a plain Durable Object, with imposed delays",
      async () => (await import("./platform/main.ts")).platform,
    ],
  ],
  ["cluster", ["a killed process in workerd's cluster mode", async () => (await import("./cluster/main.ts")).cluster]],
  ["guard", ["work per request, against recorded counts", async () => (await import("./guard/main.ts")).guard]],
]);

async function main([name = "", ...options]: readonly string[]): Promise<number> {
  const [, load] = COMMANDS.get(name) ?? [];
  if (load !== undefined) return await (await load())(options);
  console.log("npm run bench -- COMMAND [--help]\n");
  for (const [each, [summary]] of COMMANDS) console.log(`  ${each.padEnd(14)}${summary}`);
  return name === "" || name === "--help" ? 0 : EXIT_USAGE;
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
