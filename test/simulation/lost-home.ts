// Worlds that lose their home (`--workload lost_home`): a standby elsewhere follows the shard through a storm. Then all of the
// home is gone, a new home begins with the copy, and the old one returns. What may be missing is what the copy says, and
// nothing else.

import { DEFAULT_LIMITS } from "../../durable/raft/config.ts";
import { completeStandby, standbyPart, takeOver } from "../../durable/shard/standby/takeover.ts";
import { Store } from "../../durable/store/store.ts";
import type { Region } from "../../routing/regions/region.ts";
import { startingTopology } from "../../routing/topology/bootstrap-topology.ts";
import { INCARNATION_STRIDE } from "../../routing/topology/incarnation.ts";
import { recoveredTopology } from "../../routing/topology/recovery.ts";
import { standbyOf } from "../../routing/topology/standby.ts";
import { buildTopology } from "../../routing/topology/topology.ts";
import type { SeededRandom } from "../support/random.ts";
import { type Host, restarted, ShardGroup, textIn } from "../unit/durable/shard-group.ts";
import type { GroundTruth } from "./checkers/ground-truth.ts";
import { isExpiringKey, type Operation } from "./history.ts";
import { observed } from "./reader-worlds.ts";
import type { ReplicaHost } from "./replica-host.ts";
import { SimStorage } from "./sim-storage.ts";
import type { SwarmConfig } from "./swarm.ts";
import type { World } from "./world.ts";

/** How far the standby may be behind, so that a storm of seconds has several syncs. */
const STANDBY_SECONDS = 5;
/** How long the old home is asked after its return. */
const RETURN_MS = 6_000;
/** Clocks differ, and the way to the standby takes a while. */
const SLACK_MS = 1_000;

const SHARD = 0;

/** Half of these worlds have no faults before the loss: there, the standby must be as near as promised. */
export function losingHome(world: SwarmConfig, random: SeededRandom): SwarmConfig {
  const config = observed(world, random);
  const isCalm = random.chance(0.5);
  return {
    ...config,
    standby: { region: "auto", seconds: STANDBY_SECONDS },
    losesHome: true,
    stormMs: random.between(12_000, 20_000),
    thinkMs: Math.min(config.thinkMs, 500),
    ...(isCalm ? { faults: {}, leaderCutProbability: undefined } : {}),
    ...(isCalm ? { disk: { ...config.disk, crashProbability: 0, crashAtVoteProbability: 0 } } : {}),
    ...(isCalm ? { network: { ...config.network, lossProbability: 0 } } : {}),
    // A sync sends one append for each round trip. With one entry in each, it could not keep up with the writes.
    ...(isCalm ? { limits: { ...config.limits, appendBytesMax: DEFAULT_LIMITS.appendBytesMax } } : {}),
  };
}

/** Called after the storm, in place of the calm: this home never recovers. */
export async function loseHome(world: World, history: readonly Operation[], random: SeededRandom): Promise<void> {
  const { checks, config, directory } = world;
  checks.finished(history);
  const truth = checks.truthOf(SHARD);
  const [shard] = directory.shards;
  const { cluster } = config.cluster;
  const standby = standbyOf("auto", { cluster, shard: SHARD }, shard?.replicas ?? []);
  if (standby === undefined) throw new Error("a home has a standby");
  const host = world.hosts.find(({ options }) => options.name === standby.name);
  if (host === undefined) {
    if (isCalm(config)) checks.report("standby", "the standby was told of no write");
    return;
  }
  // The deployment with the next incarnation restarts it.
  host.crash("the home is given up");
  const copy = new SimStorage(
    host.disk.copy(),
    () => {},
    () => {},
  );
  const { checkpointIndex: index, checkpointState } = completeStandby(copy);
  world.note("operator", "gives up the home", `with ${index} of ${truth.lastIndex}`);
  world.coverage.count("home lost");
  if (index > 0 && truth.hashOf(new Store(copy, checkpointState)) !== truth.at(index)?.stateHash)
    checks.report("the announced copy", `the standby says ${index} and has another state`);
  if (isCalm(config)) checkLag(world, history, truth, index);
  await begin(world, truth, { copy, index, region: standby.region }, random);
  if (checks.violations.length === 0) await returnHome(world, standby.region, history);
}

function isCalm({ faults }: SwarmConfig): boolean {
  return Object.keys(faults).length === 0;
}

function checkLag({ checks, loop }: World, history: readonly Operation[], truth: GroundTruth, index: number): void {
  const sinceMs = loop.nowMs - STANDBY_SECONDS * 1_000 - SLACK_MS;
  for (const operation of history) {
    if (operation.kind === "read" || operation.outcome !== "ok") continue;
    const { value, from, returnedMs: acknowledgedMs } = operation;
    const at = (value === undefined ? undefined : truth.indexOf(value)) ?? from?.index ?? 0;
    if (at <= index || acknowledgedMs >= sinceMs) continue;
    const lateMs = Math.round(loop.nowMs - acknowledgedMs);
    checks.report("standby", `the write at ${at} was acknowledged ${lateMs} ms ago, and the standby is at ${index}`);
    return;
  }
}

interface Copy {
  readonly copy: SimStorage;
  readonly index: number;
  readonly region: Region;
}

/** The first seconds of the new home. */
async function begin(
  world: World,
  truth: GroundTruth,
  { copy, index, region }: Copy,
  random: SeededRandom,
): Promise<void> {
  const report = world.checks.reportOf("recovery");
  const group = new ShardGroup({ regions: [region, region, region], clusterIncarnation: 2 });
  const [first, second] = group.hosts;
  if (first === undefined || second === undefined) throw new Error("a group has three replicas");
  const keys = world.keys.filter((key) => !isExpiringKey(key));
  if (random.chance(0.5)) {
    // Clients find the others before the first replica has the copy.
    first.crash();
    for (const key of keys) {
      const reply = await group.clock.until(Promise.resolve(second.read(key)));
      if (reply.status === "ok") report(`${second.name} answers for ${key}, and has no copy`);
    }
    first.restart();
  }
  const successor = { member: first.member, shard: SHARD, topology: group.topology };
  if (random.chance(0.3)) await takeOver(first.storage, successor, interrupted).catch(() => restarted(first));
  await takeOver(first.storage, successor, async (after) => standbyPart(copy, after));
  restarted(first);
  const leader = await group.lead(0, keys[0]);
  for (const key of keys) {
    const expected = truth.stateAt(key, index)?.value;
    const found = textIn(await group.clock.until(Promise.resolve(leader.read(key))));
    if (found !== expected) report(`${key} is ${found} in the new home, and was ${expected} at ${index}`);
    await checkSuccession(group, leader, key, truth, report);
  }
  await group.clock.when(() => leader.replica.status().voters.length === 3);
}

async function interrupted(): Promise<never> {
  throw new Error("the copy does not answer");
}

/** Whatever the lost home has given is below what the new one gives. */
async function checkSuccession(
  group: ShardGroup,
  leader: Host,
  key: string,
  truth: GroundTruth,
  report: (message: string) => void,
): Promise<void> {
  const read = await group.clock.until(Promise.resolve(leader.read(key)));
  if (read.status !== "ok" || read.from.index < truth.lastIndex)
    report(`the new home does not answer from beyond the lost log: ${JSON.stringify(read)}`);
  const reply = await group.clock.until(leader.put(key, "of the new home"));
  const version = reply.status === "ok" && reply.outcome.kind === "stored" ? reply.outcome.version : 0;
  const last = Math.max(0, ...truth.statesOf(key).map((state) => state.version ?? 0));
  if (version < last + INCARNATION_STRIDE / 2) report(`${key} has version ${version} in the new home, and had ${last}`);
}

/** The old home is back, with all its data. Isolates that have not heard of the new incarnation still ask it. */
async function returnHome(world: World, region: Region, history: readonly Operation[]): Promise<void> {
  const { checks, config, loop, network } = world;
  const bootstrap = buildTopology({ ...config.cluster, regions: [region], incarnation: 2 });
  const old = [...world.hosts];
  world.isStormy = false;
  network.isCalm = true;
  network.mendAll();
  for (const host of old) returned(host, startingTopology(host.topology, bootstrap));
  world.publish(recoveredTopology(world.directory, bootstrap, new Map()));
  const returnedMs = loop.nowMs;
  await loop.run(returnedMs + RETURN_MS);
  const served = history.find(({ invokedMs, outcome }) => invokedMs > returnedMs && outcome === "ok");
  if (served !== undefined) {
    checks.report(
      "a lost home is refused",
      `${served.kind} of ${served.key} succeeded ${RETURN_MS} ms after its return`,
    );
  }
  world.coverage.count("lost home returned");
}

function returned(host: ReplicaHost, topology: ReplicaHost["topology"]): void {
  host.heal();
  host.topology = topology;
  host.crash("it starts in the next incarnation");
}
