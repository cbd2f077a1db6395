// The loads of `npm run bench -- transactions`.

import { conflictPauseMsMax } from "../../client/methods/transaction.ts";
import type { PutMutation } from "../../durable/store/command.ts";
import { type Lists, target, transactionOf } from "../../test/simulation/transactions/requests.ts";
import { spreadKeys } from "../../test/simulation/transactions/workload.ts";
import { bytesOf, textOf } from "../../test/simulation/values.ts";
import { median, round, sum } from "../harness/statistics.ts";
import { Cluster } from "./cluster.ts";

export const HOT_CLIENTS = 32;
export const HOT_KEYS = 16;
/** The time for the cleanup after the last reply, in which intents are resolved and records are deleted. */
const AFTERMATH_MS = 1_000;

function put(key: string, value: number): PutMutation {
  return { kind: "put", ...target(key), value: bytesOf(`${value}`), contentType: "application/json" };
}

async function commits(cluster: Cluster, lists: Lists): Promise<boolean> {
  const outcome = await cluster.write(transactionOf(lists));
  if (outcome.kind !== "transaction") throw new Error(`a transaction has ended with ${outcome.kind}`);
  return outcome.succeeded;
}

/** The median latency of a request, and its mean rows and calls. */
export interface Cost {
  readonly p50_ms: number;
  readonly rows: number;
  readonly calls: number;
}

/** Sends one request after the other to two shards, with `pauseMs` between them. No two writes have a key in common. */
export function withoutConflicts(requests: number, pauseMs: number) {
  return Cluster.run(2, async (cluster) => {
    const keys = spreadKeys(cluster.world.view, "key", 2 * requests);
    const pairs = Array.from({ length: requests }, (_, at) => keys.slice(2 * at, 2 * at + 2));
    const costOf = async <T>(items: readonly T[], send: (item: T) => Promise<unknown>): Promise<Cost> => {
      const { rows, calls } = cluster;
      const latenciesMs: number[] = [];
      for (const item of items) {
        const startMs = cluster.nowMs;
        await send(item);
        latenciesMs.push(cluster.nowMs - startMs);
        await cluster.sleep(pauseMs);
      }
      await cluster.sleep(AFTERMATH_MS);
      const each = (total: number) => round(total / items.length);
      return {
        p50_ms: round(median(latenciesMs)),
        rows: each(cluster.rows - rows),
        calls: each(cluster.calls - calls),
      };
    };
    await costOf(keys, (key) => cluster.write(put(key, 0)));
    return {
      put: await costOf(keys, (key) => cluster.write(put(key, 1))),
      get: await costOf(keys, (key) => cluster.read(key)),
      transaction: await costOf(pairs, (pair) => commits(cluster, { onSuccess: pair.map((key) => put(key, 2)) })),
      get_afterwards: await costOf(keys, (key) => cluster.read(key)),
    };
  });
}

/** Moves 1 from the first account to the second. */
type Transfer = (cluster: Cluster, accounts: readonly string[]) => Promise<unknown>;

/** Reads, compares and pauses like `halo.transaction(async (tx) => …)`, which cannot run in virtual time. */
export const optimistic: Transfer = async (cluster, accounts) => {
  for (let runs = 1; ; runs++) {
    const startMs = cluster.nowMs;
    const seen = await Promise.all(accounts.map(async (key) => ({ key, ...(await cluster.read(key)) })));
    const compare = seen.map(({ key, version }) => ({ ...target(key), ifMatch: [version] }));
    const onSuccess = seen.map(({ key, value }, at) => put(key, balanceOf(value) + (at === 0 ? -1 : 1)));
    if (await commits(cluster, { compare, onSuccess })) return;
    await cluster.sleep(cluster.world.random.next() * conflictPauseMsMax(runs, cluster.nowMs - startMs));
  }
};

/** Transfers with two increments and no reads. Within one shard, such transfers never conflict. */
export const blind: Transfer = (cluster, accounts) =>
  commits(cluster, {
    onSuccess: accounts.map((key, at) => ({ kind: "increment", ...target(key), by: at === 0 ? "-1" : "1" })),
  });

function balanceOf(value: Uint8Array | undefined): number {
  return Number(value && textOf(value));
}

export interface Contention {
  readonly commits_per_second: number;
  /** The median time from a transfer's first attempt to its commit. */
  readonly p50_ms: number;
  readonly worst_ms: number;
  /** The slowest client's mean time for a transfer, divided by the median client's. */
  readonly worst_client_vs_median: number;
}

/** Each client moves money between two random accounts, again and again. */
export function onHotKeys(shards: number, transfer: Transfer, seconds: number): Promise<Contention> {
  return Cluster.run(shards, async (cluster) => {
    const { random, view } = cluster.world;
    const keys = spreadKeys(view, "account", HOT_KEYS);
    await Promise.all(keys.map((key) => cluster.write(put(key, 0))));
    const beginMs = cluster.nowMs;
    const client = async (): Promise<number[]> => {
      const latenciesMs: number[] = [];
      for (let startMs = beginMs; startMs < beginMs + seconds * 1_000; startMs = cluster.nowMs) {
        await transfer(cluster, random.shuffled(keys).slice(0, 2));
        latenciesMs.push(cluster.nowMs - startMs);
      }
      return latenciesMs;
    };
    const byClient = await Promise.all(Array.from({ length: HOT_CLIENTS }, client));
    const total = sum(await Promise.all(keys.map(async (key) => balanceOf((await cluster.read(key)).value))));
    if (total !== 0) throw new Error(`the transfers have changed the sum by ${total}`);
    const meansMs = byClient.map((latenciesMs) => sum(latenciesMs) / latenciesMs.length);
    return {
      commits_per_second: Math.round(sum(meansMs.map((ms) => 1_000 / ms))),
      p50_ms: round(median(byClient.flat())),
      worst_ms: round(byClient.flat().reduce((worst, ms) => Math.max(worst, ms))),
      worst_client_vs_median: round(Math.max(...meansMs) / median(meansMs)),
    };
  });
}
