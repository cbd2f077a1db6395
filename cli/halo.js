#!/usr/bin/env node
// The `halo-cache` command. The npm package has it compiled, for every Node from 20 on. In a clone the commands are
// TypeScript, which Node runs directly from version 22.18 on. An older Node starts the newer one that `npm ci` installs
// as a development dependency.

import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";

// Bun installs a git dependency with its sources, but Node runs no TypeScript below node_modules.
const isClone = existsSync(new URL("./main.ts", import.meta.url)) && !import.meta.url.includes("/node_modules/");
const [major = 0, minor = 0] = process.versions.node.split(".").map(Number);
const runsTypeScript = major > 23 || (major === 22 && minor >= 18);

if (!isClone && !existsSync(new URL("../dist/cli.js", import.meta.url))) {
  console.error(
    "halo-cache: this package has no dist/, because it was installed from git without its build, as by Bun or with " +
      "--ignore-scripts: run `npm ci && npm pack` in a clone of Halo, and install the .tgz file that this writes",
  );
  process.exitCode = 1;
} else if (!isClone || runsTypeScript) {
  // The compile cache makes commands start faster. The import is dynamic, because Node 20 lacks this function and would
  // fail at a static one.
  const { enableCompileCache } = await import("node:module");
  enableCompileCache?.();
  await import(isClone ? "./main.ts" : "../dist/cli.js");
} else {
  runWith(fileURLToPath(new URL("../node_modules/node/bin/node", import.meta.url)));
}

/** @param {string} node */
function runWith(node) {
  if (!existsSync(node)) {
    console.error(`halo-cache: Node ${process.version} is too old: run \`npm ci\` in the clone to install a newer one`);
    process.exitCode = 1;
    return;
  }
  const child = spawn(node, process.argv.slice(1), { stdio: "inherit" });
  const signals = /** @type {const} */ (["SIGINT", "SIGTERM", "SIGHUP"]);
  // A terminal sends its signals to both processes. A signal to this process alone must be passed on.
  for (const signal of signals) process.on(signal, () => child.kill(signal));
  child.on("exit", (status, signal) => {
    if (signal === null) {
      process.exitCode = status ?? 1;
      return;
    }
    for (const name of signals) process.removeAllListeners(name);
    process.kill(process.pid, signal);
  });
}
