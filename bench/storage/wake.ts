// Measures the first request to a hibernated group in workerd. Before the group answers, it has to elect a leader: a message
// goes to a majority, and each member stores its vote before it replies. A single PUT needs the same steps, so its duration
// is the unit of comparison.

import { DEFAULT_CHECKPOINT_LIMITS } from "../../durable/shard/host/checkpoint-limits.ts";
import { HttpConnection } from "../../tools/load/http-connection.ts";
import { pause } from "../../tools/local/until.ts";
import { median, ratioSpread, spread, sum } from "../harness/statistics.ts";
import type { Halo } from "../harness/system.ts";
import type { Findings } from "../harness/targets.ts";

/**
 * The idle time after which a group has certainly hibernated. Halo's timers stop after five seconds. Ten seconds later, the
 * platform lets the objects hibernate. The rest is a margin.
 */
const HIBERNATED_AFTER_MS = 18_000;
const WARM_REQUESTS = 50;
const WARM_GETS_ALLOWED = 3;
const PATH = "/v1/kv/wake";
/** The pause between two single writes. It is long enough for the group to stay quiescent. */
const SINGLE_WRITE_MS = 150;

export async function measureWakes(system: Halo, rounds: number): Promise<Findings> {
  const client = new HttpConnection(system.target);
  const medianMs = async (requests: number, method: "GET" | "PUT"): Promise<number> => {
    const times: number[] = [];
    while (times.length < requests) {
      const sentMs = performance.now();
      await client.ask({ method, path: PATH, body: method === "PUT" ? `${sentMs}` : undefined }, [200, 201, 204]);
      times.push(performance.now() - sentMs);
    }
    return median(times);
  };
  const firstMs: number[] = [];
  const allowedMs: number[] = [];
  while (firstMs.length < rounds) {
    const putMs = await medianMs(WARM_REQUESTS, "PUT");
    allowedMs.push(putMs + WARM_GETS_ALLOWED * (await medianMs(WARM_REQUESTS, "GET")));
    await pause(HIBERNATED_AFTER_MS);
    firstMs.push(await medianMs(1, "GET"));
    await assertWoken(system);
  }
  client.close();
  return { wake: { value: spread(firstMs) }, wake_vs_warm: { value: ratioSpread(firstMs, allowedMs) } };
}

/**
 * Returns the milliseconds of the first GET after hibernation, when the log is nearly full. It first sends almost as
 * many single writes as a quiescent group takes without a checkpoint.
 */
export async function firstGetWithFullLogMs(system: Halo): Promise<number> {
  const { quiescentEntriesMax = 0 } = DEFAULT_CHECKPOINT_LIMITS;
  await pause(HIBERNATED_AFTER_MS);
  const client = new HttpConnection(system.target);
  for (let at = 0; at < 0.95 * quiescentEntriesMax; at += 1) {
    await client.ask({ method: "PUT", path: `${PATH}${at}`, body: "value" }, [201]);
    await pause(SINGLE_WRITE_MS);
  }
  await pause(HIBERNATED_AFTER_MS);
  const sentMs = performance.now();
  await client.ask({ method: "GET", path: `${PATH}0` }, [200]);
  const firstMs = performance.now() - sentMs;
  client.close();
  await assertWoken(system);
  return firstMs;
}

/**
 * Throws if the group was awake. Counters restart when an object wakes, so the leader must have counted only this one
 * GET.
 */
async function assertWoken({ replicas }: Halo): Promise<void> {
  const reads = sum((await replicas()).map(({ counters }) => counters.reads ?? 0));
  if (reads > 1)
    throw new Error(`the group did not hibernate: its replicas have answered ${reads} reads since they woke`);
}
