// `npm run bench -- guard`: fails if a path has become much more expensive, relative to the bare runtime, than when its
// ratio was recorded (recorded.json). It is short enough to run for every change, and finds gross mistakes rather than
// small changes. It compares CPU time, not duration (see verdict.ts). On a slow or busy machine it reports "undecided"
// with exit status 0.

import { readFileSync } from "node:fs";
import { cpus, loadavg } from "node:os";
import { fileURLToPath } from "node:url";
import { pause } from "../../tools/local/until.ts";
import { amount, command, DIR, flag, writeJson } from "../harness/command.ts";
import { type Contender, cpuUs, interleave } from "../harness/contender.ts";
import { factsOf } from "../harness/environment.ts";
import { onStage, type Stage } from "../harness/stage.ts";
import { align, round } from "../harness/statistics.ts";
import { BUSY_PER_CORE, GUARDED, judgeGuard, type Ratios, ROUNDS_LEAST } from "./verdict.ts";

const RECORDED = fileURLToPath(new URL("recorded.json", import.meta.url));
const PATHS = ["bare_read", "strong_get", "eventual_get", "naive_put", "put"];
/** The number of rounds if nothing looks like a regression. Otherwise, the run continues up to ROUNDS_MAX. */
const ROUNDS = 5;
const ROUNDS_MAX = 11;
const SIZE = { rounds: 1, seconds: 0.8, warmupSeconds: 0.3 };

const OPTIONS = {
  record: flag("write the ratios to bench/guard/recorded.json, for you to commit"),
  seconds: amount(70, "start no round after this time"),
  dir: DIR,
};

export const guard = command("guard", OPTIONS, async ({ record, seconds, dir }) => {
  const loadBefore = loadPerCore();
  const deadlineMs = performance.now() + seconds * 1_000;
  return await onStage(dir, async (stage) => {
    const contenders = await contendersBefore(deadlineMs, stage);
    if (contenders === undefined) {
      console.log("undecided: this machine is too busy to begin");
      return 0;
    }
    const { ratios: recorded } = JSON.parse(readFileSync(RECORDED, "utf8")) as { ratios: Ratios };
    const rounds: Ratios[] = [];
    const judged = () => judgeGuard({ rounds, loadPerCore: Math.max(loadBefore, loadPerCore()) }, recorded);
    const isDecided = () => !record && rounds.length >= ROUNDS && judged().every(({ state }) => state === "kept");
    while (rounds.length < ROUNDS_MAX && performance.now() < deadlineMs && !isDecided()) {
      const laps = await interleave(contenders, SIZE, stage);
      const ratio = (path: string, baseline: string) => laps.ratio(baseline, path, cpuUs)?.median ?? Number.NaN;
      rounds.push(Object.fromEntries(GUARDED.map(({ id, path, baseline }) => [id, ratio(path, baseline)])));
    }
    const verdicts = judged();
    const lines = verdicts.map(({ id, state, found, recorded }) => [
      state,
      id,
      found.toFixed(2),
      `recorded ${recorded}`,
    ]);
    console.log(`${align(lines)}\n${rounds.length} rounds`);
    for (const sample of stage.errorSamples) console.log(`  wrong: ${sample}`);
    const isBusy = loadPerCore() > BUSY_PER_CORE;
    if (record && (rounds.length < ROUNDS_LEAST || isBusy)) {
      console.error("not recorded: this machine is too busy for reliable figures");
      return 1;
    }
    if (record) {
      const ratios = verdicts.map(({ id, found }) => [id, round(found)]);
      const { commit, versions } = factsOf(stage.directory);
      writeJson(RECORDED, { ratios: Object.fromEntries(ratios), commit, versions });
    }
    // On a busy machine, shed requests count as wrong replies, but are no regression.
    return (stage.errors > 0 && !isBusy) || verdicts.some(({ state }) => state === "regressed") ? 1 : 0;
  });
});

function loadPerCore(): number {
  return (loadavg()[0] ?? 0) / cpus().length;
}

/** Starts and loads the systems. Resolves with undefined if the machine is too busy to do so in time. */
async function contendersBefore(deadlineMs: number, stage: Stage): Promise<readonly Contender[] | undefined> {
  const start = async () => {
    const contenders = [];
    for (const id of PATHS) contenders.push(await stage.path(id));
    return contenders;
  };
  try {
    return (await Promise.race([start(), pause(deadlineMs - performance.now())])) ?? undefined;
  } catch (error) {
    // On a busy machine, failures such as a shard without a majority are expected.
    if (loadPerCore() <= BUSY_PER_CORE) throw error;
    console.error(error);
    return undefined;
  }
}
