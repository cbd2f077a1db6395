// Measures the CPU time of a job and of its peer in workerd, in turns. It includes the work of all objects.

import { readFileSync } from "node:fs";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { buildSync } from "esbuild";
import { Miniflare } from "miniflare";
import { buildConsole } from "../../console/build.ts";
import { TOKEN } from "../../test/support/platform/deployment.ts";
import { readWorkerConfig } from "../../tools/local/worker-config.ts";
import { mainThreadCpuMs } from "../harness/processes.ts";
import { median } from "../harness/statistics.ts";
import { SETTINGS } from "./counts.ts";
import type { Job, Stores } from "./jobs.ts";
import { outside } from "./outside.ts";

/** Time for the work that follows the reply, such as the last follower's copy. */
const AFTERMATH_MS = 10;
const OBJECT = { type: "durable-object", storage: "sqlite" } as const;

export interface CpuTime {
  readonly haloMs: number;
  readonly peerMs: number;
}

/** Bundles the Worker with Wrangler's options. */
export async function bundle(): Promise<string> {
  await buildConsole();
  const { outputFiles } = buildSync({
    entryPoints: [path.join(import.meta.dirname, "worker.ts")],
    bundle: true,
    write: false,
    format: "esm",
    keepNames: true,
    conditions: ["workerd", "worker", "browser"],
    external: ["cloudflare:*", "node:*"],
  });
  return outputFiles.map(({ text }) => text).join("");
}

/** Runs the jobs in one new workerd. Returns their medians at both sizes. The first third of the rounds warms up. */
export async function cpuTimes(
  jobs: readonly (readonly [string, Job])[],
  rounds: number,
  code: string,
  directory: string,
) {
  const texts = Object.entries({ ...SETTINGS, HALO_TOKEN: TOKEN }).map(([name, value]) => [
    name,
    { type: "text", value },
  ]);
  const config = {
    name: "features",
    compatibilityDate: readWorkerConfig().compatibilityDate,
    manifest: { mainModule: "app.js", modulesRoot: directory, modules: { "app.js": { type: "esm", contents: code } } },
    env: { KV: { type: "kv", id: "peer" }, ...Object.fromEntries(texts) },
    exports: { HaloReplica: OBJECT, HaloDirectory: OBJECT, Plain: OBJECT },
  } as const;
  const runtime = new Miniflare({ host: "127.0.0.1", cf: false, handleStructuredLogs() {}, workers: [{ config }] });
  try {
    const { origin } = await runtime.ready;
    const pid = workerdPid();
    const times = new Map<string, CpuTime[]>();
    for (const [name, job] of jobs) {
      let requestMs = Number.POSITIVE_INFINITY;
      const stepMs = async (side: string, step: string, size: number, round: number) => {
        const beginMs = await mainThreadCpuMs(pid);
        if (job.isOutside && side === "halo" && step !== "seed") {
          await job[step as "run"]?.(outside(origin, path.join(directory, name)) as Stores, size, round);
        } else {
          const failure = await (await fetch(`${origin}/job/${name}/${side}/${step}/${size}/${round}`)).text();
          if (failure !== "") throw new Error(`${name} has failed in workerd: ${failure}`);
        }
        if (step === "run") await sleep(AFTERMATH_MS);
        return (await mainThreadCpuMs(pid)) - beginMs;
      };
      const jobMs = async (side: "halo" | "peer", size: number, round: number) => {
        const { before, times = 1 } = side === "halo" ? job : job.peer;
        if (before !== undefined) await stepMs(side, "before", size, round);
        // Subtracts the request around the job, which a step that does not exist measures.
        requestMs = Math.min(requestMs, await stepMs(side, "nothing", size, round));
        return ((await stepMs(side, "run", size, round)) - requestMs) / times;
      };
      const atSize = async (size: number): Promise<CpuTime> => {
        for (const side of ["halo", "peer"]) await stepMs(side, "seed", size, 0);
        const all: CpuTime[] = [];
        for (let round = 0; round < rounds; round++)
          all.push({ haloMs: await jobMs("halo", size, round), peerMs: await jobMs("peer", size, round) });
        const middle = (side: keyof CpuTime) => median(all.slice(rounds / 3).map((one) => one[side]));
        return { haloMs: middle("haloMs"), peerMs: middle("peerMs") };
      };
      times.set(name, [await atSize(job.size), await atSize(10 * job.size)]);
    }
    return times;
  } finally {
    await runtime.dispose();
  }
}

/** Finds the workerd among this process's children, because Miniflare does not tell its id. */
function workerdPid(): number {
  const children = readFileSync(`/proc/self/task/${process.pid}/children`, "latin1").trim().split(" ");
  return Number(children.findLast((pid) => readFileSync(`/proc/${pid}/comm`, "latin1").startsWith("workerd")));
}
