// Worlds in which requests come alone (`--workload quiet`): a group at home that sleeps most of the time, serves most requests in its
// sleep, and loses its memory again and again. Its leaders are cut off, superseded and replaced meanwhile.

import { DEFAULT_TIMING } from "../../common/time/replica-timing.ts";
import type { SeededRandom } from "../support/random.ts";
import { smallWorld } from "./dense-worlds.ts";
import type { SwarmConfig } from "./swarm.ts";

export function quieting(world: SwarmConfig, random: SeededRandom): SwarmConfig {
  const small = smallWorld(world, random.chance(0.8) ? 3 : 5);
  const often = (fromMs: number, toMs: number, share: number) =>
    random.chance(share) ? random.logarithmic(fromMs, toMs) : undefined;
  return {
    ...small,
    cluster: { ...small.cluster, regions: ["weur"] },
    // Each edge is used so seldom that it may miss a change of the leader.
    edges: 2 + random.below(5),
    clients: 3 + random.below(3),
    thinkMs: random.logarithmic(50, 2_000),
    writeShare: random.between(0.05, 0.5),
    stormMs: 25_000,
    timing: { ...DEFAULT_TIMING, quiesceAfterMs: 700 },
    hibernatesAfterMs: random.logarithmic(100, 3_000),
    limits: { ...world.limits, quiescentRequestsMax: random.pick([5, 1_000, 1_000]) },
    clockDrift: world.clockDrift,
    network: {
      ...small.network,
      delayMs: [0.2, random.logarithmic(0.5, 20)],
      jitterMs: random.logarithmic(0.1, 10),
      lossProbability: random.chance(0.3) ? random.logarithmic(0.002, 0.05) : 0,
      repeatProbability: random.chance(0.3) ? 0.1 : 0,
      stragglerProbability: random.chance(0.5) ? random.logarithmic(0.005, 0.1) : 0,
      stragglerMsMax: random.logarithmic(50, 2_000),
    },
    disk: {
      ...small.disk,
      flushMs: random.logarithmic(0.2, 8),
      crashProbability: random.chance(0.3) ? random.logarithmic(0.002, 0.05) : 0,
      crashAtVoteProbability: random.chance(0.5) ? random.between(0, 0.3) : 0,
    },
    faults: {
      evict: often(300, 4_000, 0.6),
      crash: often(1_000, 6_000, 0.3),
      partition: often(500, 3_000, 0.7),
      one_way_cut: often(800, 5_000, 0.4),
      freeze: often(1_000, 6_000, 0.3),
      zombie: often(800, 5_000, 0.4),
      transfer: often(1_500, 6_000, 0.3),
      edge_restart: often(1_000, 6_000, 0.5),
    },
    faultMsMax: random.logarithmic(200, 3_000),
    leaderCrashProbability: random.chance(0.2) ? random.between(0.1, 0.5) : 0,
    muteCandidateProbability: random.chance(0.2) ? random.between(0.1, 0.5) : 0,
  };
}

const QUORUM_FOCUSES = [
  "all",
  "all",
  "purges",
  "zombies",
  "damage",
  "figure_8",
  "unheard_commit",
  "lease_holder",
] as const;

/**
 * Worlds of quorum reads (`--workload quorum`): every read is strong and asks the followers too. Writes often wait for
 * their commit, so the logs that answer differ. Some worlds have little else but purges, zombies, damaged rows
 * or the faults of quiescent-strikes.ts.
 */
export function readingQuorums(world: SwarmConfig, random: SeededRandom): SwarmConfig {
  const quiet = quieting(world, random.fork("quiet"));
  const reading: SwarmConfig = {
    ...quiet,
    levels: ["strong"],
    ignoresLeases: true,
    thinkMs: random.logarithmic(30, 300),
    writeShare: random.between(0.15, 0.4),
    stormMs: 15_000,
    limits: { ...quiet.limits, quiescentRequestsMax: 1_000, restartPauseMs: 0 },
    network: {
      ...quiet.network,
      slowKind: { kind: random.pick(["append", "append_reply", "read"]), probability: random.between(0.05, 0.3) },
      stragglerMsMax: random.logarithmic(50, 600),
    },
  };
  const focus = random.pick(QUORUM_FOCUSES);
  if (focus === "all") return { ...reading, leaderCrashProbability: random.between(0, 0.4) };
  if (focus === "purges") return { ...reading, purgesOften: true, stormMs: 8_000 };
  const calm: SwarmConfig = {
    ...reading,
    cluster: { ...reading.cluster, replicas: 3 },
    thinkMs: random.logarithmic(20, 60),
    writeShare: 0.1,
    network: { ...reading.network, lossProbability: 0, slowKind: { kind: "read", probability: 0.2 } },
    disk: { ...reading.disk, crashProbability: 0, crashAtVoteProbability: 0 },
    leaderCrashProbability: 0,
    muteCandidateProbability: 0,
  };
  if (focus === "zombies") return { ...calm, faults: { zombie: random.logarithmic(300, 1_000) }, faultMsMax: 4_000 };
  if (focus === "damage")
    return { ...calm, faults: { evict: random.logarithmic(100, 400) }, disk: { ...calm.disk, rotProbability: 0.9 } };
  return {
    ...calm,
    clients: 4,
    // Each append has one entry, so a follower can receive a part of what it lacks.
    limits: { ...calm.limits, appendBytesMax: 1, ...(focus === "lease_holder" && { quiescentRequestsMax: 0 }) },
    network: { ...calm.network, delayMs: [0.2, 3], jitterMs: 1, slowKind: undefined, stragglerProbability: 0 },
    faults: {},
    quiescentStrike: focus,
  };
}
