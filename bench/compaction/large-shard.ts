// Measures the periodic compaction of a large shard in workerd: its rows without other requests, and then the latency
// of requests during it.

import { runOpenLoop } from "../../tools/load/loops.ts";
import type { Stage } from "../harness/stage.ts";
import { ratioSpread, spread, sum } from "../harness/statistics.ts";
import { type Finding, type Findings, found } from "../harness/targets.ts";
import { type Copy, LargeShard } from "./shard.ts";

const PER_SECOND = { get: 100, put: 25 };
/** Connections for each request per second. With fewer, slow replies would make later requests wait for a connection. */
const CONNECTIONS_PER_RATE = 0.6;
/** An upper bound of a phase's duration. The end of the phase stops the load. */
const LOAD_SECONDS_MAX = 3_600;
const WARMUP_MS = 3_000;

type P99s = Readonly<Record<keyof typeof PER_SECOND, number>>;

export async function measureLargeShard(stage: Stage, megabytes: number, rounds: number) {
  const shard = await LargeShard.start(stage, megabytes);
  const { findings, rowsPerByte } = await countRows(shard);
  return { findings: { ...findings, ...(await measureLatency(stage, shard, rounds)) }, rowsPerByte };
}

/** `rowsPerByte`: the rows that a copy's rewrite reserves, for each byte of its storage budget. */
async function countRows(shard: LargeShard): Promise<{ findings: Findings; rowsPerByte: number }> {
  const before = await shard.overwrite();
  const peakBytes = before.map(({ storedBytes }) => storedBytes);
  const watch = (copies: readonly Copy[]) => {
    for (const [at, { storedBytes }] of copies.entries()) peakBytes[at] = Math.max(peakBytes[at] ?? 0, storedBytes);
  };
  const collected = await shard.collect(watch);
  const after = await shard.rewrite(watch);
  if (after.some(({ startedMs }, at) => startedMs !== before[at]?.startedMs))
    throw new Error("a copy was restarted, and has lost its counters");
  const counted = (name: string, from: readonly Copy[], to: readonly Copy[]) =>
    to.map(({ counters }, at) => (counters[name] ?? 0) - (from[at]?.counters[name] ?? 0));
  const [collection, rewrites] = [
    counted("rows_written", before, collected),
    counted("rows_written", collected, after),
  ];
  const reserved = collected.map(({ compaction }) => compaction.rewriteRows);
  const megabytes = (bytes: readonly number[]) => `${bytes.map((one) => (one / 1e6).toFixed(1)).join(", ")} MB`;
  const sizes = (copies: readonly Copy[]) => megabytes(copies.map(({ storedBytes }) => storedBytes));
  const growth = before.map(({ storedBytes }, at) => (peakBytes[at] ?? 0) / storedBytes);
  const findings = {
    rows: found(
      sum([...collection, ...rewrites]),
      `${sum(collection)} for the collection; ${megabytes([after[0]?.bytes ?? 0])} of the budget`,
    ),
    rows_vs_reserved: found(
      Math.max(...rewrites.map((rows, at) => rows / (reserved[at] ?? 0))),
      `written ${rewrites.join(", ")}; reserved ${reserved.join(", ")}`,
    ),
    snapshots: found(sum(counted("snapshots_sent", before, after))),
    growth: found(Math.max(...growth), `before ${sizes(before)}; peak ${megabytes(peakBytes)}; after ${sizes(after)}`),
  };
  const rowsPerByte = Math.max(...after.map(({ bytes }, at) => (reserved[at] ?? Number.NaN) / bytes));
  return { findings, rowsPerByte };
}

/** Each phase is followed by an equally long time without compaction, so that both meet the same state of the machine. */
async function measureLatency(stage: Stage, shard: LargeShard, rounds: number): Promise<Findings> {
  await shard.halo.data.load(shard.halo);
  await underLoad(stage, shard, () => shard.rest(WARMUP_MS));
  const laps = { collect: [] as (readonly [P99s, P99s])[], rewrite: [] as (readonly [P99s, P99s])[] };
  for (let round = 1; round <= rounds; round++) {
    await shard.overwrite();
    for (const phase of ["collect", "rewrite"] as const) {
      const during = await underLoad(stage, shard, () => shard[phase]());
      const without = await underLoad(stage, shard, () => shard.rest(during.ms));
      laps[phase].push([during, without]);
      const shown = ({ get, put }: P99s) => `GET ${get.toFixed(1)} ms, PUT ${put.toFixed(1)} ms`;
      const seconds = (during.ms / 1_000).toFixed(1);
      stage.progress(`  ${round}/${rounds} ${phase}, ${seconds} s: p99 ${shown(during)}; without: ${shown(without)}`);
    }
  }
  const findings: Record<string, Finding> = {};
  for (const [phase, pairs] of Object.entries(laps)) {
    for (const operation of ["get", "put"] as const) {
      const [during, without] = [pairs.map(([lap]) => lap[operation]), pairs.map(([, lap]) => lap[operation])];
      const note = `${ratioSpread(during, without).median.toFixed(1)} × the p99 without compaction`;
      findings[`${phase}_${operation}`] = { value: spread(during), note };
    }
  }
  const without = [...laps.collect, ...laps.rewrite].map(([, lap]) => lap);
  return {
    ...findings,
    without_get: { value: spread(without.map(({ get }) => get)) },
    without_put: { value: spread(without.map(({ put }) => put)) },
  };
}

/** Sends strong GETs and PUTs at fixed rates while `work` runs. Returns their p99, and the duration of the work. */
async function underLoad(stage: Stage, { halo }: LargeShard, work: () => Promise<unknown>) {
  const stop = new AbortController();
  const p99Of = async (operation: keyof P99s) => {
    const ratePerSecond = PER_SECOND[operation];
    const options = {
      ratePerSecond,
      connections: Math.ceil(CONNECTIONS_PER_RATE * ratePerSecond),
      seconds: LOAD_SECONDS_MAX,
      signal: stop.signal,
    };
    const workload = halo.data.workload({ operations: { [operation]: 1 } });
    const load = await runOpenLoop(halo.target, workload, options);
    stage.complain(operation, load);
    return load.p99Ms;
  };
  const startMs = performance.now();
  const timed = work()
    .then(() => performance.now() - startMs)
    .finally(() => stop.abort());
  const [get, put, ms] = await Promise.all([p99Of("get"), p99Of("put"), timed]);
  return { get, put, ms };
}
