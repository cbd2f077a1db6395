// Measures the CPU time that a real workerd needs to parse Halo's Worker and run its top level. It depends on the machine.
// The realistic world (comparison.ts) adds a constant for it to each of Halo's cold starts.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import path from "node:path";
import type { Readable } from "node:stream";
import { transform } from "esbuild";
import { buildWorker } from "../../tools/local/build.ts";
import { readWorkerConfig } from "../../tools/local/worker-config.ts";
import { median } from "../harness/statistics.ts";

const STARTS = 7;
const TIMEOUT_MS = 120_000;
const EMPTY_WORKER = 'export default { fetch: () => new Response("") };';

/** Returns the median of what Halo's minified bundle needs beyond an empty Worker. Null on other systems than Linux. */
export async function measureStartUpCpuMs(): Promise<number | null> {
  if (process.platform !== "linux") return null;
  const { code } = await transform(readFileSync(await buildWorker(), "utf8"), { minify: true, format: "esm" });
  const directory = mkdtempSync(path.join(tmpdir(), "halo-start-up-"));
  try {
    const added: number[] = [];
    while (added.length < STARTS)
      added.push((await cpuMsOf(code, directory)) - (await cpuMsOf(EMPTY_WORKER, directory)));
    return Math.round(median(added));
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/** The time of workerd's main thread until it listens. It runs without Miniflare, which would need far more. */
async function cpuMsOf(code: string, directory: string): Promise<number> {
  const { compatibilityDate, compatibilityFlags } = readWorkerConfig();
  const configuration = path.join(directory, "start.capnp");
  writeFileSync(path.join(directory, "worker.js"), code);
  writeFileSync(
    configuration,
    `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = [(name = "main", worker = (
    modules = [(name = "worker.js", esModule = embed "worker.js")],
    compatibilityDate = "${compatibilityDate}",
    compatibilityFlags = ${JSON.stringify(compatibilityFlags)},
  ))],
  sockets = [(name = "http", address = "127.0.0.1:0", http = (), service = "main")],
);
`,
  );
  const { default: workerd } = createRequire(import.meta.url)("workerd") as { readonly default: string };
  const child = spawn(workerd, ["serve", "--control-fd=3", configuration], {
    stdio: ["ignore", "ignore", "inherit", "pipe"],
  });
  try {
    await once(child.stdio[3] as Readable, "data", { signal: AbortSignal.timeout(TIMEOUT_MS) });
    return Number.parseInt(readFileSync(`/proc/${child.pid}/task/${child.pid}/schedstat`, "latin1"), 10) / 1e6;
  } finally {
    child.kill("SIGKILL");
  }
}
