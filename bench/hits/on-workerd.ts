// Times a local hit, a strong read and a read of Miniflare's KV in one real workerd, in alternating rounds. Loopback has no
// distances, so the ratios compare the work of the three, and not their latency on Cloudflare.

import { Miniflare } from "miniflare";
import { buildWorker } from "../../tools/local/build.ts";
import { LOOPBACK } from "../../tools/local/ports.ts";
import { manifestOf } from "../../tools/local/runtime/runtime-plan.ts";
import { readWorkerConfig } from "../../tools/local/worker-config.ts";
import { ratioSpread, round } from "../harness/statistics.ts";

const WARM_UP_ROUNDS = 2;
const ROUNDS = 7;
/** The reads of one request. Its own time is small beside theirs. */
const READS = 300;
const OBJECT = { type: "durable-object", storage: "sqlite" } as const;

/** Returns the medians of the rounds' ratios. */
export async function measureOnWorkerd() {
  const config = {
    name: "hits",
    compatibilityDate: readWorkerConfig().compatibilityDate,
    manifest: manifestOf(await buildWorker("bench/baselines/hits.ts")),
    env: {
      KV: { type: "kv", id: "reference" },
      HALO_SHARDS: { type: "text", value: "1" },
      HALO_REPLICAS: { type: "text", value: "3" },
    },
    exports: { HaloReplica: OBJECT, HaloDirectory: OBJECT },
  } as const;
  const runtime = new Miniflare({ host: LOOPBACK, cf: false, handleStructuredLogs() {}, workers: [{ config }] });
  try {
    const url = await runtime.ready;
    await timeMs(url, "PUT");
    const times: Record<"local" | "strong" | "kv", number[]> = { local: [], strong: [], kv: [] };
    for (let lap = -WARM_UP_ROUNDS; lap < ROUNDS; lap++) {
      for (const [path, laps] of Object.entries(times)) {
        const ms = await timeMs(new URL(`/${path}?reads=${READS}`, url), "GET");
        if (lap >= 0) laps.push(ms);
      }
    }
    return {
      local_vs_strong: round(ratioSpread(times.local, times.strong).median),
      local_vs_kv: round(ratioSpread(times.local, times.kv).median),
    };
  } finally {
    await runtime.dispose();
  }
}

async function timeMs(url: URL, method: string): Promise<number> {
  const startedMs = performance.now();
  const { status } = await fetch(url, { method });
  if (status !== 204) throw new Error(`${method} ${url.pathname}: expected status 204, got ${status}`);
  return performance.now() - startedMs;
}
