// Worlds whose replicas run the production adapter on SQLite. What it is afraid of is to meet often: instances that end between
// any two turns, checkpoints in slices, and snapshots that break off.

import type { SeededRandom } from "../support/random.ts";
import { snapshotting } from "./dense-worlds.ts";
import type { SwarmConfig } from "./swarm.ts";

/** Of all worlds: they take several times as long. */
const SHARE = 0.04;

/** Rows are altered in the stand-in only. */
export function maybeStoring(world: SwarmConfig, random: SeededRandom, share = SHARE): SwarmConfig {
  return world.disk.rotProbability === 0 && random.chance(share) ? { ...world, storesInSqlite: true } : world;
}

export function storing(world: SwarmConfig, random: SeededRandom): SwarmConfig {
  const drawn = random.chance(0.5) ? snapshotting(world, random) : world;
  const { checkpoints, disk, faults } = drawn;
  return {
    ...drawn,
    storesInSqlite: true,
    stormMs: 8_000,
    checkpoints: { ...checkpoints, dirtyKeys: random.pick([2, 4]), sliceRows: random.pick([1, 2, 1_000]) },
    disk: { ...disk, rotProbability: 0, crashProbability: random.logarithmic(0.001, 0.02) },
    faults: { ...faults, crash: random.logarithmic(200, 1_500), zombie: random.logarithmic(500, 3_000) },
  };
}
