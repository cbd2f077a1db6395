// Erasure: 14 days after data was removed, no row of any object holds it (docs/operate/erasure.md). The workload `erasure`
// has stored the markers. The time counts from the end of the last fault, because the promise needs the health check.

import { ERASURE_DEADLINE_MS } from "../../../../durable/wire/compaction-protocol.ts";
import type { ObjectCall } from "../../../support/platform/deployment.ts";
import { storedMarkers } from "../../stored-markers.ts";
import { runCron } from "../faults/operations.ts";
import type { Storm } from "../faults/storm.ts";
import type { Erasure } from "../workloads/erasure.ts";
import type { World } from "../world.ts";
import { HOUR_MS, idle, MINUTE_MS, settleIfChanging } from "./convergence.ts";

/** The time between two health checks of the final days. With the real period, nothing is due in the first week. */
const CRON_MS = { firstWeek: 20 * HOUR_MS, later: 6 * HOUR_MS };
/** The mean time between two health checks during the faults. */
const STORM_CRON_MS = 6_000;
/** The share of the collections and rewrites that one of the run's faults follows at once. */
const STRUCK_SHARE = 0.1;

/** Runs health checks for `ms`. With the short period of releases.ts, their compactions meet the storm's faults. */
export async function compactDuring(world: World, storm: Storm, ms: number): Promise<void> {
  const random = world.random.fork(`compaction ${world.nowMs}`);
  const endMs = world.nowMs + ms;
  const strike = (call: ObjectCall) => {
    if (!isWork(call) || !random.chance(STRUCK_SHARE)) return;
    world.time.after(random.logarithmic(1, 200), () => world.nowMs < endMs && storm.strike());
  };
  world.onCall.add(strike);
  const gapMs = () => random.exponential(STORM_CRON_MS);
  for (let waitMs = gapMs(); world.nowMs + waitMs < endMs; waitMs = gapMs()) {
    await world.sleep(waitMs);
    await runCron(world);
  }
  world.onCall.delete(strike);
}

/**
 * Lets time pass until the removed markers are gone and a health check finds no work, or until the deadline. `sinceMs`: when
 * the last fault ended. Returns false if the cluster does not become idle between two health checks.
 */
export async function checkErasure(world: World, erasure: Erasure, sinceMs: number): Promise<boolean> {
  const { removed } = erasure;
  const remains = () => markersIn(world).filter(({ name }) => removed.includes(name));
  const leftMs = () => sinceMs + ERASURE_DEADLINE_MS - world.nowMs;
  let workedMs = Number.NEGATIVE_INFINITY;
  const noteWork = (call: ObjectCall) => {
    if (isWork(call)) workedMs = world.nowMs;
  };
  world.onCall.add(noteWork);
  let isWorking = true;
  while ((isWorking || remains().length > 0) && leftMs() > 0) {
    const everyMs = leftMs() > ERASURE_DEADLINE_MS / 2 + CRON_MS.firstWeek ? CRON_MS.firstWeek : CRON_MS.later;
    if (!(await idle(world, Math.min(everyMs, leftMs())))) return false;
    await world.visit((visit) => erasure.readKept(visit, "eventual"), world.edges.at(-1));
    const startMs = world.nowMs;
    await runCron(world);
    if (!(await idle(world, MINUTE_MS)) || !(await settleIfChanging(world))) return false;
    isWorking = workedMs >= startMs;
  }
  world.onCall.delete(noteWork);
  // With the real period, a shard may be due again on the last day.
  if (isWorking && world.isScaledDown) world.violation("convergence", "compaction never ends", "after 14 days");
  judge(world, erasure);
  return true;
}

function judge(world: World, { kept, removed }: Erasure): void {
  const stored = markersIn(world);
  // Without this control, a new encoding of the rows would hide every marker.
  for (const name of kept.filter((one) => !stored.some((marker) => marker.name === one)))
    world.violation("simulation", "the search misses a live marker", name);
  for (const name of removed) {
    world.judged("removed data leaves every row");
    const places = new Set(stored.filter((marker) => marker.name === name).map(({ where }) => where));
    if (places.size > 0) world.violation("safety", "removed data stays", `${name}: ${[...places].join("; ")}`);
  }
}

function isWork({ method, args }: ObjectCall): boolean {
  return method === "compact" && ["collect", "rewrite"].includes(Object(args[1]).kind);
}

/** The promise does not cover the objects of a lost region. */
function markersIn(world: World): readonly { readonly name: string; readonly where: string }[] {
  const isCovered = (object: string) => !world.abandoned.some(({ name }) => name === object);
  return Object.entries(storedMarkers(world)).flatMap(([marker, objects]) => {
    const [name = "", place] = marker.split(".");
    return objects.filter(isCovered).map((object) => ({ name, where: `its ${place} is in ${object}` }));
  });
}
