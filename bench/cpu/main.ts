// `npm run bench -- cpu`: the CPU time of the packed package in a user's Worker, beside one plain Durable Object in the
// same run. Exit status 0: every target is met.

import { mkdtempSync, rmSync } from "node:fs";
import { cpus } from "node:os";
import { command, JSON_FILE, UsageError, writeJson } from "../harness/command.ts";
import { RECORD, report } from "../harness/report.ts";
import { bundleHalo, bundleReference } from "./bundles.ts";
import { ALL_CALLS, BENTO_CALLS, type Figures, REMOTE_CALLS, verdictsOf } from "./figures.ts";
import { measureCalls, measureCold } from "./measure.ts";
import { recordCpu, timesText } from "./page.ts";
import { startObjects, startWhole, startWorker, stopAll } from "./workerd.ts";

const OPTIONS = {
  json: JSON_FILE,
  record: { ...RECORD, help: "write the figures into bench/README.md and docs/use/footprint.md" },
};

export const cpu = command("cpu", OPTIONS, async ({ json, record }) => {
  if (process.platform !== "linux") throw new UsageError("Only Linux reports the CPU time of workerd's main thread.");
  // The files are in memory, so that the figures leave out the disk's work.
  const directory = mkdtempSync("/dev/shm/halo-cpu-");
  process.once("exit", () => {
    stopAll();
    rmSync(directory, { recursive: true, maxRetries: 5 });
  });
  for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => process.exit(1));
  const figures = await measure(directory).finally(stopAll);
  console.log(timesText(figures));
  writeJson(json, figures);
  if (record) recordCpu(figures);
  return report("cpu", verdictsOf(figures), record);
});

async function measure(directory: string): Promise<Figures> {
  const halo = { directory, code: bundleHalo(directory), classes: ["HaloReplica", "HaloDirectory"] };
  const vars = { HALO_SHARDS: "1", HALO_HOME: "weur" };
  const paid = { ...halo, vars: { ...vars, HALO_PLAN: "paid", HALO_REPLICAS: "3" } };
  const free = { ...halo, vars: { ...vars, HALO_PLAN: "free", HALO_REPLICAS: "1" } };
  const plain = { directory, code: bundleReference("plain"), classes: ["Store"] };
  const bento = { directory, code: bundleReference("bento"), classes: [] };
  const total_ms = await measureCalls({
    halo: [await startWhole(paid), ALL_CALLS],
    plain: [await startWhole(plain), REMOTE_CALLS],
    bento: [await startWhole(bento), BENTO_CALLS],
  });
  stopAll();
  const [haloObjects, plainObjects] = [await startObjects(free), await startObjects(plain)];
  const worker_ms = await measureCalls({
    halo: [await startWorker(free, haloObjects), ALL_CALLS],
    plain: [await startWorker(plain, plainObjects), REMOTE_CALLS],
  });
  const cold_ms = await measureCold({ halo: [free, haloObjects], plain: [plain, plainObjects] });
  return { processor: cpus()[0]?.model.trim() ?? "unknown", total_ms, worker_ms, cold_ms };
}
