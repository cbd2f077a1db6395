// Measures the first request to a sleeping group, whose objects hibernate. Before the group answers, it has to elect a
// leader: a message goes to a majority, and each member stores its vote before it replies. A single PUT needs the same
// steps, so its duration is the unit of comparison.

import { DEFAULT_CHECKPOINT_LIMITS } from "../../../durable/shard/maintenance/checkpoint-limits.ts";
import { HttpConnection } from "../../../tools/load/http-connection.ts";
import { pause } from "../../../tools/local/until.ts";
import { median, round, spread, sum } from "../../harness/statistics.ts";
import type { Halo } from "../../harness/system.ts";
import { bar } from "../../harness/targets.ts";
import type { Part } from "../part.ts";

/**
 * The idle time after which a group certainly sleeps. Halo's timers stop after five seconds. Ten seconds later, the
 * platform lets the objects hibernate. The rest is a margin.
 */
const ASLEEP_AFTER_MS = 18_000;
const WARM_REQUESTS = 50;
const WARM_GETS_ALLOWED = 3;
const PATH = "/v1/kv/wake";
/** Time between writes that leave a group asleep. */
const SINGLE_WRITE_MS = 150;
export const FIRST_GET_MS_MAX = 25;
/** The visit to a standby comes 50 s after a write. It would wake the group just before some of the requests. */
export const WITHOUT_STANDBY = { vars: { HALO_STANDBY: "off" } };

export const wake: Part = {
  id: "wake",
  title: "the first request of a sleeping group",
  bars: [
    bar("idle_wake", "first GET of a sleeping group ÷ (3 warm GETs + an election round)", { most: 1 }),
    bar("idle_wake_ms", "first GET of a sleeping group", { most: FIRST_GET_MS_MAX }, "ms"),
  ],
  estimate: ({ wakes }) => 10 + wakes * (ASLEEP_AFTER_MS / 1_000 + 1),
  async run(stage, size) {
    const system = await stage.ownHalo("wake", WITHOUT_STANDBY);
    const client = new HttpConnection(system.target);
    const timed = async (method: "GET" | "PUT", body?: string): Promise<number> => {
      const sentMs = performance.now();
      await client.ask({ method, path: PATH, body }, [200, 201, 204]);
      return performance.now() - sentMs;
    };
    const wakes = [];
    for (let number = 1; number <= size.wakes; number += 1) {
      const puts: number[] = [];
      const gets: number[] = [];
      for (let at = 0; at < WARM_REQUESTS; at += 1) puts.push(await timed("PUT", `${number} ${at}`));
      for (let at = 0; at < WARM_REQUESTS; at += 1) gets.push(await timed("GET"));
      await pause(ASLEEP_AFTER_MS);
      const first_ms = round(await timed("GET"));
      await assertWoken(system);
      const one = { first_ms, warm_get_ms: round(median(gets)), single_put_ms: round(median(puts)) };
      wakes.push(one);
      stage.progress(`  ${number}: ${JSON.stringify(one)}`);
    }
    client.close();
    const value = spread(
      wakes.map(
        ({ first_ms, warm_get_ms, single_put_ms }) => first_ms / (WARM_GETS_ALLOWED * warm_get_ms + single_put_ms),
      ),
    );
    const note = `first ${median(wakes.map(({ first_ms }) => first_ms)).toFixed(1)} ms`;
    return {
      figures: { wakes },
      findings: { idle_wake: { value, note }, idle_wake_ms: { value: spread(wakes.map(({ first_ms }) => first_ms)) } },
    };
  },
};

/** Milliseconds of the first GET, after nearly as many lone writes as a sleeping group takes without a checkpoint. */
export async function firstGetWithFullLogMs(system: Halo): Promise<number> {
  const { quiescentEntriesMax = 0 } = DEFAULT_CHECKPOINT_LIMITS;
  await pause(ASLEEP_AFTER_MS);
  const client = new HttpConnection(system.target);
  for (let at = 0; at < 0.95 * quiescentEntriesMax; at += 1) {
    await client.ask({ method: "PUT", path: `${PATH}${at}`, body: "value" }, [201]);
    await pause(SINGLE_WRITE_MS);
  }
  await pause(ASLEEP_AFTER_MS);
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
  if (reads > 1) throw new Error(`the group did not sleep: its replicas have answered ${reads} reads since they woke`);
}
