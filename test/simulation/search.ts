// Simulates many seeds on several threads, each its own copy of everything, and hands on the reports as they come.

import { once } from "node:events";
import { Worker } from "node:worker_threads";
import type { Profile } from "../../verification/platform-figures.ts";
import type { PhaseFaultKind } from "./faulty-replica.ts";
import type { Mutant } from "./mutants/mutate.ts";
import type { SeedReport, SeedTask } from "./search-worker.ts";
import type { WorkloadName } from "./swarm.ts";

/** What an event makes is garbage soon after: with more room for it, less of it is moved about. */
const YOUNG_MB = 64;

/** Threads without a mutant, kept for the next search. A new thread takes seconds to load and optimise the code. */
const idle: Worker[] = [];

export interface SearchOptions {
  /** Begun in this order. */
  readonly seeds: readonly number[];
  readonly jobs: number;
  readonly mutant?: Mutant;
  readonly workload?: WorkloadName | undefined;
  /** Absent: the default profile. Null: the ideal platform. */
  readonly platform?: Profile | null | undefined;
  /** See SimulationOptions. */
  readonly fault?: PhaseFaultKind | undefined;
  /** Told of each seed as it is done; true: no further seed is begun. */
  readonly onReport: (report: SeedReport) => boolean;
}

/** `runs` seeds from `firstSeed`. */
export function seedsFrom(firstSeed: number, runs: number): readonly number[] {
  return Array.from({ length: runs }, (_, at) => firstSeed + at);
}

/** Seeds that were begun when `onReport` said stop are finished and told as well. */
export async function search({
  seeds,
  jobs,
  mutant,
  workload,
  platform,
  fault,
  onReport,
}: SearchOptions): Promise<void> {
  let next = 0;
  let isOver = false;
  const nextSeed = (): number | undefined => (isOver ? undefined : seeds[next++]);
  const runThread = async (): Promise<void> => {
    let worker: Worker | undefined;
    for (let seed = nextSeed(); seed !== undefined; seed = nextSeed()) {
      worker ??= (mutant === undefined ? idle.pop() : undefined) ?? startWorker(mutant);
      let report: SeedReport;
      try {
        report = await simulateOn(worker, { seed, workload, platform, fault });
      } catch (error) {
        // The thread has ended, for example because the mutated code cannot be loaded. A new one goes on.
        worker = undefined;
        report = brokenRun(seed, error);
      }
      if (onReport(report)) isOver = true;
    }
    if (worker === undefined) return;
    if (mutant !== undefined) return void (await worker.terminate());
    worker.unref();
    idle.push(worker);
  };
  await Promise.all(Array.from({ length: jobs }, runThread));
}

function startWorker(mutant: Mutant | undefined): Worker {
  return new Worker(new URL("./search-worker.ts", import.meta.url), {
    workerData: { mutant },
    resourceLimits: { maxYoungGenerationSizeMb: YOUNG_MB },
  });
}

/** Rejects if the thread ends with an error. */
async function simulateOn(worker: Worker, task: SeedTask): Promise<SeedReport> {
  worker.ref();
  worker.postMessage(task);
  const [report] = await once(worker, "message");
  return report;
}

function brokenRun(seed: number, error: unknown): SeedReport {
  const message = error instanceof Error ? (error.stack ?? error.message) : String(error);
  const violations = [{ checker: "invariants", message, atMs: 0 }];
  const nothing = { groupMs: 0, simulatedMs: 0, operations: 0, cpuMs: 0, isOneGroupOfThree: false };
  return { seed, violations, traceHash: "", counts: {}, ...nothing };
}
