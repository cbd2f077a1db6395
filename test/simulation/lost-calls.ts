// The phase in which the objects of a healthy cluster lose each other's calls, which never end. The edges still reach them all.

import { beginLoss, RECOVERY_MS_MAX } from "../support/lost-calls.ts";
import type { Client } from "./clients.ts";
import { DIRECTORY, type World } from "./world.ts";

const RETRY_MS = 50;
/** The pause after a write that has succeeded during the loss. */
const PAUSE_MS = 1_000;

/** `keys`: one for each shard. All replicas must have converged. Leaves a minority cut off. */
export async function demandRecovery(
  world: World,
  probers: readonly Client[],
  keys: ReadonlyMap<number, string>,
): Promise<void> {
  const { checks, coverage, hosts, loop, network } = world;
  const random = world.random.fork("lost calls");
  const [[shard, key], prober] = [random.pick([...keys]), random.pick(probers)];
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
