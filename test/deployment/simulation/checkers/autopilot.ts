// The changes that a cluster makes by itself. The autopilot keeps to its bounds and to a pause. The health check replaces
// only replicas that have failed for long enough, and wipes only those that their shard no longer needs.

import type { LoggedDecision } from "../../../../durable/wire/decision-log.ts";
import type { Memory } from "../../../../routing/autopilot/memory.ts";
import { THRESHOLDS } from "../../../../routing/autopilot/thresholds.ts";
import { SLOT_COUNT } from "../../../../routing/slots.ts";
import { parseReplicaName } from "../../../../routing/topology/replica-name.ts";
import { REPLACE_AFTER_MS } from "../../../../worker/health-check/failed-replicas.ts";
import { REPLACING_MS_MAX } from "../../../../worker/health-check/replacement.ts";
import type { ObjectHost } from "../../../support/platform/object-host.ts";
import { readKey } from "../../../support/platform/object-storage.ts";
import type { Disturbance } from "../health.ts";
import { LOAD_SCALE } from "../releases.ts";
import { listedOf } from "../topologies.ts";
import type { World } from "../world.ts";

/** Checks each decision and each wipe as it is stored. */
export function watchAutopilot(world: World): void {
  const written = new Set<string>();
  watchLoad(world);
  world.onCommit.add(({ object, changes }) => {
    written.add(object.name);
    if (changes.includes("decisions")) checkDecision(world, object);
    if (changes.includes("deleteAll")) checkWipe(world, object.name, written);
    return undefined;
  });
}

/** A lasting load lets a cluster keep its shards. A replica's report of one counts only if that replica has had the calls. */
function watchLoad(world: World): void {
  const { windowMs, historyMs, lastingMs, refusingCallsPerSecondMin } = THRESHOLDS;
  // This is half of the lowest rate that causes growth (docs/understand/autopilot.md).
  const perWindowMin = ((refusingCallsPerSecondMin / 2) * windowMs) / 1_000 / (world.isScaledDown ? LOAD_SCALE : 1);
  const arrivals: { readonly to: string; readonly atMs: number }[] = [];
  world.onCall.add(({ from, to, method, args }) => {
    if (method !== "receive") arrivals.push({ to, atMs: world.nowMs });
    const { lastingShards = 1, slots } = Object(args[0]);
    if (method !== "reportDemand" || lastingShards <= world.settings.HALO_SHARDS.min) return;
    const recent = arrivals.filter((one) => one.to === from && one.atMs > world.nowMs - historyMs - windowMs);
    const windows = [...Map.groupBy(recent, ({ atMs }) => Math.floor(atMs / windowMs)).values()];
    const busy = windows.filter(({ length }) => length >= (perWindowMin * slots) / SLOT_COUNT);
    // The replica's windows follow its own clock, so they may cut the same calls into one more.
    world.count((busy.length + 1) * windowMs >= lastingMs ? "lasting load" : "unfounded report of a lasting load");
  });
}

/** Uses the bounds that the Directory has stored, because a gradual deployment has two versions of the settings. */
function checkDecision(world: World, directory: ObjectHost): void {
  const stored = (key: string) => readKey(directory.disk.observe(), key);
  const [{ action, decidedAt }] = stored("decisions") as [LoggedDecision];
  const [, verb, count] = /^(grew|shrank|gave) .*?(\d+) \w+$/.exec(action) ?? [];
  if (verb === undefined) return;
  world.count(`autopilot ${verb}`);
  if (Number(stored("paused_until")) > decidedAt) world.violation("safety", "changes during a pause", action);
  const { bounds } = stored("autopilot") as Memory;
  const to = Number(count);
  const isWithin = { grew: to <= bounds.max, shrank: to >= bounds.min, gave: to === bounds.replicas }[verb];
  if (!isWithin) world.violation("safety", "autopilot exceeds its bounds", `${action}: ${JSON.stringify(bounds)}`);
}

/** `written`: the names of the objects that have stored anything. A successor that has not cannot be a voter. */
function checkWipe(world: World, name: string, written: ReadonlySet<string>): void {
  const id = parseReplicaName(name);
  if (id === undefined) return;
  const lists = world.topologies.all
    .filter(({ topology }) => topology.cluster === id.cluster)
    .map(({ topology }) => listedOf(topology, id.shard));
  const last = lists.findLastIndex((listed) => listed.includes(name));
  if (last === -1) return;
  world.count("voter wiped");
  const founders = lists.find((listed) => listed.length > 0) ?? [];
  const mayVote = (other: string) => founders.includes(other) || written.has(other);
  if (!lists.slice(last + 1).some((listed) => listed.every(mayVote)))
    world.violation("safety", "needed replica is wiped", `${name} is listed, or has no successor yet`);
}

/** The replicas that a health check has replaced because they had failed. `prefix` begins the names in their shard. */
function replacementsOf({ log }: World) {
  return log.flatMap(({ event, cluster, action, reason, atMs }) => {
    if (event !== "autopilot_decision" || !/^it (did not answer|was faulty)/.test(`${reason}`)) return [];
    const [, replica, shard] = /replica (\d+) of shard (\d+)/.exec(`${action}`) ?? [];
    return [{ prefix: `halo:${cluster}:s${shard}:`, replica, text: `${action}: ${reason}`, atMs }];
  });
}

/** A fault of any object in the shard counts, because a broken link can be blamed on either end. */
export function checkReplacements(world: World): void {
  for (const { prefix, text, atMs } of replacementsOf(world)) {
    const isOfShard = ({ machines }: Disturbance) =>
      machines === "all" || machines.some((name) => name.startsWith(prefix));
    const recent = world.health.during(atMs - REPLACING_MS_MAX, atMs).filter(({ effect }) => effect === "outage");
    world.count("failed replica replaced");
    if (!recent.some(isOfShard)) world.violation("safety", "healthy replica is replaced", text, { atMs });
  }
}

/** `name` has been the only failed replica since `fromMs`. */
export function checkOnlyReplacement(world: World, name: string, fromMs: number): void {
  for (const { prefix, replica, text, atMs } of replacementsOf(world).filter((one) => one.atMs > fromMs)) {
    if (!name.startsWith(`${prefix}r${replica}:`))
      world.violation("safety", "healthy replica is replaced", text, { atMs });
    else if (atMs - fromMs < REPLACE_AFTER_MS) world.violation("safety", "replica is replaced early", text, { atMs });
  }
}
