// `npm run bench -- storage`: what stored data costs in the long run, with all checkpoints and merges. First, one replica
// runs in this process. Its rows are scaled to a shard: two replicas store each log entry at once, and all three store the
// state. Its times are CPU time. Then a whole shard runs in workerd (many-keys.ts).

import { DEFAULT_CHECKPOINT_LIMITS } from "../../durable/shard/host/checkpoint-limits.ts";
import { command, DIR, JSON_FILE, whole, writeJson } from "../harness/command.ts";
import { RECORD, report } from "../harness/report.ts";
import { onStage } from "../harness/stage.ts";
import { median, percentile } from "../harness/statistics.ts";
import { REPLICAS } from "../harness/system.ts";
import { type Findings, figure, found, judge, target } from "../harness/targets.ts";
import { hitsAgainstLru } from "./eviction.ts";
import { FEW_KEYS, measureManyKeys } from "./many-keys.ts";
import { BATCH, cpuMs, SingleReplica } from "./single-replica.ts";

const STARTS = 9;
/** A prime, whose multiples visit the keys in a scattered order. */
const STRIDE = 611_953;

const TARGETS = [
  target("batch", `batch of ${BATCH}, with merges`, { most: 4 }, "rows"),
  target("single_put", "single PUT, with checkpoints", { most: 2.2 }, "rows"),
  figure("expiry", "expired entry", "rows"),
  target("eviction", "evicted entry", { most: 0.1 }, "rows"),
  target("hits_vs_lru", "hit ratio ÷ LRU", { least: 1 }),
  figure("merge_turn", "merge step, p99", "ms"),
  figure("stall", "longest blocking step", "ms"),
  figure("start", "replica start", "ms"),
  figure("start_full_log", "replica start, full log", "ms"),
  figure("wake", "first GET after hibernation", "ms"),
  figure("wake_vs_warm", "the same ÷ (3 GETs + PUT)"),
  figure("many_keys_wake", "the same, million keys", "ms"),
  figure("many_keys_get", "GET rate, million ÷ 10,000 keys"),
  figure("many_keys_put", "PUT rate, million ÷ 10,000 keys"),
  figure("many_keys_put_p99", "PUT p99, million keys", "ms"),
];

const OPTIONS = {
  keys: whole(1_000_000, "keys to load"),
  rounds: whole(3, "rounds of each measurement in workerd"),
  dir: DIR,
  json: JSON_FILE,
  record: RECORD,
};

export const storage = command("storage", OPTIONS, async ({ keys, rounds, dir, json, record }) => {
  const inProcess = { ...(await singleWrites()), ...(await eviction()), ...(await load(keys)) };
  return await onStage(dir, async (stage) => {
    const findings = { ...inProcess, hits_vs_lru: hitsAgainstLru(), ...(await measureManyKeys(stage, keys, rounds)) };
    writeJson(json, { ...findings, errors: stage.errors });
    for (const sample of stage.errorSamples) console.error(`wrong reply: ${sample}`);
    return Math.max(report("storage", judge(TARGETS, findings), record), stage.errors > 0 ? 1 : 0);
  });
});

/**
 * Extrapolates the rows of a whole shard from those of one replica. Each log entry counts twice instead of three times,
 * because the followers get the entries in turn.
 */
function shardRows({ work, replica }: SingleReplica, logRows = replica.status().lastIndex): number {
  return REPLICAS * work.rows - logRows;
}

async function load(keys: number): Promise<Findings> {
  const single = new SingleReplica();
  await single.load(0, FEW_KEYS);
  const fewUs = await getUs(single, FEW_KEYS);
  await single.load(FEW_KEYS, keys);
  const manyUs = await getUs(single, keys);
  await single.rest();
  const { turns, mergeTurns } = single;
  const shown = (values: readonly number[], share: number) => `${percentile(values, share).toFixed(1)} ms`;
  const loaded = {
    batch: found(shardRows(single) / (keys / BATCH), `${keys.toLocaleString("en")} keys`),
    merge_turn: found(
      percentile(mergeTurns, 0.99),
      `median ${shown(mergeTurns, 0.5)}, longest ${shown(mergeTurns, 1)}`,
    ),
    stall: found(percentile(turns, 1), `p99.9 ${shown(turns, 0.999)}; garbage collections included`),
    start: found(await startMs(single), `later GETs of any key ${manyUs} µs, with 10,000 keys ${fewUs} µs`),
  };
  const { quiescentEntriesMax = 0 } = DEFAULT_CHECKPOINT_LIMITS;
  // Leaves room for the entry of a new leader.
  const writes = quiescentEntriesMax - 3;
  const fullMs = await startMs(single, async () => {
    single.replica.storeAll();
    for (let at = 0; at < writes; at++) {
      await single.put([(at * STRIDE) % keys]);
      await single.clock.pass(1_000);
    }
  });
  return { ...loaded, start_full_log: found(fullMs, `${writes} writes to apply`) };
}

async function getUs(single: SingleReplica, keys: number): Promise<number> {
  const beginMs = cpuMs();
  for (let at = 0; at < FEW_KEYS; at++) {
    if (!(await single.has((at * STRIDE) % keys))) throw new Error("a value is missing");
  }
  return Math.round((1_000 * (cpuMs() - beginMs)) / FEW_KEYS);
}

async function startMs(single: SingleReplica, prepare?: () => Promise<void>): Promise<number> {
  const times: number[] = [];
  for (let at = 0; at < STARTS; at++) {
    await prepare?.();
    await single.rest();
    const beginMs = cpuMs();
    single.start();
    if (!(await single.has(at))) throw new Error("a value is missing");
    times.push(cpuMs() - beginMs);
  }
  return median(times);
}

/**
 * Measures the rows of single writes, one in ten seconds, with a read between each two. The cost of expiry is the
 * number of additional rows when the same values have a lifetime.
 */
async function singleWrites(writes = 3_000): Promise<Findings> {
  const run = async (ttlMs?: number) => {
    const single = new SingleReplica();
    for (let at = 0; at < writes; at++) {
      await single.put([at], ttlMs);
      await single.clock.pass(5_000);
      await single.has(at);
      await single.clock.pass(5_000);
    }
    return { rows: shardRows(single, writes), gone: writes - single.replica.status().keys };
  };
  const [lasting, expiring] = [await run(), await run(60_000)];
  const expiry = (expiring.rows - lasting.rows) / expiring.gone;
  return {
    single_put: found(lasting.rows / writes),
    expiry: found(Math.max(0, expiry), `${expiry.toFixed(4)}, of ${expiring.gone} entries`),
  };
}

/** Measures the cost of eviction, as the additional rows that the same writes cause under a small storage budget. */
async function eviction(keys = 60_000): Promise<Findings> {
  const [roomy, tight] = [
    new SingleReplica({ isCache: true }),
    new SingleReplica({ storageBytesMax: 4 * 1024 * 1024, isCache: true }),
  ];
  for (const single of [roomy, tight]) await single.load(0, keys, 90);
  const evicted = keys - tight.replica.status().keys;
  const added = shardRows(tight, keys / BATCH) - shardRows(roomy, keys / BATCH);
  return { eviction: found(added / evicted, `of ${evicted} entries`) };
}
