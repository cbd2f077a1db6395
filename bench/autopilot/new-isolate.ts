// The first GET of a new isolate, after a resize and after every original replica was replaced. Other traffic keeps the
// current replicas in memory, while the original objects and the Directory hibernate.

import type { Halo } from "../../client/index.ts";
import type { Region } from "../../routing/regions/region.ts";
import { spread } from "../harness/statistics.ts";
import { target } from "../harness/targets.ts";
import { onPlatform, type Scenario, type Stage } from "./scenario.ts";

const SHARDS = 4;
const KEYS = 100;
const ISOLATES = 7;
/** Time between two new isolates. It is longer than an idle object stays in memory. */
const APART_MS = 20_000;
const TRAFFIC_EVERY_MS = 4_000;
/** The region of the other traffic. Its edges do not share a cache with those that are measured. */
const OTHER_REGION = "eeur";

export const newIsolate: Scenario = {
  targets: [target("new_isolate.ratio", "first GET of a new isolate ÷ a later GET, with the Cache API", { most: 1.5 })],
  run: ({ seed }) =>
    onPlatform(seed, { HALO_READ_REPLICAS: "none" }, async (stage) => {
      await changeEverything(stage);
      const figures: Record<string, number> = {};
      for (const [prefix, hasCacheApi, region] of [
        ["", true, "weur"],
        ["far_", true, "oc"],
        ["uncached_", false, "weur"],
        ["uncached_far_", false, "oc"],
      ] as const) {
        stage.deployment.endEdges();
        stage.deployment.hasCacheApi = hasCacheApi;
        const { firstMs, laterMs } = await measure(stage, region);
        figures[`${prefix}first_ms`] = firstMs;
        figures[`${prefix}later_ms`] = laterMs;
        figures[`${prefix}ratio`] = Math.round((100 * firstMs) / laterMs) / 100;
      }
      return figures;
    }),
};

async function changeEverything({ deployment, ledger, operator }: Stage): Promise<void> {
  for (let key = 0; key < KEYS; key++) await ledger.write();
  await operator.change({ kind: "resize", shards: SHARDS });
  for (const replica of [2, 1, 0])
    await operator.change({ kind: "replace_replica", shard: 0, replica, region: "weur" });
  await deployment.cron();
}

/**
 * Times the first and the second GET of new isolates. Returns medians, which leave out the one isolate that fills its
 * data centre's cache.
 */
async function measure({ deployment, time }: Stage, region: Region) {
  const timed = async (halo: Halo, key: string): Promise<number> => {
    const startedAt = time.nowMs;
    await halo.get(key);
    return time.nowMs - startedAt;
  };
  const everyShard = Array.from({ length: KEYS }, (_, key) => `entry:${key}`);
  const others = deployment.client({ namespace: "ledger" }, OTHER_REGION);
  const [first, later]: [number[], number[]] = [[], []];
  for (let isolate = 0; isolate < ISOLATES; isolate++) {
    for (let passedMs = 0; passedMs < APART_MS; passedMs += TRAFFIC_EVERY_MS) {
      await others.getMany(everyShard);
      await time.pass(TRAFFIC_EVERY_MS);
    }
    const halo = deployment.client({ namespace: "ledger" }, region, 1 + isolate);
    first.push(await timed(halo, `entry:${isolate}`));
    later.push(await timed(halo, `entry:${isolate}`));
  }
  return { firstMs: spread(first).median, laterMs: spread(later).median };
}
