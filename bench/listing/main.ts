// `npm run bench -- listing`: what scans cost, and how much their index slows down resharding. Two shards of one
// replica each run in workerd, and scans are measured by workerd's CPU time. The turns of a scan are timed in this
// process, on a single replica.

import { Halo, text } from "../../client/index.ts";
import { makeChange, readTopology } from "../../test/chaos/reshard/admin.ts";
import { type LocalCluster, startLocal } from "../../tools/local/local.ts";
import { answeringReplicas, readStatus } from "../../tools/local/status.ts";
import { newToken } from "../../tools/local/token.ts";
import { until } from "../../tools/local/until.ts";
import { CONSTANT_TEXT } from "../data-set.ts";
import { amount, command, DIR, JSON_FILE, whole, writeJson } from "../harness/command.ts";
import { cpuSecondsOf } from "../harness/processes.ts";
import { RECORD, report } from "../harness/report.ts";
import { onStage, type Stage } from "../harness/stage.ts";
import { type Findings, found, judge, target } from "../harness/targets.ts";
import { longestTurn } from "./turns.ts";

const FEW_KEYS = 100_000;
const RESHARDED_KEYS = 171_075;
const LOAD_BATCH = 1_000;
/** A prime, whose multiples visit the keys in a scattered order. */
const STRIDE = 611_953;
/** Each measurement runs for at least this much CPU time, because the kernel counts in ticks of 10 ms. */
const MEASURED_MS = 600;
const TIMEOUT_MS = 600_000;

const TARGETS = [
  target("one", "one match: CPU ÷ GET", { most: 6 }),
  target("empty", "empty namespace: CPU ÷ GET", { most: 6 }),
  target("many_one", "one match, million ÷ 100,000 keys", { most: 2 }),
  target("many_empty", "empty namespace, the same", { most: 2 }),
  target("turn", "longest turn of a scan", { most: 10 }, "ms"),
];
const RESHARDING = target("resharding", "resharding time ÷ without index", { most: 1.5 });

type Cluster = LocalCluster & { readonly halo: Halo };

const OPTIONS = {
  keys: whole(1_000_000, "keys of the larger cluster, which is skipped unless they exceed 100,000"),
  baseline: amount(undefined, "seconds that resharding took in a version to compare with, on this machine"),
  dir: DIR,
  json: JSON_FILE,
  record: RECORD,
};

export const listing = command("listing", OPTIONS, ({ keys, baseline, dir, json, record }) =>
  onStage(dir, async (stage) => {
    const cluster = await start(stage);
    const few = await scanCosts(cluster, FEW_KEYS);
    await load(cluster, FEW_KEYS, RESHARDED_KEYS);
    const seconds = await reshard(cluster);
    stage.progress(`resharding ${RESHARDED_KEYS} keys from two shards to three: ${seconds.toFixed(1)} s`);
    await stage.end(cluster);
    const findings: Findings = {
      one: found(few.one, few.note),
      empty: found(few.empty),
      ...(keys > FEW_KEYS ? await growth(stage, keys, few) : {}),
      turn: await longestTurn(),
      resharding: found(seconds / (baseline ?? Number.NaN), `${seconds.toFixed(1)} s`),
    };
    writeJson(json, findings);
    return report("listing", judge(baseline === undefined ? TARGETS : [...TARGETS, RESHARDING], findings), record);
  }),
);

async function start(stage: Stage) {
  const persistTo = `${stage.directory}/${crypto.randomUUID()}`;
  const logFile = `${persistTo}.log`;
  const vars = { HALO_STANDBY: "off" };
  const cluster = await startLocal({ shards: "2-3", replicas: 1, persistTo, token: newToken(), logFile, vars });
  const halo = new Halo({ url: cluster.url, token: cluster.token, idempotency: false });
  return stage.adopt({ ...cluster, halo, name: "listing", pids: cluster.workerdPids, logFile });
}

async function growth(stage: Stage, keys: number, few: { one: number; empty: number }): Promise<Findings> {
  const cluster = await start(stage);
  const many = await scanCosts(cluster, keys);
  return { many_one: found(many.one / few.one, many.note), many_empty: found(many.empty / few.empty) };
}

function keyOf(number: number): string {
  return `grant:${String(number).padStart(7, "0")}:x`;
}

/** Writes the keys from `from` to before `to` in a scattered order, and waits until the merges have ended. */
async function load(cluster: Cluster, from: number, to: number): Promise<void> {
  for (let first = from; first < to; first += LOAD_BATCH) {
    const length = Math.min(LOAD_BATCH, to - first);
    const numbers = Array.from({ length }, (_, at) => from + (((first + at) * STRIDE) % (to - from)));
    await cluster.halo.setMany(
      numbers.map((number) => [keyOf(number), CONSTANT_TEXT]),
      text,
    );
  }
  const isMerged = async () => answeringReplicas(await readStatus(cluster)).every((one) => !one.isCheckpointing);
  await until("the merges of the load have ended", isMerged, { timeoutMs: TIMEOUT_MS, everyMs: 200 });
}

/** Loads the keys, and returns the CPU time of two scans, each divided by that of a GET. */
async function scanCosts(cluster: Cluster, keys: number) {
  await load(cluster, 0, keys);
  const { halo } = cluster;
  let requests = 0;
  const cpuMs = async (isRight: (key: string) => Promise<boolean>) => {
    const [first, beginSeconds] = [requests, cpuSecondsOf(cluster.workerdPids)];
    for (;;) {
      if (!(await isRight(keyOf((requests++ * STRIDE) % keys)))) throw new Error("a reply is wrong");
      const spentMs = 1_000 * (cpuSecondsOf(cluster.workerdPids) - beginSeconds);
      if (spentMs >= MEASURED_MS) return spentMs / (requests - first);
    }
  };
  const warmMs: typeof cpuMs = (isRight) => cpuMs(isRight).then(() => cpuMs(isRight));
  // Follows the cursors, so that a version with short pages is charged for the whole result.
  const matches = async (from: Halo, prefix: string) => {
    let count = 0;
    for await (const _ of from.scan({ prefix })) count++;
    return count;
  };
  const get = await warmMs(async (key) => (await halo.get(key, text)) === CONSTANT_TEXT);
  const one = await warmMs(async (key) => (await matches(halo, key.slice(0, -1))) === 1);
  const empty = await warmMs(async () => (await matches(halo.namespace("empty"), "")) === 0);
  const note = `GET ${get.toFixed(1)} ms, one match ${one.toFixed(1)} ms, empty ${empty.toFixed(1)} ms`;
  return { one: one / get, empty: empty / get, note };
}

/** Adds a shard. Returns the seconds until its slots have moved. */
async function reshard(cluster: Cluster): Promise<number> {
  const beginMs = performance.now();
  await makeChange(cluster, { kind: "resize", shards: 3 });
  const hasMoved = async () => (await readTopology(cluster)).progress.pending.length === 0;
  await until("the slots have moved", hasMoved, { timeoutMs: TIMEOUT_MS, everyMs: 200 });
  const seconds = (performance.now() - beginMs) / 1_000;
  if ((await cluster.halo.count()) !== RESHARDED_KEYS) throw new Error("keys were lost or doubled");
  return seconds;
}
