// An idle period of a chaos run. The groups quiesce, take a few single writes, and hibernate. Strong reads then meet
// objects that have no leader, and do not know whether their last entry is committed.

import { setTimeout as pauseUnless } from "node:timers/promises";
import { answeringReplicas, leaderOf, readStatus } from "../../tools/local/status.ts";
import type { RegionCluster } from "../../tools/local/supervisor.ts";
import { until } from "../../tools/local/until.ts";
import type { ChaosClient } from "./client.ts";

/** workerd hibernates an object after 10 s without a call or a timer. Asking whether it has done so would wake it. */
const SILENCE_MS = 13_000;
const QUIESCENT_TIMEOUT_MS = 45_000;
/** Number of keys that are written before the silence. As many others are only read. */
const WRITES = 6;

/**
 * Pauses the clients for one idle period. `keys` must not be read everywhere. Returns the number of shards that have
 * served the reads after the silence without a leader.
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
      timeoutMs: QUIESCENT_TIMEOUT_MS,
      everyMs: 250,
    });
    for (const [at, key] of keys.slice(0, WRITES).entries()) await clients[at % clients.length]?.write(key);
    await pauseUnless(SILENCE_MS, undefined, { signal });
    // Clients at other edges read first, so the edge does not know that the write is committed.
    for (const [at, key] of keys.slice(0, 2 * WRITES).entries()) {
      await clients.at(-1 - (at % clients.length))?.perform({ op: "read", key, level: "strong" });
    }
    const status = await readStatus(cluster);
    return status.shards.filter(({ shard }) => leaderOf(status, shard) === undefined).length;
  } finally {
    for (const resume of resumers) resume();
  }
}
