// Runs the CLI as a process: streams, signals and exit code. program.ts defines the commands.

import { EXIT, endSignalOf } from "./exit.ts";
import { createProgram } from "./program.ts";
import { run } from "./run.ts";

/** How long the process may stay after an interrupted or failed command has cleaned up. */
const EXIT_WAIT_MS = 1_000;

// Node 20 lacks this function, which `recover` and the checkers of `selftest` use.
Map.groupBy ??= <Key, Item>(items: Iterable<Item>, keyOf: (item: Item, index: number) => Key) => {
  const groups = new Map<Key, Item[]>();
  for (const [index, item] of [...items].entries()) {
    const key = keyOf(item, index);
    if (groups.get(key)?.push(item) === undefined) groups.set(key, [item]);
  }
  return groups;
};

const surroundings = {
  stdin: process.stdin,
  stdout: process.stdout,
  stderr: process.stderr,
  environment: process.env,
  signal: endSignalOf(process),
};
process.exitCode = await run(createProgram(surroundings), surroundings, process.argv.slice(2));
// Kills an interrupted process that does not exit, with the default action of SIGINT. A thread that waits for the other
// end of a pipe would block even `process.exit`.
if (process.exitCode === EXIT.interrupted)
  setTimeout(() => process.removeAllListeners("SIGINT").kill(process.pid, "SIGINT"), EXIT_WAIT_MS).unref();
// Forces the exit after a failure. If Wrangler fails to open a binding, it leaves its runtime running, which would keep
// this process alive for ever.
else if (process.exitCode !== EXIT.ok) setTimeout(exitAfterOutput, EXIT_WAIT_MS).unref();

function exitAfterOutput(): void {
  process.stdout.write("", () => process.stderr.write("", () => process.exit()));
}
