// Simulates many seeds on several threads. This file is also the code of those threads.

import { once } from "node:events";
import { parentPort, Worker, workerData } from "node:worker_threads";
import type { Mutant } from "../../simulation/mutants/mutate.ts";
import { watchFiles } from "./reach.ts";
import { type RunOptions, type RunReport, simulateDeployment } from "./simulation.ts";

/** Most objects are garbage soon after their event. With more space for them, fewer are copied. */
const YOUNG_MB = 96;

/** Calls `onReport` as each seed ends, and stops when that returns true. Returns the files in which a function has run. */
export async function search(
  seeds: readonly number[],
  jobs: number,
  options: Omit<RunOptions, "onLine">,
  onReport: (report: RunReport) => unknown,
  mutant?: Mutant,
): Promise<ReadonlySet<string>> {
  const waiting = [...seeds];
  const runThread = async (): Promise<readonly string[]> => {
    const worker = new Worker(new URL(import.meta.url), {
      workerData: { searchOptions: options, mutant },
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_MB },
    });
    const ask = async (task: number | "files") => {
      worker.postMessage(task);
      const [reply] = await once(worker, "message").catch((cause) => {
        throw new Error(`the simulation of seed ${task} has crashed`, { cause });
      });
      return reply;
    };
    for (let seed = waiting.shift(); seed !== undefined; seed = waiting.shift()) {
      if (onReport(await ask(seed)) === true) waiting.length = 0;
    }
    return ask("files").finally(() => worker.terminate());
  };
  return new Set((await Promise.all(Array.from({ length: Math.min(jobs, seeds.length) }, runThread))).flat());
}

if (workerData?.searchOptions !== undefined) {
  const reachedFiles = await watchFiles();
  parentPort?.on("message", async (task: number | "files") => {
    const files = await reachedFiles();
    parentPort?.postMessage(task === "files" ? files : await simulateDeployment(task, workerData.searchOptions));
  });
}
