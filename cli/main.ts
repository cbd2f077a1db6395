// Runs the CLI as a process: streams, signals and exit code. program.ts defines the commands.

import { endSignalOf } from "./exit.ts";
import { createProgram } from "./program.ts";
import { run } from "./run.ts";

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
