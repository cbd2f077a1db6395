// Worlds with the distances of real regions (`--workload far`): replicas and edges on several continents, messages that take as
// long as they do between those, and hardly a fault. Nobody in them is dead, so nobody may be taken for dead.

import { DEFAULT_TIMING } from "../../common/time/replica-timing.ts";
import type { Region } from "../../routing/regions/region.ts";
import { measuredRoundTripMs } from "../support/measured-round-trips.ts";
import type { SeededRandom } from "../support/random.ts";
import type { SwarmConfig } from "./swarm.ts";

/** Regions whose distances were measured. */
export const FAR_REGIONS: readonly Region[] = ["weur", "enam", "wnam", "apac", "sam", "oc"];

/** One way, without jitter. For a pair without a measurement, this is an estimate. */
export function delayBetweenMs(from: Region, to: Region): number {
  return measuredRoundTripMs(from, to) / 2;
}

/** Where reads are held up, one way. */
const READ_MS_MAX = 3_000;

/**
 * Replicas live in one region or in as many as there are of them; edges are anywhere. In some worlds groups fall asleep between
 * requests, and in some of these clients only make eventual reads. In some, reads are held up: edges take leaders for dead, and the
 * group must know better. Replicas may be evicted from memory, which ends their instance, and may be killed.
 */
export function distant(world: SwarmConfig, random: SeededRandom): SwarmConfig {
  const replicas = random.chance(0.8) ? 3 : 5;
  const isAtHome = random.chance(0.3);
  const sleeps = random.chance(0.7);
  const looksOnly = sleeps && random.chance(0.5);
  const slowKind = random.chance(0.3) ? ({ kind: "read", probability: random.between(0.1, 0.5) } as const) : undefined;
  return {
    ...world,
    theme: undefined,
    cluster: {
      ...world.cluster,
      replicas,
      regions: random.shuffled(FAR_REGIONS).slice(0, isAtHome ? 1 : replicas),
      shards: 1,
    },
    edgeRegions: FAR_REGIONS,
    isFar: true,
    edges: 4,
    clients: 4,
    keysPerShard: 2,
    isPlain: true,
    thinkMs: random.logarithmic(20, 1_000),
    writeShare: looksOnly ? 0.02 : world.writeShare,
    levels: looksOnly ? ["eventual"] : undefined,
    hibernatesAfterMs: sleeps ? random.logarithmic(100, 3_000) : undefined,
    stormMs: 30_000,
    timing: { ...DEFAULT_TIMING, quiesceAfterMs: sleeps ? random.pick([700, 2_000]) : DEFAULT_TIMING.quiesceAfterMs },
    burstMs: sleeps ? random.logarithmic(50, 1_500) : undefined,
    network: {
      delayMs: [1, 1],
      jitterMs: random.logarithmic(0.5, 10),
      lossProbability: 0,
      lossIsNoticedProbability: 0,
      repeatProbability: 0,
      stragglerProbability: 0,
      stragglerMsMax: READ_MS_MAX,
      slowKind,
    },
    disk: {
      flushMs: random.logarithmic(0.2, 5),
      slowFlushProbability: 0,
      slowFlushMsMax: 0,
      crashProbability: 0,
      crashAtVoteProbability: 0,
      rotProbability: 0,
    },
    faults: {
      evict: random.chance(0.3) ? random.logarithmic(1_000, 8_000) : undefined,
      crash: random.chance(0.2) ? random.logarithmic(3_000, 10_000) : undefined,
      edge_restart: random.chance(0.5) ? random.logarithmic(1_000, 8_000) : undefined,
    },
    faultMsMax: 500,
    leaderCrashProbability: 0,
    muteCandidateProbability: 0,
    sleeperCutProbability: 0,
    changerCutProbability: 0,
    newerReplicas: [],
    newerEdges: false,
    watchesHealth: random.chance(0.5),
    requestsPerSecondMax: undefined,
    hotKeyPerSecond: undefined,
    edgesStartStale: false,
  };
}
