// The phase in which the objects of a healthy cluster lose each other's calls, which never end. The edges still reach them all.

import { beginLoss, RECOVERY_MS_MAX } from "../support/lost-calls.ts";
import type { Client } from "./clients.ts";
import { DIRECTORY, type World } from "./world.ts";

const RETRY_MS = 50;
/** The pause after a write that has succeeded during the loss. */
const PAUSE_MS = 1_000;

/** The choices of the phase. They are drawn before the run starts, because an edge gets its pings when it is created. */
function drawPhase(world: World) {
  const random = world.random.fork("lost calls");
  return { random, shardShare: random.next(), edge: random.below(world.config.edges) };
}

/**
 * Whether the edge with this number probes in the phase. It then always pings, as every real edge does. Without pings, it
 * could ask only a replica that is cut off. It pings from the start, because a new client would forget the earlier faults.
 */
export function probesAfterLostCalls(world: World, edge: number): boolean {
  const { keepsLostCalls, onlyFault, losesHome } = world.config;
  return keepsLostCalls === true && onlyFault === undefined && losesHome !== true && edge === drawPhase(world).edge;
}

/** `probers`: one for each edge. `keys`: one for each shard. All replicas must have converged. Leaves a minority cut off. */
export async function demandRecovery(
  world: World,
  probers: readonly Client[],
  keys: ReadonlyMap<number, string>,
): Promise<void> {
  const { checks, coverage, hosts, loop, network } = world;
  const { random, shardShare, edge } = drawPhase(world);
  const [shard, key] = [...keys][Math.floor(shardShare * keys.size)] as [number, string];
  const prober = probers[edge] as Client;
  const listed = world.listedHostsOf(shard);
  // Damage from the storm may still be undiscovered, and would be a second fault.
  if (listed.length < 3 || listed.some(({ hasRotted }) => hasRotted)) return;
  world.resumeQuiet();
  const objects = [DIRECTORY, ...hosts.map(({ name }) => name)];
  const loss = beginLoss(
    network,
    random,
    objects,
    listed.map(({ name }) => name),
  );
  const connectedMs = loop.nowMs + loss.ms;
  let hasRecovered = false;
  const write = async (): Promise<void> => {
    const startMs = loop.nowMs;
    const isWritten = (await prober.probe(key)).outcome === "ok";
    hasRecovered = isWritten && startMs >= connectedMs;
    if (hasRecovered) loop.stop();
    else loop.after(isWritten && loop.nowMs < connectedMs ? PAUSE_MS : RETRY_MS, () => write().catch(checks.failed));
  };
  world.note("network", "calls between objects are lost");
  write().catch(checks.failed);
  await loop.run(connectedMs);
  if (checks.violations.length > 0) return;
  loss.reconnect();
  world.note("network", "a majority is connected, without", loss.away.join(","));
  await loop.run(connectedMs + RECOVERY_MS_MAX);
  if (hasRecovered) coverage.count("recovery from lost calls");
  else checks.report("progress", `no write within ${RECOVERY_MS_MAX} ms after a loss of ${Math.round(loss.ms)} ms`);
}
