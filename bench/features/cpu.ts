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
import { settingsOf } from "./counts.ts";
import { JOBS, type Job, type Stores } from "./jobs.ts";
import { outside } from "./outside.ts";

/** Time for the work that follows the reply, such as the last follower's copy. */
const AFTERMATH_MS = 10;
/** A warm-up ends when each side has done its job this often, or after this time. The JIT compiler needs about that many calls. */
const WARM_UP = { times: 1_500, ms: 3_000 };
/** These jobs warm up a new process, because every other job runs most of their code. */
const BASIC_JOBS = ["get", "set"];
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

/**
 * Runs the jobs in one new workerd, with the shards of the first. Returns their medians at both sizes. The first third of
 * the rounds does not count.
 */
export async function cpuTimes(
  jobs: readonly (readonly [string, Job])[],
  rounds: number,
  code: string,
  directory: string,
) {
  const texts = Object.entries({ ...settingsOf(jobs[0]?.[1] ?? {}), HALO_TOKEN: TOKEN }).map(([name, value]) => [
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
    const target = { origin, directory, pid: workerdPid() };
    for (const name of BASIC_JOBS) await new Runner(target, name, JOBS[name] as Job).warmUp(rounds);
    const times = new Map<string, CpuTime[]>();
    for (const [name, job] of jobs) {
      const runner = new Runner(target, name, job);
      await runner.warmUp(rounds);
      times.set(name, [await runner.medians(job.size, rounds), await runner.medians(10 * job.size, rounds)]);
    }
    return times;
  } finally {
    await runtime.dispose();
  }
}

type Side = "halo" | "peer";

interface Target {
  readonly origin: string;
  readonly directory: string;
  readonly pid: number;
}

/** Runs one job and its peer in a workerd. */
class Runner {
  readonly #target: Target;
  readonly #name: string;
  readonly #job: Job;
  /** The least time of a request that does nothing. */
  #requestMs = Number.POSITIVE_INFINITY;

  constructor(target: Target, name: string, job: Job) {
    this.#target = target;
    this.#name = name;
    this.#job = job;
  }

  /** Lets both sides do the job equally often, in rounds from `firstRound` on. One round of a side may do it many times. */
  async warmUp(firstRound: number): Promise<void> {
    const { size } = this.#job;
    await this.#seed(size);
    const done = { halo: 0, peer: 0 };
    const endMs = performance.now() + WARM_UP.ms;
    for (let round = firstRound; done.halo < WARM_UP.times && performance.now() < endMs; round++) {
      const side = done.peer <= done.halo ? "peer" : "halo";
      const { before, times = 1 } = this.#stepsOf(side);
      if (before !== undefined) await this.#step(side, "before", size, round);
      await this.#step(side, "run", size, round);
      done[side] += times;
    }
  }

  async medians(size: number, rounds: number): Promise<CpuTime> {
    await this.#seed(size);
    const all: CpuTime[] = [];
    for (let round = 0; round < rounds; round++)
      all.push({ haloMs: await this.#jobMs("halo", size, round), peerMs: await this.#jobMs("peer", size, round) });
    const middle = (side: keyof CpuTime) => median(all.slice(rounds / 3).map((one) => one[side]));
    return { haloMs: middle("haloMs"), peerMs: middle("peerMs") };
  }

  #stepsOf(side: Side): Job["peer"] {
    return side === "halo" ? this.#job : this.#job.peer;
  }

  async #seed(size: number): Promise<void> {
    for (const side of ["halo", "peer"] as const) await this.#step(side, "seed", size, 0);
  }

  async #jobMs(side: Side, size: number, round: number): Promise<number> {
    const { before, times = 1 } = this.#stepsOf(side);
    if (before !== undefined) await this.#step(side, "before", size, round);
    // Subtracts the request around the job, which a step that does not exist measures.
    this.#requestMs = Math.min(this.#requestMs, await this.#cpuMs(() => this.#step(side, "nothing", size, round)));
    const runMs = await this.#cpuMs(() => this.#step(side, "run", size, round).then(() => sleep(AFTERMATH_MS)));
    return (runMs - this.#requestMs) / times;
  }

  async #cpuMs(work: () => Promise<unknown>): Promise<number> {
    const beginMs = await mainThreadCpuMs(this.#target.pid);
    await work();
    return (await mainThreadCpuMs(this.#target.pid)) - beginMs;
  }

  async #step(side: Side, step: string, size: number, round: number): Promise<void> {
    const [{ origin, directory }, name, job] = [this.#target, this.#name, this.#job];
    if (job.isOutside && side === "halo" && step !== "seed") {
      await job[step as "run"]?.(outside(origin, path.join(directory, name)) as Stores, size, round);
      return;
    }
    const failure = await (await fetch(`${origin}/job/${name}/${side}/${step}/${size}/${round}`)).text();
    if (failure !== "") throw new Error(`${name} has failed in workerd: ${failure}`);
  }
}

/** Finds the workerd among this process's children, because Miniflare does not tell its id. */
function workerdPid(): number {
  const children = readFileSync(`/proc/self/task/${process.pid}/children`, "latin1").trim().split(" ");
  return Number(children.findLast((pid) => readFileSync(`/proc/${pid}/comm`, "latin1").startsWith("workerd")));
}
