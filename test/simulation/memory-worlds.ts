// Worlds with values of hundreds of KiB (`--workload memory`). They reach the production limits in bytes: the memory of the
// isolates, the write queue, a log entry and a reply.

import { DEFAULT_QUEUE_LIMITS } from "../../durable/shard/host/queue-limits.ts";
import type { SeededRandom } from "../support/random.ts";
import { smallWorld } from "./dense-worlds.ts";
import type { SwarmConfig } from "./swarm.ts";

const MIB = 1024 * 1024;

export function shortOfMemory(world: SwarmConfig, random: SeededRandom): SwarmConfig {
  const small = smallWorld(world, 3);
  const sometimes = (share: number) => (random.chance(share) ? random.logarithmic(500, 4_000) : undefined);
  return {
    ...small,
    cluster: { ...small.cluster, shards: random.chance(0.5) ? 1 : 2 },
    edges: 2,
    isPlain: false,
    thinkMs: random.logarithmic(40, 120),
    stormMs: 6_000,
    memory: { cachedBytes: Math.round(random.logarithmic(1_000, MIB)) },
    queue: DEFAULT_QUEUE_LIMITS,
    gathersCalls: true,
    limits: {},
    // So high that a shortage of memory takes most checkpoints.
    checkpoints: { ...world.checkpoints, dirtyKeys: random.pick([4, 1_000]), dirtyBytes: 4 * MIB, logBytes: 8 * MIB },
    network: { ...small.network, delayMs: [0.2, random.logarithmic(1, 20)] },
    faults: { crash: sometimes(0.6), transfer: sometimes(0.3), one_way_cut: sometimes(0.4), zombie: sometimes(0.3) },
    faultMsMax: random.logarithmic(200, 1_000),
  };
}
