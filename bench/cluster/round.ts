// One kill. It starts an empty cluster, places the objects, and kills one process while clients use all stores through
// the other two. The killed process does not return.

import { readFileSync } from "node:fs";
import { replicaName } from "../../routing/topology/replica-name.ts";
import { HttpConnection } from "../../tools/load/http-connection.ts";
import type { LoadRequest, LoadTarget } from "../../tools/load/workload.ts";
import { until } from "../../tools/local/until.ts";
import type { Stage } from "../harness/stage.ts";
import { hasEnded } from "./child.ts";
import { Clients } from "./clients.ts";
import { acknowledgedWrites, leaderAt, type Observation } from "./figures.ts";
import { CLUSTER_NAME, type Nodes } from "./nodes.ts";
import { byStore, PROCESSES, placementProblem, STORES, type Store, TITLES } from "./stores.ts";

/** The process that is killed. It gets the first replica, which is the first leader. */
const VICTIM = 0;
const SURVIVORS = PROCESSES.filter((process) => process !== VICTIM);
/** Each store acknowledges this many writes before the kill, and again after it. That takes about three seconds. */
const WRITES = 60;
/** The timeout of each wait is long, because workerd takes about 20 seconds to move a dead process's objects. */
const WAIT = { timeoutMs: 90_000, everyMs: 100 };
/**
 * The request that makes the victim's replica the leader again. On a busy machine, another replica can win an election
 * during the start.
 */
const TRANSFER = {
  method: "POST",
  path: "/admin/v1/shards/0/transfer",
  headers: { "Content-Type": "application/json" },
  body: JSON.stringify({ to: VICTIM }),
};

export interface Round {
  readonly observations: Record<Store, Observation>;
  /** The reasons why this round's pauses do not count, such as a leader that had moved. Empty if they count. */
  readonly misplaced: readonly string[];
  /** The stores whose objects workerd could not load again. Their histories cannot be read back, and are not judged. */
  readonly stuck: readonly Store[];
}

export async function runRound(stage: Stage, nodes: Nodes): Promise<Round> {
  await place(nodes);
  const start = (store: Store) => Clients.start(SURVIVORS.map((process) => nodes.target(store, process)));
  const clients = { apart: await start("apart"), together: await start("together"), plain: await start("plain") };
  const stop = () => Promise.all(STORES.map((store) => clients[store].stop()));
  try {
    await untilWritten(nodes, clients);
    if (leaderAt(clients.apart.history, clients.apart.nowNs()) !== VICTIM) {
      // The reply is not checked, because `misplaced` reports a leader in the wrong process.
      const connection = new HttpConnection(nodes.target("apart", VICTIM));
      await connection.request(TRANSFER);
      connection.close();
      await untilWritten(nodes, clients);
    }
    const processes = await Promise.all(STORES.map((store) => processesOf(nodes, store)));
    const killedNs = byStore((store) => clients[store].nowNs());
    await nodes.children[VICTIM]?.stop();
    const stuck = await untilResumed(nodes, clients);
    const endedNs = byStore((store) => clients[store].nowNs());
    await stop();
    await Promise.all(STORES.filter((store) => !stuck.includes(store)).map((store) => clients[store].readBack()));
    const observations = byStore((store) => {
      return { history: clients[store].history, killedNs: killedNs[store], endedNs: endedNs[store] };
    });
    const misplaced = STORES.flatMap((store, at) => {
      if (stuck.includes(store)) return `${TITLES[store]}: workerd could not load the objects again`;
      const placement = { processes: processes[at] ?? [], leader: leaderAt(clients[store].history, killedNs[store]) };
      return placementProblem(store, placement, VICTIM) ?? [];
    });
    await Promise.all(nodes.children.map((child) => stage.end(child)));
    return { observations, misplaced, stuck };
  } finally {
    await stop();
  }
}

/** Places the objects by calling each from the intended process. An object runs in the process that calls it first. */
async function place(nodes: Nodes): Promise<void> {
  await Promise.all(PROCESSES.map((process) => ask(nodes.target("apart", process), processRequest(process))));
  // This creates all other objects in the victim, including Halo's Directory.
  const write = { method: "PUT", path: "/v1/kv/first", body: "first" };
  await Promise.all(STORES.map((store) => ask(nodes.target(store, VICTIM), write)));
}

/** Asks each voter of the store in which process it runs. */
async function processesOf(nodes: Nodes, store: Store): Promise<number[]> {
  const replicas = store === "plain" ? [0] : PROCESSES;
  const answers = replicas.map((replica) => ask(nodes.target(store, VICTIM), processRequest(replica)));
  return (await Promise.all(answers)).map(Number);
}

function processRequest(replica: number): LoadRequest {
  const name = replicaName({ cluster: CLUSTER_NAME, shard: 0, replica, generation: 1 });
  return { method: "GET", path: `/process?replica=${name}` };
}

/** Repeats the request until it succeeds. Returns the text of the reply. */
async function ask(target: LoadTarget, request: LoadRequest): Promise<string> {
  const connection = new HttpConnection(target);
  try {
    return (await until(request.path, () => connection.ask(request, [200, 201, 204]), WAIT)).text();
  } finally {
    connection.close();
  }
}

/**
 * Waits until the stores take writes again, and returns the stores that never do. Now and then, workerd cannot load an
 * object of the killed process from the bucket. A store may stay down only if it depends on such an object. For any
 * other store that stays down, this throws.
 */
async function untilResumed(nodes: Nodes, clients: Record<Store, Clients>): Promise<Store[]> {
  const results = await Promise.allSettled(STORES.map((store) => untilWritten(nodes, clients, [store])));
  const logs = nodes.children.map(({ logFile }) => readFileSync(logFile, "utf8")).join("\n");
  return STORES.filter((store, at) => {
    const result = results[at];
    if (result?.status !== "rejected") return false;
    if (store !== "apart" && new RegExp(`${store}-\\w+/\\w+: takeover failed`).test(logs)) return true;
    throw result.reason;
  });
}

/** Waits until each store has acknowledged WRITES writes that began after this call. */
async function untilWritten(
  { children }: Nodes,
  clients: Record<Store, Clients>,
  stores: readonly Store[] = STORES,
): Promise<void> {
  const sinceNs = byStore((store) => clients[store].nowNs());
  const ended = () => children.find((child, process) => process !== VICTIM && hasEnded(child));
  for (const store of stores) {
    const writes = () => acknowledgedWrites(clients[store].history).filter(({ call_ns }) => call_ns > sinceNs[store]);
    await until(`${TITLES[store]}: ${WRITES} writes`, () => ended() !== undefined || writes().length >= WRITES, WAIT);
    if (ended() !== undefined) throw new Error(`${ended()?.name} has ended, although it was not killed`);
  }
}
