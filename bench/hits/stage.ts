// What the simulated parts of `npm run bench -- hits` share: a deployment with data centres, and a value.

import { DataCentres } from "../../test/support/platform/data-centres.ts";
import { Deployment } from "../../test/support/platform/deployment.ts";
import { VirtualTime } from "../../test/support/platform/virtual-time.ts";

export const VALUE = "v".repeat(1_000);

/** Where placement puts the voters of a shard. */
const VOTER_DATA_CENTRES = ["IAD", "EWR", "ATL"];

/** Runs `measure` on a deployment with the Cache API, before its first request. `shards`: as in HALO_SHARDS. */
export async function deployed<T>(seed: number, shards: string, measure: (deployment: Deployment) => Promise<T>) {
  const time = new VirtualTime();
  const uninstall = time.install(seed);
  const deployment = new Deployment(time, { HALO_SHARDS: shards });
  deployment.hasCacheApi = true;
  new PlacedDataCentres(deployment, seed);
  try {
    return await measure(deployment);
  } finally {
    deployment.close();
    uninstall();
  }
}

class PlacedDataCentres extends DataCentres {
  override of(name: string): string {
    return VOTER_DATA_CENTRES[Number(/:s\d+:r(\d+):/.exec(name)?.[1])] ?? super.of(name);
  }
}

export function pick<T>(items: readonly T[]): T {
  return items[Math.floor(Math.random() * items.length)] as T;
}
