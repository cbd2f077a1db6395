// `npm run bench -- transactions`: what a transaction over shards costs, beside PUTs and beside transactions within one
// shard. The figures come from the simulator, so they are the same on every machine. Exit status 0: every target is met.

import { amount, command, JSON_FILE, whole, writeJson } from "../harness/command.ts";
import { CHECK, RECORD, report } from "../harness/report.ts";
import { align, round, spread } from "../harness/statistics.ts";
import { figure, judge, target } from "../harness/targets.ts";
import { blind, HOT_CLIENTS, HOT_KEYS, onHotKeys, optimistic, withoutConflicts } from "./loads.ts";

const SHARDS = 4;
/** The pause between single requests. It is long enough that two requests never share a log entry. */
const SINGLE_PAUSE_MS = 1_000;
const HOT = `${HOT_CLIENTS} clients on ${HOT_KEYS} keys`;

const TARGETS = [
  target("latency_vs_put", "two shards: latency ÷ PUT", { most: 2.2 }),
  target("rows_vs_two_puts", "two shards: rows ÷ two PUTs", { most: 2.5 }),
  target("calls_vs_two_puts", "two shards: calls ÷ two PUTs", { most: 2.5 }),
  // The margin is for the network's jitter.
  target("get_vs_before", "GET cost, after ÷ before", { most: 1.05 }),
  target("hot_keys_vs_one_shard", "hot keys: commits ÷ one shard", { least: 0.5 }),
  { ...figure("hot_increments_vs_one_shard", "hot increments: commits ÷ one shard"), isHigherBetter: true },
  target("worst_client_vs_median", "hot keys: slowest ÷ median client", { most: 20 }),
  target("worst_transfer_vs_median", "hot keys: slowest ÷ median transfer", { most: 20 }),
];

const OPTIONS = {
  requests: whole(300, "transactions without conflicts"),
  seconds: amount(5, "simulated seconds of each load on hot keys"),
  json: JSON_FILE,
  check: CHECK,
  record: RECORD,
};

export const transactions = command("transactions", OPTIONS, async ({ requests, seconds, json, check, record }) => {
  const busy = await withoutConflicts(requests, 0);
  const single = await withoutConflicts(requests, SINGLE_PAUSE_MS);
  const hot = {
    one_shard: await onHotKeys(1, optimistic, seconds),
    four_shards: await onHotKeys(SHARDS, optimistic, seconds),
    increments_one_shard: await onHotKeys(1, blind, seconds),
    increments_four_shards: await onHotKeys(SHARDS, blind, seconds),
  };
  const worse = (ratio: (costs: typeof busy) => number) => round(Math.max(ratio(busy), ratio(single)));
  const ratios = {
    latency_vs_put: worse(({ transaction, put }) => transaction.p50_ms / put.p50_ms),
    rows_vs_two_puts: worse(({ transaction, put }) => transaction.rows / (2 * put.rows)),
    calls_vs_two_puts: worse(({ transaction, put }) => transaction.calls / (2 * put.calls)),
    get_vs_before: worse(({ get, get_afterwards: after }) =>
      Math.max(after.p50_ms / get.p50_ms, after.calls / get.calls),
    ),
    hot_keys_vs_one_shard: round(hot.four_shards.commits_per_second / hot.one_shard.commits_per_second),
    hot_increments_vs_one_shard: round(
      hot.increments_four_shards.commits_per_second / hot.increments_one_shard.commits_per_second,
    ),
    worst_client_vs_median: hot.four_shards.worst_client_vs_median,
    worst_transfer_vs_median: round(hot.four_shards.worst_ms / hot.four_shards.p50_ms),
  };
  const findings = Object.entries(ratios).map(([id, ratio]) => [id, { value: spread([ratio]) }]);
  const verdicts = judge(TARGETS, Object.fromEntries(findings));
  const tables = [tableOf("one after the other", busy), tableOf("one a second", single), tableOf(HOT, hot)];
  console.log(tables.join("\n\n"));
  writeJson(json, {
    ...ratios,
    busy,
    single,
    hot,
    targets: Object.fromEntries(verdicts.map(({ id, state }) => [id, state])),
  });
  return report("transactions", verdicts, record, { check });
});

function tableOf(title: string, rows: Readonly<Record<string, object>>): string {
  const lines = Object.entries(rows).map(([name, figures]) => [name, ...Object.values(figures).map(String)]);
  return align([[title, ...Object.keys(Object.values(rows)[0] ?? {})], ...lines], "right");
}
