// `npm run bench -- guard`: fails if a request takes much more work than recorded.json says. The unchanged Worker runs on
// the simulated platform of the deployment tests. The guard counts and never times, so the machine's load cannot affect it.

import { readFileSync } from "node:fs";
import { Session } from "node:inspector/promises";
import { fileURLToPath } from "node:url";
import { serialize } from "node:v8";
import type { Halo } from "../../client/index.ts";
import { Deployment } from "../../test/support/platform/deployment.ts";
import { COMPILED_BUNDLES } from "../../test/support/platform/isolate.ts";
import { VirtualTime } from "../../test/support/platform/virtual-time.ts";
import { command, flag, writeJson } from "../harness/command.ts";
import { align, round, sum } from "../harness/statistics.ts";
import { regressionsOf, type Work, type WorkByScenario } from "./verdict.ts";

const RECORDED = fileURLToPath(new URL("recorded.json", import.meta.url));
const SEED = 1;
const KEYS = Array.from({ length: 192 }, (_, at) => `key-${at}`);
const VALUE = "v".repeat(100);
const CONCURRENT = 32;
const BATCH_KEYS = 20;
/** Simulated time for the work that follows the last reply. */
const AFTERMATH_MS = 1_000;

interface Scenario {
  readonly run: (halo: Halo, key: string) => Promise<unknown>;
  /** Operations in flight. Default: 1. */
  readonly concurrency?: number;
}

const put: Scenario["run"] = (halo, key) => halo.set(key, `${VALUE}2`);
const get =
  (consistency: "strong" | "eventual"): Scenario["run"] =>
  async (halo, key) => {
    if ((await halo.get(key, { consistency })) !== VALUE) throw new Error(`${key} has the wrong value`);
  };

const SCENARIOS: Readonly<Record<string, Scenario>> = {
  strong_get: { run: get("strong") },
  eventual_get: { run: get("eventual") },
  concurrent_get: { run: get("strong"), concurrency: CONCURRENT },
  batch_get: { run: (halo) => halo.getMany(KEYS.slice(0, BATCH_KEYS)) },
  put: { run: put },
  concurrent_put: { run: put, concurrency: CONCURRENT },
};

const OPTIONS = { record: flag("write the counts to bench/guard/recorded.json") };

export const guard = command("guard", OPTIONS, async ({ record }) => {
  const profiler = new Session();
  profiler.connect();
  await profiler.post("Profiler.enable");
  await profiler.post("Profiler.startPreciseCoverage", { callCount: true, detailed: true });
  const found: Record<string, Work> = {};
  for (const [name, scenario] of Object.entries(SCENARIOS)) found[name] = await measure(scenario, profiler);
  profiler.disconnect();
  const rows = Object.entries(found).map(([name, work]) => [name, ...Object.values(work).map(String)]);
  console.log(align([["per operation", "calls", "rows", "bytes", "steps"], ...rows], "right"));
  if (record) writeJson(RECORDED, found);
  const regressions = regressionsOf(found, JSON.parse(readFileSync(RECORDED, "utf8")) as WorkByScenario);
  for (const regression of regressions) console.error(`regression in ${regression}`);
  if (regressions.length > 0) console.error("If this is intended, run: npm run bench -- guard --record");
  return regressions.length === 0 ? 0 : 1;
});

/** Runs the scenario once for each key, on a new cluster that already has the keys. */
async function measure({ run, concurrency = 1 }: Scenario, profiler: Session): Promise<Work> {
  const time = new VirtualTime();
  const uninstall = time.install(SEED);
  const deployment = new Deployment(time, { HALO_SHARDS: "1" });
  try {
    const halo = deployment.client();
    await Promise.all(KEYS.map((key) => halo.set(key, VALUE)));
    await time.pass(AFTERMATH_MS);
    const sizes: number[] = [];
    deployment.onCall = ({ args }) => sizes.push(serialize(args).length);
    const rowsBefore = rowsWritten(deployment);
    await takeSteps(profiler);
    for (let at = 0; at < KEYS.length; at += concurrency) {
      await Promise.all(KEYS.slice(at, at + concurrency).map((key) => run(halo, key)));
    }
    await time.pass(AFTERMATH_MS);
    return {
      calls: round(sizes.length / KEYS.length),
      rows: round((rowsWritten(deployment) - rowsBefore) / KEYS.length),
      bytes: Math.round(sum(sizes) / KEYS.length),
      steps: Math.round((await takeSteps(profiler)) / KEYS.length),
    };
  } finally {
    deployment.close();
    uninstall();
  }
}

function rowsWritten({ objects }: Deployment): number {
  return sum([...objects.values()].map((object) => object.rowsWritten));
}

/** Returns how often V8 has entered a function or block of the Worker since the last call. */
async function takeSteps(profiler: Session): Promise<number> {
  const { result } = await profiler.post("Profiler.takePreciseCoverage");
  const functions = result.filter(({ url }) => COMPILED_BUNDLES.has(url)).flatMap((script) => script.functions);
  if (functions.length === 0) throw new Error("V8 has no coverage of the Worker");
  return sum(functions.flatMap(({ ranges }) => ranges.map(({ count }) => count)));
}
