// Deployments, and what operators and the cron trigger do.

import { regionsIn } from "../../../../routing/regions/jurisdiction.ts";
import { STANDBY_REGIONS } from "../../../../routing/topology/standby.ts";
import type { SettingName } from "../../../../settings/read.ts";
import { DEFERRED_MS, type DeployOptions, type Variables } from "../../../support/platform/deployment.ts";
import { releaseOf } from "../releases.ts";
import { drawEdit, EDITABLE_SETTINGS } from "../settings.ts";
import type { World } from "../world.ts";
import { type Fault, namesOf, type Strike } from "./strike.ts";

export const OPERATIONS = {
  deploy: (strike) => deploy(strike, {}),
  edit: (strike) => deploy(strike, editOf(strike)),
  kept_isolates: (strike) => deploy(strike, editOf(strike), true),
  scale(strike) {
    deploy(strike, editOf(strike, strike.random.pick(["HALO_SHARDS", "HALO_REPLICAS"])));
    return runCron(strike.world);
  },
  /** A gradual deployment of the next release, of edited settings, or of both. It may be rolled back. */
  rollout(strike) {
    const { world, random, record } = strike;
    const { deployment } = world;
    const before = deployment.releaseOf?.("edge") ?? releaseOf(world, false);
    const [next, edit] = [releaseOf(world, random.chance(0.6)), random.chance(0.6) ? editOf(strike) : {}];
    const versions = random.fork("versions");
    const isNew = (name: string) => versions.fork(name).chance(0.5);
    deployment.releaseOf = (name, machine = name) => (isNew(machine) ? next : before);
    deployment.variablesOf = (name, region) => (isNew(name === "edge" ? region : name) ? edit : undefined);
    deploy(strike, {});
    strike.hold([], JSON.stringify(edit), () => {
      const isCompleted = random.chance(0.7) && isSafe(world, edit);
      deployment.releaseOf = () => (isCompleted ? next : before);
      deployment.variablesOf = () => undefined;
      deployEitherWay(world, isCompleted ? edit : {});
      record("all", "outage", isCompleted ? "completed" : "rolled back");
    });
  },
  edge_restart({ world, random, record }) {
    const { machine } = random.pick(world.edges);
    world.deployment.endEdges([machine]);
    record([], "delay", machine);
  },
  transfer({ world, random, home, shard, voters, record }) {
    record(namesOf(voters), "delay");
    return world.admin(home, `shards/${shard.shard}/transfer`, { to: random.pick(shard.replicas).replica });
  },
  replace({ world, random, home, shard, topology: { epoch }, voters, record }) {
    const { replica, region: own } = random.pick(shard.replicas);
    const allowed = regionsIn(world.settings.HALO_JURISDICTION).filter((one) => STANDBY_REGIONS.includes(one));
    const region = random.chance(0.8) ? own : random.pick(allowed);
    record(namesOf(voters), "delay");
    return world.admin(home, "topology", { kind: "replace_replica", shard: shard.shard, replica, region, epoch });
  },
  resize({ world, random, home, topology: { epoch, shards }, record }) {
    const { min, max } = world.settings.HALO_SHARDS;
    const sizes = Array.from({ length: max - min + 1 }, (_, at) => min + at).filter((size) => size !== shards.length);
    if (sizes.length === 0) return undefined;
    record([], "delay");
    return world.admin(home, "topology", { kind: "resize", shards: random.pick(sizes), epoch });
  },
  cron({ world }) {
    world.count("fault cron");
    return runCron(world);
  },
  background_pause({ world, home, briefMs, record }) {
    const forMs = Math.ceil(1_000 + briefMs);
    record([], "delay", "", forMs);
    return world.admin(home, "background", { paused: true, forMs });
  },
} satisfies Record<string, Fault>;

/** Runs the cron trigger. It may fail only if something else has. */
export async function runCron(world: World): Promise<void> {
  const startMs = world.nowMs;
  await world.deployment.cron().catch((error) => {
    world.note("cron", `fails: ${error.message}`);
    if (!world.health.hasOutage(startMs, world.nowMs)) world.violation("containment", "cron fails", error.message);
  });
}

/**
 * Deploys with an immediate or a deferred restart. Few objects stay busy for the default delay, so it also draws shorter
 * ones. Only the restart at the end of the delay is a disturbance: the time with two versions excuses nothing.
 */
export function deployEitherWay(world: World, edit: Variables, options: DeployOptions = {}): void {
  const random = world.random.fork(`deployment ${world.nowMs}`);
  const deferredMs = random.chance(0.5) ? undefined : random.pick([3_000, 20_000, DEFERRED_MS, DEFERRED_MS]);
  world.count(deferredMs === undefined ? "immediate deployment" : "deferred deployment");
  if (deferredMs !== undefined) world.note("operator", `defers the restart for up to ${deferredMs} ms`);
  const onLateRestart = () => {
    world.count("late restart");
    world.note("event", "the objects that still run the old version restart");
    if (options.onLateRestart) options.onLateRestart();
    else world.disturb({ kind: "deploy", machines: "all", effect: "outage" }, 0);
  };
  world.deployment.deploy(edit, { ...options, deferredMs, onLateRestart });
}

function deploy({ world, record }: Strike, edit: Variables, keepsIsolates = false): void {
  deployEitherWay(world, edit, { keepsIsolates });
  record("all", "outage", JSON.stringify(edit));
}

function editOf({ world, random }: Strike, name: SettingName = random.pick(EDITABLE_SETTINGS)): Variables {
  const edit = drawEdit(random, world.deployment.variables, name);
  return isSafe(world, edit) ? edit : {};
}

/** If a shard kept only the replica whose data was destroyed, Halo could not keep its promises. */
function isSafe({ health }: World, { HALO_REPLICAS }: Variables): boolean {
  return HALO_REPLICAS !== "1" || !health.disturbances.some(({ kind }) => kind === "damage" || kind === "lost_voter");
}
