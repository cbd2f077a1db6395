// Worlds with a standby. A deployment has one by default, if its replicas share a region.

import { STANDBY_REGIONS } from "../../routing/topology/standby.ts";
import type { SeededRandom } from "../support/random.ts";
import { quieting } from "./quiet-worlds.ts";
import type { SwarmConfig } from "./swarm.ts";

/** HALO_STANDBY_SECONDS: the smallest value, one with several visits in a storm, and the default. */
const SECONDS = [1, 5, 60];
/** Of the worlds that have not decided on a standby themselves. */
const SHARE = 0.4;

export function maybeWithStandby(world: SwarmConfig, random: SeededRandom): SwarmConfig {
  if (world.standby !== undefined || !random.chance(SHARE)) return world;
  return { ...world, standby: { region: "auto", seconds: random.pick(SECONDS) } };
}

/** `--workload standby`: a group that hibernates often, in any home, at the real distance from its standby. */
export function withDistantStandby(world: SwarmConfig, random: SeededRandom): SwarmConfig {
  const quiet = quieting(world, random);
  return {
    ...quiet,
    cluster: { ...quiet.cluster, regions: [random.pick(STANDBY_REGIONS)] },
    standby: { region: random.chance(0.5) ? "auto" : random.pick(STANDBY_REGIONS), seconds: random.pick(SECONDS) },
    // With this setting, machines are as far apart as their regions.
    readReplicas: [],
  };
}
