// A complete chaos run. It starts the clients and injects the faults of one episode after another. Then it heals
// everything, waits until writes resume, reads every key strongly, and checks the history. The command and the test
// share this code.

import { setTimeout as pauseUnless } from "node:timers/promises";
import type { Endpoint } from "../../cli/local/running.ts";
import { readStatus, untilAllAnswer } from "../../tools/local/status.ts";
import type { RegionCluster } from "../../tools/local/supervisor.ts";
import { until } from "../../tools/local/until.ts";
import { type Judgement, judge } from "../../verification/checkers/judge.ts";
import { ChaosClient, ROLES } from "./client.ts";
import { Dice } from "./dice.ts";
import { type Episode, type Fault, planEpisodes } from "./episodes.ts";
import { commitIndexes, untilCaughtUp } from "./failover/rounds.ts";
import type { FaultNetwork } from "./fault-network.ts";
import { beIdle, type IdlePeriod } from "./idle.ts";
import type { Recorder } from "./recorder.ts";
import { Striker } from "./strike.ts";

/**
 * The most time after the last fault until every shard must have acknowledged a write. The time for restarting
 * processes is not included.
 */
export const RESUME_LIMIT_MS = 10_000;

export const CLIENTS_DEFAULT = 12;
export const KEYS_DEFAULT = 60;
/** The time for all replicas to catch up. It is long, because some replicas may first have to receive a snapshot. */
const CAUGHT_UP_TIMEOUT_MS = 30_000;
/**
 * The number of operations, of all clients together, after which the cluster counts as steady. The run waits for them
 * before the first fault, and after the last.
 */
const STEADY_OPERATIONS = 500;
const STEADY_TIMEOUT_MS = 30_000;
/** The most attempts at the final read of a key. */
const FINAL_TRIES_MAX = 20;

export interface ChaosOptions {
  readonly seed: number;
  /** The duration of the faults. Start, healing and final reads take additional time. */
  readonly durationMs: number;
  /** The number of idle periods (idle.ts), each after an equal share of the faults. Each adds about 20 s. */
  readonly idlePeriods: number;
  readonly clients: number;
  readonly keys: number;
  readonly recorder: Recorder;
  /** Ends the run early when it aborts. The run then rejects with the signal's reason. */
  readonly signal: AbortSignal;
  /**
   * Called when a fault begins and when it is over. `atNs` is on the recorder's clock, like all times in the history.
   */
  readonly onFault: (fault: Fault, what: "begins" | "is over", atNs: number) => void;
  /** A longer limit than RESUME_LIMIT_MS, for a run whose verdict must not depend on the machine's speed. */
  readonly resumeLimitMs?: number;
}

export interface ChaosRun {
  readonly episodes: readonly Episode[];
  readonly judgement: Judgement;
  /**
   * The time from the end of the last fault until every shard had acknowledged a write. Undefined: it was longer than
   * the limit.
   */
  readonly resumedMs: number | undefined;
  readonly idlePeriods: readonly IdlePeriod[];
  /** Keys whose final read got no reply. */
  readonly unreadKeys: readonly string[];
  readonly unexpected: ReadonlyMap<string, number>;
  readonly seconds: number;
  readonly judgeSeconds: number;
}

export async function runChaos(
  cluster: RegionCluster,
  network: FaultNetwork,
  options: ChaosOptions,
): Promise<ChaosRun> {
  const { seed, recorder, signal } = options;
  const startMs = performance.now();
  const keys = Array.from({ length: options.keys }, (_, number) => `chaos/${number}`);
  const episodes = planEpisodes(seed, options.durationMs, cluster.machines);
  const clients = Array.from(
    { length: options.clients },
    // Each client has its own random numbers, so its choices do not depend on the speed of other clients.
    (_, number) => new ChaosClient(number, edgeOf(cluster, number), keys, recorder, new Dice(seed * 1_000 + number)),
  );
  const shards = (await readStatus(cluster)).shards.length;
  const running = clients.map((client) => client.run());
  const idlePeriods: IdlePeriod[] = [];
  let resumedMs: number | undefined;
  try {
    await untilSteady(recorder, signal);
    const parts = Math.max(1, options.idlePeriods);
    const endOf = (part: number) => Math.round((part * episodes.length) / parts);
    for (let part = 0; part < parts; part++) {
      await carryOut(episodes.slice(endOf(part), endOf(part + 1)), new Striker(cluster, network), options);
      resumedMs = await untilWritesResume(recorder, shards, options.resumeLimitMs);
      if (resumedMs === undefined) break;
      await untilAllCaughtUp(cluster);
      if (options.idlePeriods > 0) idlePeriods.push(await beIdle(cluster, clients, keys, signal));
      await untilSteady(recorder, signal);
    }
  } finally {
    for (const client of clients) client.stop();
    await Promise.all(running);
    for (const client of clients) client.close();
  }
  const unreadKeys = await readBack(cluster, keys, recorder, clients.length);
  const judgeStartMs = performance.now();
  const judgement = judge(recorder.operations);
  return {
    episodes,
    judgement,
    resumedMs,
    idlePeriods,
    unreadKeys,
    unexpected: recorder.unexpected,
    seconds: (judgeStartMs - startMs) / 1000,
    judgeSeconds: (performance.now() - judgeStartMs) / 1000,
  };
}

/** Returns the edge of a client. Clients of every role use each edge. */
function edgeOf(cluster: RegionCluster, clientNumber: number): Endpoint {
  return cluster.edges[Math.floor(clientNumber / ROLES.length) % cluster.edges.length] ?? cluster;
}

export async function carryOut(
  episodes: readonly Episode[],
  striker: Striker,
  { signal, recorder, onFault }: Pick<ChaosOptions, "signal" | "recorder" | "onFault">,
): Promise<void> {
  for (const { quietMs, faults } of episodes) {
    await pauseUnless(quietMs, undefined, { signal });
    const endings = faults.map(async (fault) => {
      await pauseUnless(fault.afterMs, undefined, { signal });
      onFault(fault, "begins", recorder.nowNs());
      await striker.begin(fault);
      await pauseUnless(fault.forMs, undefined, { signal });
      await striker.end(fault);
      onFault(fault, "is over", recorder.nowNs());
    });
    // A fault must not restart a process while the cluster stops. So this waits for all faults before it reports a
    // failure.
    const failed = (await Promise.allSettled(endings)).find((result) => result.status === "rejected");
    if (failed !== undefined) throw failed.reason;
  }
}

async function untilSteady(recorder: Recorder, signal: AbortSignal): Promise<void> {
  const before = recorder.operations.length;
  await until("clients get through", () => signal.aborted || recorder.operations.length >= before + STEADY_OPERATIONS, {
    timeoutMs: STEADY_TIMEOUT_MS,
  });
  signal.throwIfAborted();
}

async function untilWritesResume(
  recorder: Recorder,
  shards: number,
  timeoutMs = RESUME_LIMIT_MS,
): Promise<number | undefined> {
  const healedMs = performance.now();
  const healedNs = recorder.nowNs();
  try {
    await until("writes resume in every shard", () => recorder.hasWrittenSince(healedNs, shards), {
      timeoutMs,
      everyMs: 5,
    });
    return performance.now() - healedMs;
  } catch {
    return undefined;
  }
}

export async function untilAllCaughtUp(cluster: RegionCluster): Promise<void> {
  const expected = commitIndexes(await untilAllAnswer(cluster, CAUGHT_UP_TIMEOUT_MS));
  for (const machine of cluster.machines) await untilCaughtUp(cluster, machine, expected);
}

/** Reads every key strongly, and records these reads in the history. Returns the keys that could not be read. */
export async function readBack(
  cluster: Endpoint,
  keys: readonly string[],
  recorder: Recorder,
  clientNumber: number,
): Promise<readonly string[]> {
  const client = new ChaosClient(clientNumber, cluster, keys, recorder, new Dice(0));
  const unread: string[] = [];
  for (const key of keys) {
    let isRead = false;
    for (let tries = 0; !isRead && tries < FINAL_TRIES_MAX; tries++) {
      isRead = (await client.perform({ op: "read", key, level: "strong" })).outcome === "ok";
    }
    if (!isRead) unread.push(key);
  }
  client.close();
  return unread;
}
