// Worlds of transactions over several shards (`--workload transactions`): few keys, short storms, and faults that are
// aimed at the steps of the protocol (strikes.ts).

import { DEFAULT_TIMING } from "../../../common/time/replica-timing.ts";
import type { SeededRandom } from "../../support/random.ts";
import { smallWorld } from "../dense-worlds.ts";
import type { SwarmConfig } from "../swarm.ts";

export function transacting(world: SwarmConfig, random: SeededRandom): SwarmConfig {
  const small = smallWorld(world, 3);
  const maybe = (share: number, from: number, to: number) =>
    random.chance(share) ? random.logarithmic(from, to) : undefined;
  const moveEveryMs = maybe(0.4, 200, 1_500);
  const sleeps = random.chance(0.25);
  const needsSnapshots = random.chance(0.5);
  return {
    ...small,
    cluster: { ...small.cluster, regions: ["weur"], shards: random.pick([2, 2, 2, 3, 3, 4]) },
    transactionStrikeProbability: random.logarithmic(0.005, 0.05),
    edges: 2 + random.below(2),
    keysPerShard: 1,
    thinkMs: 2_000,
    stormMs: 5_000,
    reshards: moveEveryMs !== undefined,
    reshapes: moveEveryMs !== undefined && random.chance(0.15),
    moveEveryMs,
    moveLimits: random.chance(0.5) ? { chunkBytesTarget: 300, chunkItemsMax: 4, pageRows: 3 } : undefined,
    timing: { ...DEFAULT_TIMING, quiesceAfterMs: 700 },
    burstMs: sleeps ? random.logarithmic(300, 1_500) : undefined,
    hibernatesAfterMs: sleeps ? random.logarithmic(100, 1_000) : undefined,
    hotKeyPerSecond: world.hotKeyPerSecond,
    storesInSqlite: random.chance(0.02),
    checkpoints: needsSnapshots ? { ...world.checkpoints, dirtyKeys: 2, entriesKept: 0 } : world.checkpoints,
    snapshotPartRows: 50,
    ...(random.chance(0.15) ? { readReplicas: ["enam"], edgeRegions: ["weur", "enam"] } : {}),
    network: {
      ...small.network,
      delayMs: [0.2, random.logarithmic(1, 10)],
      lossProbability: maybe(0.3, 0.001, 0.01) ?? 0,
      repeatProbability: maybe(0.5, 0.02, 0.3) ?? 0,
      slowKind: { kind: random.pick(["other", "other", "write", "append"]), probability: maybe(0.5, 0.005, 0.1) ?? 0 },
      // Some messages arrive after the intents of their transaction have been recovered.
      stragglerMsMax: random.logarithmic(100, 4_000),
    },
    disk: { ...small.disk, flushMs: random.logarithmic(0.2, 5), crashProbability: maybe(0.3, 0.001, 0.01) ?? 0 },
    faults: {
      crash: maybe(0.3, 500, 3_000),
      partition: maybe(0.2, 1_000, 4_000),
      estrange: maybe(needsSnapshots ? 0.7 : 0.1, 700, 2_500),
      transfer: maybe(0.3, 300, 2_000),
      deploy: maybe(0.15, 1_500, 5_000),
    },
    faultMsMax: random.logarithmic(100, 2_000),
  };
}
