// Stalls the storage of a shard's leader under load, with one replica beside three. The clusters run under the `paid`
// profile of the platform, so the figures are simulated.

import { randomUUID } from "node:crypto";
import type { Endpoint } from "../../../cli/local/running.ts";
import { injectFault } from "../../../tools/local/platform.ts";
import { leaderOf, readStatus } from "../../../tools/local/status.ts";
import { pause, until } from "../../../tools/local/until.ts";
import { profileNamed } from "../../../tools/platform/profiles.ts";
import { startTemporary } from "../../support/temporary-cluster.ts";
import { pathOf } from "./load.ts";

/** A PUT and a strong GET leave at this interval, whether or not earlier ones have been answered. */
const INTERVAL_MS = 100;
/** Exceeds the edge's own deadline, so that the client learns the edge's answer. */
const REQUEST_TIMEOUT_MS = 10_000;
const READY_TIMEOUT_MS = 60_000;

/** The requests that were sent during the stall. PUTs have idempotency keys. The client repeats nothing. */
export interface StallFigures {
  readonly replicas: number;
  readonly requests: number;
  readonly failed: number;
  /** Until the answer, also if that was an error. */
  readonly slowest_put_ms: number;
  /** PUTs that were acknowledged before the stall ended. */
  readonly acknowledged_in_stall: number;
}

export async function runStall(stallMs: number): Promise<readonly StallFigures[]> {
  // If one run fails, the other must still stop its cluster.
  const runs = [1, 3].map((replicas) => stallLeader(replicas, stallMs));
  await Promise.allSettled(runs);
  return await Promise.all(runs);
}

export function stallLine({ replicas, requests, failed, slowest_put_ms }: StallFigures): string {
  const shape = replicas === 1 ? "1 replica: " : `${replicas} replicas:`;
  return `  ${shape} ${failed} of ${requests} requests failed, slowest PUT ${slowest_put_ms} ms`;
}

async function stallLeader(replicas: number, stallMs: number): Promise<StallFigures> {
  const cluster = await startTemporary({ platform: profileNamed("paid"), shards: 1, replicas });
  try {
    const leader = await until(
      "the shard has a leader and a value",
      async () => (await send(cluster, "PUT")).isOk && leaderOf(await readStatus(cluster), 0),
      { timeoutMs: READY_TIMEOUT_MS },
    );
    const endMs = performance.now() + stallMs;
    await injectFault(cluster, { kind: "stall", object: leader.name, forMs: stallMs });
    const sent: Promise<Answer>[] = [];
    for (; performance.now() < endMs; await pause(INTERVAL_MS)) sent.push(send(cluster, "PUT"), send(cluster, "GET"));
    const answers = await Promise.all(sent);
    const puts = answers.filter(({ method }) => method === "PUT");
    return {
      replicas,
      requests: answers.length,
      failed: answers.filter(({ isOk }) => !isOk).length,
      slowest_put_ms: Math.round(Math.max(...puts.map(({ sentMs, answeredMs }) => answeredMs - sentMs))),
      acknowledged_in_stall: puts.filter(({ isOk, answeredMs }) => isOk && answeredMs < endMs).length,
    };
  } finally {
    await cluster.stop();
  }
}

interface Answer {
  readonly method: "GET" | "PUT";
  readonly isOk: boolean;
  readonly sentMs: number;
  readonly answeredMs: number;
}

async function send({ url, token }: Endpoint, method: Answer["method"]): Promise<Answer> {
  const sentMs = performance.now();
  const isPut = method === "PUT";
  const isOk = await fetch(url + pathOf("stall"), {
    method,
    headers: { Authorization: `Bearer ${token}`, ...(isPut ? { "Idempotency-Key": randomUUID() } : {}) },
    body: isPut ? "value" : null,
    signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
  })
    .then((response) => response.arrayBuffer().then(() => response.ok))
    .catch(() => false);
  return { method, isOk, sentMs, answeredMs: performance.now() };
}
