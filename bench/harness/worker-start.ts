// Measures the start of a Worker: its code is parsed and its top level runs, without a request or an object.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import path from "node:path";
import type { Readable } from "node:stream";
import { readWorkerConfig } from "../../tools/local/worker-config.ts";
import { cpuSecondsOfThreads } from "./processes.ts";

/** The path of the workerd that Miniflare starts too. */
const { default: workerd } = createRequire(import.meta.url)("workerd") as { readonly default: string };
const TIMEOUT_MS = 120_000;

/**
 * Returns the CPU time that workerd needs until it is ready to serve these modules. It runs without Miniflare, which
 * would need far more.
 */
export async function startCpuMs(directory: string, modules: readonly string[]): Promise<number> {
  const { compatibilityDate, compatibilityFlags } = readWorkerConfig();
  const embedded = modules.map((name) => {
    return `(name = "${name}", ${name.endsWith(".txt") ? "text" : "esModule"} = embed "${name}")`;
  });
  const configuration = path.join(directory, "start.capnp");
  writeFileSync(
    configuration,
    `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = [(name = "main", worker = (
    modules = [${embedded.join(", ")}],
    compatibilityDate = "${compatibilityDate}",
    compatibilityFlags = ${JSON.stringify(compatibilityFlags)},
  ))],
  sockets = [(name = "http", address = "127.0.0.1:0", http = (), service = "main")],
);
`,
  );
  const stdio = ["ignore", "ignore", "inherit", "pipe"] as const;
  const child = spawn(workerd, ["serve", "--control-fd=3", configuration], { stdio: [...stdio] });
  try {
    // On this pipe, workerd reports that it listens.
    await once(child.stdio[3] as Readable, "data", { signal: AbortSignal.timeout(TIMEOUT_MS) });
    return cpuSecondsOfThreads([child.pid ?? 0]) * 1_000;
  } finally {
    child.kill("SIGKILL");
  }
}
