// An idle period of a chaos run. The groups quiesce, take a few single writes, and hibernate. Strong reads then meet
// objects that have no leader, and do not know whether their last entry is committed.

import { answeringReplicas, leaderOf, readStatus } from "../../tools/local/status.ts";
import type { RegionCluster } from "../../tools/local/supervisor.ts";
import { until } from "../../tools/local/until.ts";
import type { ChaosClient } from "./client.ts";

/** workerd lets an object hibernate after ten idle seconds. The alarm for its standby can wake it once in between. */
const WAIT = { timeoutMs: 90_000, everyMs: 250 };
/** Number of keys that are written before the replicas hibernate. As many others are only read. */
const WRITES = 6;

export interface IdlePeriod {
  /** The number of voters that have a new instance afterwards, although no process has restarted. */
  readonly hibernated: number;
  /** The number of shards that have served the reads afterwards without a leader. */
  readonly leaderlessShards: number;
}

/** Pauses the clients for one idle period. Throws if a voter does not hibernate. */
export async function beIdle(
  cluster: RegionCluster,
  clients: readonly ChaosClient[],
  keys: readonly string[],
  signal: AbortSignal,
): Promise<IdlePeriod> {
  const resumers = await Promise.all(clients.map((client) => client.suspend()));
  try {
    const isQuiescent = async () => answeringReplicas(await readStatus(cluster)).every(({ quiesced }) => quiesced);
    await until("all groups quiesce", async () => signal.aborted || (await isQuiescent()), WAIT);
    for (const [at, key] of keys.slice(0, WRITES).entries()) await clients[at % clients.length]?.write(key);
    const writtenMs = Date.now();
    const haveHibernated = () => cluster.machines.every((machine) => cluster.objectsInMemory(machine).length === 0);
    await until("all voters hibernate", () => signal.aborted || haveHibernated(), WAIT).catch(async (error: Error) => {
      throw new Error(`${error.message}; ${await describeObjectsInMemory(cluster)}`, { cause: error.cause });
    });
    signal.throwIfAborted();
    // Other clients read, mostly at edges that do not know of the write.
    for (const [at, key] of keys.slice(0, 2 * WRITES).entries()) {
      await clients.at(-1 - (at % clients.length))?.perform({ op: "read", key, level: "strong" });
    }
    const status = await readStatus(cluster);
    return {
      hibernated: answeringReplicas(status).filter(({ startedMs }) => startedMs > writtenMs).length,
      leaderlessShards: status.shards.filter(({ shard }) => leaderOf(status, shard) === undefined).length,
    };
  } finally {
    for (const resume of resumers) resume();
  }
}

/** Says in one line which objects are in memory, and which voters these are. */
async function describeObjectsInMemory(cluster: RegionCluster): Promise<string> {
  // This comes first, because the request for the status starts every voter.
  const objects = cluster.machines.map((machine) => {
    const ids = cluster.isUp(machine) ? cluster.objectsInMemory(machine).map((id) => id.slice(0, 8)) : ["not up"];
    return `${machine} [${ids.join(", ")}]`;
  });
  const askedMs = Date.now();
  const voters = await readStatus(cluster).then(
    (status) =>
      answeringReplicas(status)
        .filter(({ startedMs }) => startedMs < askedMs)
        .map(({ name, role, term, quiesced, startedMs }) => {
          const state = quiesced ? "quiescent" : "awake";
          return `${name} (${role}, term ${term}, ${state}, started ${askedMs - startedMs} ms ago)`;
        }),
    (error) => [`no status: ${error}`],
  );
  return `objects in memory: ${objects.join(", ")}; voters among them: [${voters.join(", ")}]`;
}
