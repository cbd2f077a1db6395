// How long a `getOrSet` miss with `waitUntil` takes far from the only home, without its loader. The client and the whole
// Worker run on the simulated platform of the deployment tests.

import { regionRoundTripMs } from "../../routing/regions/region-distance.ts";
import { Deployment } from "../../test/support/platform/deployment.ts";
import { VirtualTime } from "../../test/support/platform/virtual-time.ts";
import { round, spread } from "../harness/statistics.ts";
import { found, judge, target, type Verdict } from "../harness/targets.ts";

const [HOME, FAR] = ["weur", "oc"] as const;
const SEED = 1;
const MISSES = 21;
/** The pause between two misses. At this rate, the shard is quiescent, but does not hibernate. */
const PAUSE_MS = 2_000;

const TARGETS = [target("far_miss_round_trips", "remote: getOrSet miss ÷ round trip", { most: 1.25 })];

interface FarMiss {
  readonly homes: { readonly far_miss_p50_ms: number; readonly far_miss_round_trips: number };
}

export async function measureFarMiss(): Promise<FarMiss> {
  const time = new VirtualTime();
  const uninstall = time.install(SEED);
  const deployment = new Deployment(time, { HALO_HOME: HOME, HALO_SHARDS: "1" });
  try {
    const stores: Promise<void>[] = [];
    const halo = deployment.client({ waitUntil: (store) => void stores.push(store) }, FAR);
    await halo.set("warm-up", 0);
    const takenMs: number[] = [];
    for (let at = 0; at < MISSES; at++) {
      await time.pass(PAUSE_MS);
      const startedMs = Date.now();
      await halo.getOrSet(`key-${at}`, () => at);
      takenMs.push(Date.now() - startedMs);
      await Promise.all(stores.splice(0));
      if ((await halo.get(`key-${at}`)) !== at) throw new Error(`key-${at} was not stored`);
    }
    const { median } = spread(takenMs);
    return {
      homes: { far_miss_p50_ms: round(median), far_miss_round_trips: round(median / regionRoundTripMs(FAR, HOME)) },
    };
  } finally {
    deployment.close();
    uninstall();
  }
}

export function farMissText({ homes }: FarMiss): string {
  return `From ${FAR}, with the home in ${HOME}, a getOrSet miss with waitUntil takes ${homes.far_miss_p50_ms} ms (simulated median).`;
}

export function judgeFarMiss({ homes }: FarMiss): readonly Verdict[] {
  return judge(TARGETS, { far_miss_round_trips: found(homes.far_miss_round_trips, `from ${FAR}`) });
}
