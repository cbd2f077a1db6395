// A thread that simulates the seeds it is given, one after the other, with a known mistake in the code if asked to.

import { parentPort, workerData } from "node:worker_threads";
import type { Profile } from "../../verification/platform-figures.ts";
import type { Counts } from "./coverage.ts";
import type { PhaseFaultKind } from "./faulty-replica.ts";
import { loadMutated, type Mutant } from "./mutants/mutate.ts";
import type { WorkloadName } from "./swarm.ts";

export interface SeedTask {
  readonly seed: number;
  readonly workload: WorkloadName | undefined;
  readonly platform: Profile | null | undefined;
  readonly fault: PhaseFaultKind | undefined;
}

export interface SeedReport {
  readonly seed: number;
  readonly violations: readonly { readonly checker: string; readonly message: string; readonly atMs: number }[];
  readonly groupMs: number;
  readonly simulatedMs: number;
  readonly operations: number;
  readonly traceHash: string;
  readonly counts: Counts;
  /** Processor time that the run took. */
  readonly cpuMs: number;
  /** One group of three replicas, and nothing else: what the speed is promised for. */
  readonly isOneGroupOfThree: boolean;
}

const { mutant } = workerData as { readonly mutant?: Mutant };
if (mutant !== undefined) loadMutated(mutant);
// Networks that break make thousands of errors whose stacks nobody reads; a failing seed is run again by itself, with them.
Error.stackTraceLimit = 0;
// Only now: what it imports is the code under test.
const { simulate } = await import("./simulation.ts");

parentPort?.on("message", async ({ seed, workload, platform, fault }: SeedTask) => {
  const before = process.threadCpuUsage();
  const { violations, groupMs, simulatedMs, operations, traceHash, counts, config } = await simulate(seed, {
    workload,
    platform,
    fault,
  });
  const used = process.threadCpuUsage(before);
  const cpuMs = (used.user + used.system) / 1_000;
  const isOneGroupOfThree = config.cluster.replicas === 3 && config.cluster.shards === 1;
  const figures = { groupMs, simulatedMs, operations, traceHash, counts, cpuMs, isOneGroupOfThree };
  const report: SeedReport = { seed, violations, ...figures };
  parentPort?.postMessage(report);
});
