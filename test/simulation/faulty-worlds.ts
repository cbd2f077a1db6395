// Worlds in whose storms replicas are half broken (replica-faults.ts).

import type { SeededRandom } from "../support/random.ts";
import { smallWorld } from "./dense-worlds.ts";
import type { SwarmConfig } from "./swarm.ts";

/** Of the worlds that are not made for one purpose. */
const SHARE = 0.25;

export function maybeWithFaultyReplicas(world: SwarmConfig, random: SeededRandom): SwarmConfig {
  if (!random.chance(SHARE)) return world;
  const everyMs = random.logarithmic(500, 5_000);
  return { ...world, faults: { ...world.faults, faulty_replica: everyMs, edge_route: 2 * everyMs } };
}

/** `--workload faulty`: one group, mostly in one region, in which little else goes wrong. */
export function withFaultyReplicas(world: SwarmConfig, random: SeededRandom): SwarmConfig {
  const small = smallWorld(world, random.chance(0.8) ? 3 : 5);
  return {
    ...small,
    cluster: random.chance(0.7) ? { ...small.cluster, regions: ["weur"] } : small.cluster,
    isPlain: random.chance(0.5),
    thinkMs: random.logarithmic(20, 200),
    watchesHealth: random.chance(0.7),
    network: { ...small.network, delayMs: [0.2, random.logarithmic(1, 30)] },
    faults: {
      faulty_replica: random.logarithmic(500, 2_000),
      edge_route: 4_000,
      evict: random.chance(0.3) ? random.logarithmic(1_000, 5_000) : undefined,
    },
    faultMsMax: random.logarithmic(500, 4_000),
  };
}
