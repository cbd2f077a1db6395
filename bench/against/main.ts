// `npm run bench -- against --checkout DIR`: runs this Halo and that of another checkout in turns, under the same load.
// Exit status 0: every reply was right, and this one is not slower.

import { existsSync } from "node:fs";
import path from "node:path";
import { amount, command, DIR, JSON_FILE, text, UsageError, whole, writeJson } from "../harness/command.ts";
import { type Contender, cpuUs, interleave, type Laps, p50, rps } from "../harness/contender.ts";
import { type BenchPath, selectPaths } from "../harness/paths.ts";
import { report, TABLE_FILE } from "../harness/report.ts";
import { onStage } from "../harness/stage.ts";
import { round, spread } from "../harness/statistics.ts";
import type { Halo } from "../harness/system.ts";
import { bar, type Finding, judge } from "../harness/targets.ts";

const SATURATED = selectPaths(["strong_get", "eventual_get", "near_cache_hit", "put"]);
/** Strong GETs a second. A group sleeps at the first two rates, and holds a lease at the last. */
const RATES = [1, 8, 100];
/** The warm-up is long enough for a group to fall asleep. */
const PACED = { rounds: 2, seconds: 8, warmupSeconds: 6 };

const BARS = [
  ...SATURATED.map(({ id, title }) => bar(id, `${title}: rate ÷ the other's`, { least: 0.97 })),
  ...RATES.map((rate) => bar(`at_${rate}`, `strong GET, ${rate} a second: median − the other's`, { most: 3 }, "ms")),
];

const OPTIONS = {
  checkout: text("DIR", "the other checkout, after its `npm ci`"),
  rounds: whole(7, "rounds at full load"),
  seconds: amount(2, "measured seconds of each run at full load"),
  dir: DIR,
  json: JSON_FILE,
  table: TABLE_FILE,
};

export const against = command("against", OPTIONS, async ({ checkout, dir, json, table, ...size }) => {
  if (checkout === undefined || !existsSync(path.join(checkout, "node_modules")))
    throw new UsageError("--checkout: expected a checkout of Halo in which `npm ci` has run");
  return await onStage(dir, async (stage) => {
    const systems = [await stage.ownHalo("own"), await stage.ownHalo("other", { checkout })];
    for (const system of systems) await system.data.load(system);
    const pair = (id: string, each: BenchPath, more: Pick<Contender, "connections" | "ratePerSecond">) =>
      systems.map((system) => contenderOf(id, each, system, more));
    const full = SATURATED.flatMap((each) => pair(each.id, each, { connections: stage.connections }));
    const saturated = await interleave(full, { ...size, warmupSeconds: 0.5 }, stage);
    const slow = selectPaths(["strong_get"]).flatMap((each) =>
      RATES.flatMap((ratePerSecond) => pair(`at_${ratePerSecond}`, each, { connections: 1, ratePerSecond })),
    );
    const paced = await interleave(slow, PACED, stage);
    const verdicts = judge(BARS, {
      ...Object.fromEntries(SATURATED.map(({ id }) => [id, rateOf(saturated, id)])),
      ...Object.fromEntries(RATES.map((rate) => [`at_${rate}`, delayOf(paced, `at_${rate}`)])),
    });
    writeJson(json, { bars: verdicts, paths: { ...saturated.summary(), ...paced.summary() } });
    for (const sample of stage.errorSamples) console.error(sample);
    return Math.max(report("against", verdicts, table), stage.errors > 0 ? 1 : 0);
  });
});

function contenderOf(
  id: string,
  { title, workload }: BenchPath,
  system: Halo,
  load: Pick<Contender, "connections" | "ratePerSecond">,
): Contender {
  const { name, target, pids } = system;
  return { id: `${name}_${id}`, title: `${name}: ${title}`, target, pids, workload: () => workload(system), ...load };
}

function rateOf(laps: Laps, id: string): Finding {
  const cpu = (name: string) => Math.round(laps.spread(`${name}_${id}`, cpuUs).median);
  return laps.finding(`own_${id}`, `other_${id}`, rps, `${cpu("own")} µs of CPU against ${cpu("other")}`);
}

function delayOf(laps: Laps, id: string): Finding {
  const [own, other] = [laps.figures(`own_${id}`, p50), laps.figures(`other_${id}`, p50)];
  const note = `${round(spread(own).median)} ms against ${round(spread(other).median)}`;
  return { value: spread(own.map((ms, at) => ms - (other[at] ?? Number.NaN))), note };
}
