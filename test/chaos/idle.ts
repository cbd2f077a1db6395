// An idle period of a chaos run. The groups quiesce, take a few single writes, and lose their memory. Strong reads then
// meet objects that have no leader, and do not know whether their last entry is committed.
//
// In a cluster of several processes, workerd keeps idle replicas in memory beyond its usual ten seconds. So the machines
// restart instead. To a quiescent replica, that is the same as hibernation.

import { answeringReplicas, leaderOf, readStatus, untilAllAnswer } from "../../tools/local/status.ts";
import type { RegionCluster } from "../../tools/local/supervisor.ts";
import { until } from "../../tools/local/until.ts";
import type { ChaosClient } from "./client.ts";

const TIMEOUT_MS = 45_000;
/** Number of keys that are written before the restart. As many others are only read. */
const WRITES = 6;

/**
 * Pauses the clients for one idle period. `keys` must not be read everywhere. Returns the number of shards that have
 * served the reads after the restart without a leader.
 */
export async function beIdle(
  cluster: RegionCluster,
  clients: readonly ChaosClient[],
  keys: readonly string[],
  signal: AbortSignal,
): Promise<number> {
  const resumers = await Promise.all(clients.map((client) => client.suspend()));
  try {
    const isQuiescent = async () => answeringReplicas(await readStatus(cluster)).every(({ quiesced }) => quiesced);
    await until("all groups quiesce", async () => signal.aborted || (await isQuiescent()), {
      timeoutMs: TIMEOUT_MS,
      everyMs: 250,
    });
    for (const [at, key] of keys.slice(0, WRITES).entries()) await clients[at % clients.length]?.write(key);
    signal.throwIfAborted();
    await Promise.all(cluster.machines.map((machine) => cluster.kill(machine)));
    await Promise.all(cluster.machines.map((machine) => cluster.restart(machine)));
    for (const edge of [cluster, ...cluster.edges]) await untilAllAnswer(edge, TIMEOUT_MS);
    // Other clients read, mostly at edges that do not know of the write.
    for (const [at, key] of keys.slice(0, 2 * WRITES).entries()) {
      await clients.at(-1 - (at % clients.length))?.perform({ op: "read", key, level: "strong" });
    }
    const status = await readStatus(cluster);
    return status.shards.filter(({ shard }) => leaderOf(status, shard) === undefined).length;
  } finally {
    for (const resume of resumers) resume();
  }
}
