// A few isolates read one key at `strong`. With 20 isolates, the rate is high enough to make the key hot, but a relay
// would only add a hop. Nothing is scaled, because the number of isolates decides whether a key is crowded.

import { limitCapacity } from "../../test/support/platform/capacity.ts";
import { failedShare, runTraffic } from "../../test/support/platform/traffic.ts";
import { median, percentile } from "../harness/statistics.ts";
import { deployed, pick, VALUE } from "./stage.ts";

const READS_PER_SECOND = 600;
const SECONDS = 5;

export type FewIsolatesFigures = Readonly<Record<"failed_share" | "read_p50_ms" | "read_p99_ms", number>>;

export function measureFewIsolates(isolates: number, seed: number): Promise<FewIsolatesFigures> {
  return deployed(seed, "", async (deployment) => {
    const { time } = deployment;
    limitCapacity(deployment, 1);
    const clients = Array.from({ length: isolates }, (_, isolate) => deployment.client({}, "weur", isolate));
    await pick(clients).set("popular", VALUE);
    for (const halo of clients) await halo.get("first");
    const times: number[] = [];
    const read = async () => {
      const startedMs = time.nowMs;
      if ((await pick(clients).get("popular")) !== VALUE) throw new Error("the key has the wrong value");
      times.push(time.nowMs - startedMs);
    };
    const counts = await runTraffic(time, SECONDS, () => READS_PER_SECOND, read);
    return {
      failed_share: failedShare(counts),
      read_p50_ms: Math.round(median(times)),
      read_p99_ms: Math.round(percentile(times, 0.99)),
    };
  });
}
