// One key gets more strong reads than its leader can take calls: 8,000 a second from 200 isolates, scaled down.

import { expect, test } from "vitest";
import type { Halo } from "../../client/index.ts";
import { haloKV } from "../../client/kv/index.ts";
import { limitCapacity } from "../support/platform/capacity.ts";
import { type Cluster, withCluster } from "../support/platform/fixture.ts";
import { failedShare, runTraffic } from "../support/platform/traffic.ts";

const SCALE = 50;
const ISOLATES = 200 / SCALE;
const SECONDS = 5;

async function failedShares({ deployment, halo, time }: Cluster, read: (halo: Halo) => Promise<unknown>) {
  limitCapacity(deployment, SCALE);
  await haloKV(halo).put("popular", "stored");
  let sent = 0;
  const next = () => deployment.client({}, undefined, sent++ % ISOLATES);
  const traffic = (rate: number, send: () => Promise<unknown>) => runTraffic(time, SECONDS, () => rate, send);
  const all = [traffic(8_000 / SCALE, () => read(next())), traffic(2, () => next().set(`other ${sent}`, 1))];
  return (await Promise.all(all)).map(failedShare);
}

test.each<[string, (halo: Halo) => Promise<unknown>]>([
  ["KV", (halo) => haloKV(halo).get("popular")],
  ["bulk reads of KV", (halo) => haloKV(halo).get(["popular", "absent"])],
])("no request fails if the key is read through %s", (_, read) =>
  withCluster({ HALO_SHARDS: "1" }, async (cluster) => expect(await failedShares(cluster, read)).toEqual([0, 0])),
);

test("getOrSet loads the key once each time that it is missing", () =>
  withCluster({ HALO_SHARDS: "1" }, async (cluster) => {
    let loads = 0;
    const load = () => cluster.time.pass(300).then(() => ++loads);
    expect(await failedShares(cluster, (halo) => halo.getOrSet("page", load, { ttlMs: 3_000 }))).toEqual([0, 0]);
    // The value expires once during the traffic.
    expect(loads).toBe(2);
  }));
