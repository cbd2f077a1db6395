// Measures what `wrangler deploy` uploads: its size, and the CPU time of a start. Wrangler builds the upload without a
// network. The console is a text that the Worker serves, and not part of the data path. So its size is counted
// separately.
//
// A start is what Cloudflare calls a Worker's startup time: the code is parsed and its top level runs, without a
// request or an object. The figure is the CPU time of a workerd that starts Halo, minus that of one that starts a
// constant Worker. Work that the start postpones shows in the CPU time of a cluster's first GET, which is measured too.

import { execFile } from "node:child_process";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { promisify } from "node:util";
import { gzipSync } from "node:zlib";
import { HttpConnection } from "../../../tools/load/http-connection.ts";
import { projectRoot } from "../../../tools/local/project.ts";
import { cpuSecondsOfThreads } from "../../harness/processes.ts";
import type { Stage } from "../../harness/stage.ts";
import { rounded, spread } from "../../harness/statistics.ts";
import { bar } from "../../harness/targets.ts";
import { startCpuMs } from "../../harness/worker-start.ts";
import type { Part } from "../part.ts";

const CONSTANT = "constant.js";
const BYTES_PER_KB = 1_000;
const TIMEOUT_MS = 120_000;
const STARTS = 9;
const SECONDS_PER_START = 3;

export const bundle: Part = {
  id: "bundle",
  title: "the bundle and its start",
  bars: [
    bar("bundle_kb", "Worker bundle, compressed", { most: 300 }, "kB"),
    bar("startup_cpu_ms", "start-up CPU", { most: 50 }, "ms"),
  ],
  estimate: () => 10 + SECONDS_PER_START * STARTS,
  async run(stage) {
    const directory = path.join(stage.directory, "bundle");
    const { dataPathKb, consoleKb, modules } = await uploaded(directory);
    writeFileSync(path.join(directory, CONSTANT), 'export default { fetch: () => new Response("x") };');
    const starts: number[] = [];
    const firstGets: number[] = [];
    for (let number = 1; number <= STARTS; number += 1) {
      starts.push((await startCpuMs(directory, modules)) - (await startCpuMs(directory, [CONSTANT])));
      firstGets.push(await firstGetCpuMs(stage, `first-${number}`));
      stage.progress(
        `  ${number}/${STARTS}: ${starts.at(-1)?.toFixed(0)} ms, first GET ${firstGets.at(-1)?.toFixed(0)} ms`,
      );
    }
    const [startup, firstGet] = [spread(starts), spread(firstGets)];
    const note = `to parse and evaluate; the first GET, with its objects and their election, ${firstGet.median.toFixed(0)} ms`;
    return {
      figures: {
        compressed_kb: Math.round(dataPathKb),
        console_kb: Math.round(consoleKb),
        startup_cpu_ms: rounded(startup),
        first_get_cpu_ms: rounded(firstGet),
      },
      findings: {
        bundle_kb: { value: spread([dataPathKb]), note: `and ${Math.round(consoleKb)} kB of console` },
        startup_cpu_ms: { value: startup, note },
      },
    };
  },
};

/** CPU time of the first GET to a new cluster. It reads the variables, creates three objects and elects a leader. */
async function firstGetCpuMs(stage: Stage, name: string): Promise<number> {
  const halo = await stage.ownHalo(name);
  const client = new HttpConnection(halo.target);
  const before = cpuSecondsOfThreads(halo.pids);
  await client.ask({ method: "GET", path: "/v1/kv/first" }, [404]);
  const after = cpuSecondsOfThreads(halo.pids);
  client.close();
  await stage.end(halo);
  return (after - before) * 1_000;
}

/** Lets Wrangler build the upload, and returns its sizes and modules. */
async function uploaded(directory: string) {
  await promisify(execFile)("wrangler", ["deploy", "--dry-run", "--outdir", directory], {
    cwd: projectRoot,
    timeout: TIMEOUT_MS,
    env: { ...process.env, CI: "1", WRANGLER_SEND_METRICS: "false" },
  });
  const compressedKb = (file: string) => gzipSync(readFileSync(path.join(directory, file))).byteLength / BYTES_PER_KB;
  const [consoleFile, ...others] = readdirSync(directory).filter((file) => file.endsWith("console.txt"));
  if (consoleFile === undefined || others.length > 0) throw new Error("wrangler did not write one file of the console");
  return {
    dataPathKb: compressedKb("index.js"),
    consoleKb: compressedKb(consoleFile),
    modules: ["index.js", consoleFile],
  };
}
