// Counts the work of a job with the unchanged Worker on the simulated platform.

import { haloKV } from "../../client/kv/index.ts";
import { Deployment, ORIGIN } from "../../test/support/platform/deployment.ts";
import { VirtualTime } from "../../test/support/platform/virtual-time.ts";
import { sum } from "../harness/statistics.ts";
import type { Job, Stores } from "./jobs.ts";
import { outside } from "./outside.ts";

const SEED = 1;
/** Simulated time for the work that follows a reply. It is too short for the objects to hibernate. */
const AFTERMATH_MS = 1_000;

export function settingsOf({ shards = 1 }: Pick<Job, "shards">): Record<string, string> {
  return { HALO_SHARDS: `${shards}`, HALO_REPLICAS: "3", HALO_STANDBY: "off" };
}

/** Requests to the edge, its calls to objects, their written rows and SQL queries, and the simulated time. */
export type Counts = Record<"requests" | "calls" | "rows" | "queries" | "ms", number>;

export async function countsOf(job: Job, size: number, file: string): Promise<Counts> {
  const time = new VirtualTime();
  const uninstall = time.install(SEED);
  const deployment = new Deployment(time, settingsOf(job));
  const realFetch = globalThis.fetch;
  globalThis.fetch = (url, init) => deployment.fetch(String(url), init ?? {});
  try {
    const halo = deployment.client({ deadlineMs: 60_000 });
    const pause = (ms: number) => time.pass(ms);
    const stores = {
      halo,
      kv: haloKV(halo),
      kvData: halo.namespace("kv"),
      pause,
      ...outside(ORIGIN, file),
    } as unknown as Stores;
    await halo.delete("start");
    await job.seed?.(stores, size, 0);
    await pause(AFTERMATH_MS);
    await job.before?.(stores, size, 0);
    const objects = [...deployment.objects.values()];
    const rowsWritten = () => sum(objects.map((object) => object.rowsWritten));
    const counts = { requests: 0, calls: 0, rows: -rowsWritten(), queries: 0, ms: -time.nowMs };
    deployment.onResponse = () => counts.requests++;
    deployment.onCall = ({ from }) => (counts.calls += Number(from.startsWith("edge")));
    for (const { disk } of objects) disk.onStatement = (query) => (counts.queries += Number(/^\s*SELECT/i.test(query)));
    await job.run(stores, size, 0);
    counts.ms += time.nowMs;
    await pause(AFTERMATH_MS);
    counts.rows += rowsWritten();
    for (const name of Object.keys(counts) as (keyof Counts)[]) counts[name] /= job.times ?? 1;
    return counts;
  } finally {
    globalThis.fetch = realFetch;
    deployment.close();
    uninstall();
  }
}
