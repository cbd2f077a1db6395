// `npm run bench -- profile`: shows where a path spends its time. V8's inspector takes a CPU profile of the isolate
// that serves the path, under a closed loop. The command writes the profile as a `.cpuprofile` file, which browsers and
// editors show as a flame graph, and prints the slowest functions. The sampler itself costs time, so use the figures
// for explanations, not for comparisons.

import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { runClosedLoop } from "../../tools/load/loops.ts";
import type { Workload } from "../../tools/load/workload.ts";
import { stateDir } from "../../tools/local/project.ts";
import { amount, command, DIR, JSON_FILE, text, writeJson } from "../harness/command.ts";
import { factsOf } from "../harness/environment.ts";
import { selectPaths } from "../harness/paths.ts";
import { onStage } from "../harness/stage.ts";
import { align, round, sum } from "../harness/statistics.ts";
import type { System } from "../harness/system.ts";
import { type CpuProfile, selfTimes, withSources } from "./cpu-profile.ts";
import { Inspector } from "./inspector.ts";

const PATHS_DEFAULT = "strong_get,put,bare_read,near_cache_hit";
const CONNECTIONS = 32;
/** The time between two samples. It is short, because a GET takes only a few hundred microseconds. */
const SAMPLING_INTERVAL_US = 200;
const FUNCTIONS_PRINTED = 25;

const OPTIONS = {
  paths: text("A,B", `paths to profile (default ${PATHS_DEFAULT})`),
  seconds: amount(5, "seconds of each profile"),
  out: text("DIR", "where the profiles go (default: .halo/profiles/ in the project)"),
  dir: DIR,
  json: JSON_FILE,
};

export const profile = command("profile", OPTIONS, async ({ paths = PATHS_DEFAULT, seconds, json, ...places }) => {
  const chosen = selectPaths(paths.split(","));
  const out = path.resolve(places.out ?? path.join(stateDir, "profiles"));
  mkdirSync(out, { recursive: true });
  return await onStage(places.dir, async (stage) => {
    const readBundle = (url: string) => {
      const places = [stage.directory, path.join(stateDir, "build")].map((directory) => path.join(directory, url));
      const file = places.find(existsSync);
      return file === undefined ? "" : readFileSync(file, "utf8");
    };
    const profiles: Record<string, object> = {};
    for (const { id, title, ...each } of chosen) {
      const system = await stage.system(each.system, true);
      const { recorded, operations } = await profileUnder(each.workload(system), system, seconds);
      const profile = withSources(recorded, readBundle);
      const file = path.join(out, `${id}.cpuprofile`);
      writeFileSync(file, JSON.stringify(profile));
      const functions = selfTimes(profile).map(({ name, us }) => ({ name, us_per_op: round(us / operations) }));
      const busy_us_per_op = round(sum(functions.map(({ us_per_op }) => us_per_op)));
      const slowest = functions.slice(0, FUNCTIONS_PRINTED);
      profiles[id] = { busy_us_per_op, functions: slowest };
      console.log(`\n${title}: ${busy_us_per_op} µs an operation, profile ${path.relative(process.cwd(), file)}`);
      console.log(align(slowest.map(({ name, us_per_op }) => [`  ${us_per_op.toFixed(1)} µs`, name])));
    }
    writeJson(json, { profiles, seconds, connections: CONNECTIONS, ...factsOf(stage.directory) });
    return 0;
  });
});

/** Takes a profile under load, after a warm-up. */
async function profileUnder(workload: Workload, { name, target, inspectorUrl = "" }: System, seconds: number) {
  const inspector = await Inspector.ofWorker(inspectorUrl);
  const load = async (): Promise<number> => {
    const loop = { connections: CONNECTIONS, seconds };
    const { count, errors, errorSamples } = await runClosedLoop(target, workload, loop);
    // Wrong replies would distort the profile.
    if (errors > 0) throw new Error(`${name}: ${errors} wrong replies: ${errorSamples.join("; ")}`);
    return count;
  };
  try {
    await load();
    await inspector.ask("Profiler.enable");
    await inspector.ask("Profiler.setSamplingInterval", { interval: SAMPLING_INTERVAL_US });
    await inspector.ask("Profiler.start");
    const operations = await load();
    const { profile: recorded } = await inspector.ask<{ profile: CpuProfile }>("Profiler.stop");
    return { recorded, operations };
  } finally {
    inspector.close();
  }
}
