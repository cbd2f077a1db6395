// One run of the whole product: applications with the real client, the Worker's bundle, and its objects on SQLite.
//
//   set-up ─▶ (traffic and faults ─▶ interlude ─▶ faults end ─▶ audit) × 1 to 3 ─▶ convergence ─▶ audit ─▶ checkers
//
// Every third seed is calm instead: see calm/week.ts.

import { VirtualTime } from "../../support/platform/virtual-time.ts";
import type { SeededRandom } from "../../support/random.ts";
import { installCacheApi } from "./cache-api.ts";
import { Week } from "./calm/week.ts";
import { checkReplacements, watchAutopilot } from "./checkers/autopilot.ts";
import { checkContainment } from "./checkers/containment.ts";
import { checkGrowth, checkRest, checkShrinking, settle } from "./checkers/convergence.ts";
import { checkErasure, compactDuring } from "./checkers/erasure.ts";
import { watchRelays } from "./checkers/relays.ts";
import { checkErrors } from "./checkers/true-errors.ts";
import { drawVariant } from "./draw.ts";
import type { FaultKind } from "./faults/kinds.ts";
import { Storm } from "./faults/storm.ts";
import { AFTERMATH_MS } from "./health.ts";
import { INTERLUDES, touchShards } from "./interludes.ts";
import type { Checker, Violation } from "./violation.ts";
import { Erasure } from "./workloads/erasure.ts";
import { WORKLOADS } from "./workloads/list.ts";
import type { Workload } from "./workloads/workload.ts";
import { World } from "./world.ts";

/** The workload of the calm seeds. It runs alone, and without faults. */
export const CALM = "calm";
const CALM_EVERY = 3;
/** The mean number of requests in a run. */
const VISITS = 170;
/** The same for the isolated requests at the end of a round. */
const TRICKLE_VISITS = 10;
/** In this share of the runs, the workload `erasure` joins two drawn workloads, or replaces three. */
const ERASURE_SHARE = 0.5;
/** In this share of the runs with one drawn workload, the workload `batches` joins it. */
const BATCHES_SHARE = 0.4;
/** In this share of the runs with one or two drawn workloads, the workload `purges` joins them. */
const PURGES_SHARE = 0.3;
/** These workloads join the drawn ones. */
const JOINING = ["erasure", "batches", "purges"];

export interface RunOptions {
  /** Replaces the drawn workloads. */
  readonly workloads?: readonly string[] | undefined;
  /** Replaces the drawn kinds of fault. */
  readonly faults?: readonly FaultKind[] | undefined;
  /** Gets every event. */
  readonly onLine?: ((line: string) => void) | undefined;
}

interface Failure {
  readonly checker: Checker;
  readonly rule: string;
  /** The checker and the rule together. */
  readonly kind: string;
  readonly text: string;
}

export interface RunReport {
  readonly seed: number;
  /** What the seed has drawn. */
  readonly description: string;
  readonly traceHash: string;
  /** The first violation of each kind, with its timeline. */
  readonly failures: readonly Failure[];
  /** Faults, log events and the results of calls. */
  readonly counts: Readonly<Record<string, number>>;
}

/** It controls the clocks of the process, so only one may run at a time. */
export async function simulateDeployment(seed: number, options: RunOptions = {}): Promise<RunReport> {
  const time = new VirtualTime();
  const uninstall = time.install(seed);
  const world = new World(seed, time, options.onLine);
  try {
    const isCalm = options.workloads?.includes(CALM) ?? (options.faults === undefined && seed % CALM_EVERY === 0);
    const cacheApi = installCacheApi(world, isCalm);
    const { names, faults, start } = isCalm ? planCalmRun(world) : planRun(world, options);
    watchAutopilot(world);
    watchRelays(world);
    const description = `${describe(world, names, faults)}; Cache API: ${cacheApi}`;
    await start().catch((error) => world.violation("simulation", "run threw", String(error?.stack ?? error)));
    return { seed, description, ...reportOf(world) };
  } finally {
    for (const close of world.onClose) close();
    world.deployment.close();
    uninstall();
  }
}

function planCalmRun(world: World) {
  const week = new Week(world);
  const start = async () => {
    await world.time.until(week.run());
    for (const check of [checkErrors, checkGrowth, checkReplacements]) check(world);
  };
  return { names: [CALM], faults: [], start };
}

function planRun(world: World, options: RunOptions) {
  const random = world.random.fork("workloads");
  const names = options.workloads ?? drawWorkloads(random);
  const workloads = names.flatMap((name) => WORKLOADS[name]?.(world, random.fork(name), names.length === 1) ?? []);
  // Drawn by themselves, a resize and the workload that reads across it would meet in too few seeds.
  const storm = new Storm(world, options.faults, names.includes("hits") && random.chance(0.7) ? ["resize"] : []);
  return { names, faults: storm.kinds, start: () => runAndJudge(world, storm, workloads) };
}

function drawWorkloads(random: SeededRandom): readonly string[] {
  const others = Object.keys(WORKLOADS).filter((name) => !JOINING.includes(name));
  const drawn = random.shuffled(others).slice(0, 1 + random.below(3));
  // A small storage budget would refuse the writes of other workloads, and drifting clocks would break their rules.
  if (drawn[0] === "capacity" || drawn[0] === "hits") return [drawn[0]];
  if (drawn.length === 1 && random.fork("has batches").chance(BATCHES_SHARE)) return [...drawn, "batches"];
  if (drawn.length > 1 && random.fork("has erasure").chance(ERASURE_SHARE))
    return drawn.length === 2 ? [...drawn, "erasure"] : ["erasure"];
  return drawn.length < 3 && random.fork("has purges").chance(PURGES_SHARE) ? [...drawn, "purges"] : drawn;
}

async function runAndJudge(world: World, storm: Storm, workloads: readonly Workload[]): Promise<void> {
  const isComplete = await world.time.until(run(world, storm, workloads));
  if (!isComplete && !world.violations.some(({ checker }) => checker === "convergence"))
    world.violation("convergence", "never idle", "the run has ended before its last audit");
  for (const workload of workloads) workload.judge();
  for (const check of [checkContainment, checkErrors, checkGrowth, checkReplacements]) check(world);
}

/** Returns false if the run could not go on, because the cluster did not converge. */
async function run(world: World, storm: Storm, workloads: readonly Workload[]): Promise<boolean> {
  const random = world.random.fork("rounds");
  const audit = async () => {
    for (const workload of workloads) await world.visit((visit) => workload.audit(visit));
  };
  const erasure = workloads.find((workload) => workload instanceof Erasure);
  if (random.chance(0.8)) await touchShards(world).then(() => world.sleep(AFTERMATH_MS));
  for (const workload of workloads) await world.visit(async (visit) => workload.setUp?.(visit));
  const rounds = random.pick([1, 1, 2, 2, 3]);
  for (let round = 0; round < rounds; round++) {
    const ms = random.logarithmic(15_000, 90_000) / rounds;
    const compaction = erasure && world.isScaledDown ? compactDuring(world, storm, ms) : undefined;
    await Promise.all([storm.run(ms), runTraffic(world, workloads, ms, (ms * rounds) / VISITS), compaction]);
    // Quiescent groups serve isolated requests on paths of their own.
    const everyMs = random.logarithmic(1_500, 20_000);
    if (random.chance(0.6)) await runTraffic(world, workloads, TRICKLE_VISITS * everyMs, everyMs);
    const weights = {
      hibernation: 10,
      hour: storm.hasOutages ? 15 : 3,
      days: 1,
      recovery: 2,
      cancellation: world.settings.HALO_SHARDS.max > world.settings.HALO_SHARDS.min ? 2 : 0,
      replacement: world.settings.HALO_REPLICAS === 1 ? 0 : 2,
      lost_calls: world.settings.HALO_REPLICAS === 1 ? 0 : 4,
      repair: world.settings.HALO_REPLICAS === 1 ? 3 : 0,
    };
    const interlude = drawVariant<keyof typeof INTERLUDES>(random, weights);
    world.note("interlude", interlude);
    if (!(await INTERLUDES[interlude](world, storm, random))) return false;
    if (random.chance(0.5)) await runTraffic(world, workloads, TRICKLE_VISITS * 100, 100);
    await storm.heal();
    await world.sleep(random.pick([0, AFTERMATH_MS + 1]));
    await audit();
  }
  const healedMs = world.nowMs;
  if (!(await settle(world)) || !(await checkShrinking(world))) return false;
  if (erasure && !(await checkErasure(world, erasure, healedMs))) return false;
  if (!(await checkRest(world))) return false;
  await audit();
  return true;
}

/** Requests arrive as a Poisson process, however slowly they are answered. Waits for the last one. */
async function runTraffic(world: World, workloads: readonly Workload[], ms: number, everyMs: number): Promise<void> {
  const random = world.random.fork(`traffic ${world.nowMs}`);
  const isPaused = () => world.health.disturbances.some((one) => one.kind === "pause" && one.untilMs > world.nowMs);
  const visits: Promise<void>[] = [];
  for (const endMs = world.nowMs + ms; world.nowMs < endMs; await world.sleep(random.exponential(everyMs))) {
    if (isPaused()) continue;
    const workload = random.pick(workloads);
    visits.push(
      world.visit((visit) => {
        for (const observer of world.onVisit) observer(visit);
        return workload.step(visit);
      }, random.pick(world.edges)),
    );
  }
  await Promise.all(visits);
}

function describe(world: World, workloads: readonly string[], kinds: readonly FaultKind[]): string {
  const { HALO_TOKEN: _, ...variables } = world.deployment.variables;
  const settings = Object.entries(variables).map(([name, value]) => `${name.slice(5)}=${value.slice(0, 120)}`);
  return [
    `workloads: ${workloads.join(", ")}; faults: ${kinds.join(", ") || "none"}; lost calls end after ${world.deployment.infrastructure.hangMs} ms`,
    `edges: ${world.edges.map(({ machine, connection }) => `${machine} (${connection})`).join(", ")}`,
    `settings: ${settings.join(" ")}; clock skew: ${world.skewMs} ms${world.isScaledDown ? "; scaled down" : ""}${world.hasSmallCrowds ? "; small crowds" : ""}${world.hasSmallValues ? "; small values" : ""}`,
  ].join("\n");
}

function reportOf(world: World): Omit<RunReport, "seed" | "description"> {
  const { timeline, counts } = world;
  for (const { event } of world.log) world.count(`event ${event}`);
  const violations = world.violations.toSorted((left, right) => left.atMs - right.atMs);
  const byKind = Map.groupBy(violations, ({ checker, kind }) => `${checker}: ${kind}`);
  const failures = [...byKind].map(([kind, all]) => {
    const first = all[0] as Violation;
    const title = `${kind}, at ${timeline.format(first.atMs)} s (${all.length} in all): ${first.message}`;
    return { checker: first.checker, rule: first.kind, kind, text: [title, ...timeline.excerpt(first)].join("\n") };
  });
  return { traceHash: timeline.hash, failures, counts };
}
