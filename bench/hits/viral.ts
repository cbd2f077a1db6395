// One key gets 20,000 reads a second, from one moment to the next. Other keys get strong reads and writes. Load, isolates
// and the capacity of objects are divided by one factor, so each isolate sees its true rate.

import { haloKV } from "../../client/kv/index.ts";
import { limitCapacity } from "../../test/support/platform/capacity.ts";
import { failedShare, runTraffic } from "../../test/support/platform/traffic.ts";
import { median } from "../harness/statistics.ts";
import { deployed, pick, VALUE } from "./stage.ts";

const SCALE = 40;
const READS_PER_SECOND = 20_000;
const OTHERS_PER_SECOND = 120;
const SECONDS = 10;

export interface ViralFigures {
  readonly isolates: number;
  /**
   * The share of all requests that fail after the client's retries. It is not rounded, so that a single failure misses
   * a target of 0.
   */
  readonly failed_share: number;
  readonly others_failed_share: number;
  readonly read_p50_ms: number;
  readonly others_p50_ms: number;
}

/** Runs the load at `level`. The `bounded` reads use the KV interface with `cacheTtl`. */
export function measureViral(level: "strong" | "bounded", isolates: number, seed: number): Promise<ViralFigures> {
  return deployed(seed, "", async (deployment) => {
    const { time } = deployment;
    limitCapacity(deployment, SCALE);
    const users = Array.from({ length: isolates / SCALE }, (_, isolate) => {
      const halo = deployment.client({}, isolate % 2 === 0 ? "weur" : "enam", isolate);
      return { halo, kv: haloKV(halo) };
    });
    await (level === "strong" ? pick(users).halo.set("viral", VALUE) : pick(users).kv.put("viral", VALUE));
    // Lets each isolate call the shard once, without reading the viral key. Each reads a key of its own, because a
    // common key would become crowded, and later isolates would call a relay instead of the shard.
    for (const [at, { halo }] of users.entries()) await halo.get(`first:${at}`);
    const read = async ({ halo, kv } = pick(users)) => {
      const value = await (level === "strong" ? halo.get("viral") : kv.get("viral", { cacheTtl: 60 }));
      if (value !== VALUE) throw new Error("the key has the wrong value");
    };
    const other = ({ halo } = pick(users), key = `other:${Math.random()}`) =>
      Math.random() < 0.5 ? halo.get(key) : halo.set(key, 1);
    const run = async (perSecond: number, send: () => Promise<unknown>) => {
      const times: number[] = [];
      const timed = (startedMs = time.nowMs) => send().finally(() => times.push(time.nowMs - startedMs));
      const counts = await runTraffic(time, SECONDS, () => perSecond / SCALE, timed);
      return { counts, p50Ms: Math.round(median(times)) };
    };
    const [reads, others] = await Promise.all([run(READS_PER_SECOND, read), run(OTHERS_PER_SECOND, other)]);
    return {
      isolates,
      failed_share: failedShare([...reads.counts, ...others.counts]),
      others_failed_share: failedShare(others.counts),
      read_p50_ms: reads.p50Ms,
      others_p50_ms: others.p50Ms,
    };
  });
}
