// A complete failover run: stores the data set, starts the load, causes one failure after another, stops the load, and
// checks every acknowledged write. `npm run chaos` and the tests share this code, with different numbers of failures and
// records.

import { randomBytes } from "node:crypto";
import { HttpConnection } from "../../../tools/load/http-connection.ts";
import { readStatus } from "../../../tools/local/status.ts";
import type { RegionCluster } from "../../../tools/local/supervisor.ts";
import { type DataRecord, findLostRecords, readStrongly, storeRecords } from "./data-set.ts";
import { type EdgeTimes, timeAtEdge } from "./edge-times.ts";
import { History, nowNs } from "./history.ts";
import { Load, type TrackedKey, target } from "./load.ts";
import { type MinorityResult, runMinority } from "./minority.ts";
import type { FailoverRun } from "./report.ts";
import { type Failure, type RoundResult, runRound } from "./rounds.ts";

const RUN_ID_BYTES = 4;
const VERIFY_TIMEOUT_MS = 10_000;

export interface FailoverOptions {
  readonly records: readonly DataRecord[];
  /** The failures to cause, in this order. */
  readonly failures: readonly Failure[];
  readonly onRound?: (number: number, round: RoundResult) => void;
  readonly onStep?: (step: string) => void;
}

export async function runFailover(cluster: RegionCluster, options: FailoverOptions): Promise<FailoverRun> {
  const { records, failures, onRound = () => undefined, onStep = () => undefined } = options;
  const startMs = performance.now();
  const secondsSince = (since: number) => ((performance.now() - since) / 1000).toFixed(1);

  onStep(`storing ${records.length} records`);
  await storeRecords(cluster, records);
  onStep(`stored in ${secondsSince(startMs)} s`);
  const edgeTimes: EdgeTimes[] = [];
  for (const edge of cluster.edges) edgeTimes.push(await timeAtEdge(edge));

  const history = new History((await readStatus(cluster)).shards.length);
  const load = await Load.start(cluster, history, randomBytes(RUN_ID_BYTES).toString("hex"), cluster.edges.at(-1));
  const rounds: RoundResult[] = [];
  let minority: MinorityResult;
  try {
    for (const failure of failures) {
      const round = await runRound(cluster, history, failure);
      rounds.push(round);
      onRound(rounds.length, round);
    }
    onStep("killing two of three machines");
    minority = await runMinority(cluster, history, load);
  } finally {
    await load.stop();
  }

  onStep("reading back every acknowledged write");
  await checkKeys(cluster, history, load.keys);
  for (const key of await findLostRecords(cluster, records)) history.report("acknowledgedLost", key);
  return {
    history,
    edgeTimes,
    rounds,
    minority,
    records: records.length,
    writes: load.keys.reduce((sum, key) => sum + key.acked, 0),
    seconds: (performance.now() - startMs) / 1000,
  };
}

/** Reads every key once more, and judges the history. */
export async function checkKeys(cluster: RegionCluster, history: History, keys: readonly TrackedKey[]): Promise<void> {
  const connection = new HttpConnection(target(cluster), { timeoutMs: VERIFY_TIMEOUT_MS });
  for (const key of keys) {
    const read = { client: "final reader", op: "read", level: "strong", key: key.name, call_ns: nowNs() } as const;
    const result = (await readStrongly(connection, key.name)) ?? null;
    history.record({ ...read, outcome: "ok", result, return_ns: nowNs() });
  }
  connection.close();
  history.judge();
}
