// Worlds with small limits and long writes (`--workload tight`): a few writes fill a log entry, the write queue, a slice of a checkpoint, a
// part of a snapshot, the table of remembered outcomes or a reply.

import type { SeededRandom } from "../support/random.ts";
import { smallWorld } from "./dense-worlds.ts";
import type { SwarmConfig } from "./swarm.ts";

export function tightening(world: SwarmConfig, random: SeededRandom): SwarmConfig {
  const small = smallWorld(world, 3);
  return {
    ...small,
    edges: 2,
    isPlain: false,
    thinkMs: random.logarithmic(40, 120),
    stormMs: 12_000,
    queue: {
      batchMutationsMax: random.pick([2, 5, 1_024]),
      batchBytesMax: Math.round(random.logarithmic(600, 5_000)),
      waitingMutationsMax: random.pick([12, 40, 8_192]),
      // The longest write always fits.
      waitingBytesMax: Math.round(random.logarithmic(6_000, 40_000)),
    },
    // More than clients write while one of them repeats a write whose answer was lost.
    outcomeBytesMax: Math.round(random.between(15_000, 30_000)),
    replyBytesMax: random.pick([10, 300, 1_000_000]),
    limits: { ...world.limits, appendBytesMax: Math.round(random.logarithmic(500, 10_000)) },
    checkpoints: {
      ...world.checkpoints,
      dirtyKeys: random.pick([4, 20, 1_000]),
      dirtyBytes: Math.round(random.logarithmic(3_000, 30_000)),
      sliceBytes: Math.round(random.logarithmic(300, 3_000)),
      logBytes: Math.round(random.logarithmic(10_000, 60_000)),
    },
    snapshotPartRows: random.pick([1, 3, 6]),
    network: { ...small.network, delayMs: [0.2, random.logarithmic(1, 20)] },
    faults: {
      crash: random.chance(0.6) ? random.logarithmic(500, 4_000) : undefined,
      transfer: random.chance(0.3) ? random.logarithmic(500, 4_000) : undefined,
      one_way_cut: random.chance(0.4) ? random.logarithmic(500, 4_000) : undefined,
    },
    faultMsMax: random.logarithmic(200, 1_000),
  };
}
