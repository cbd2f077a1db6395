// More shards divide keys and writes, but multiply the calls of relays. So only the former two make a crowded cluster grow.

import { expect, test } from "vitest";
import type { Halo } from "../../../client/index.ts";
import { MERGED_KEY_CALLS, THRESHOLDS } from "../../../routing/autopilot/thresholds.ts";
import { OBJECT_CALLS_PER_SECOND } from "../../support/platform/capacity.ts";
import { withCluster } from "../../support/platform/fixture.ts";
import { releaseWith } from "../../support/platform/isolate.ts";
import {
  crowdOf,
  edgeCallsDuring,
  LOW_THRESHOLDS,
  mentions,
  ONE_SHARD,
  readAll,
  untilRelayed,
} from "../relay-crowd.ts";

const SCALE = 50;
const SCALED = releaseWith(...LOW_THRESHOLDS, [
  "OBJECT_CALLS_PER_SECOND = 1e3",
  `OBJECT_CALLS_PER_SECOND = ${OBJECT_CALLS_PER_SECOND / SCALE}`,
]);
/** As direct calls, so many requests would make the cluster grow. */
const PER_SECOND = (1.5 * THRESHOLDS.growCallsPerSecond) / SCALE;

const newKey = () => `read:${Math.random()}`;
const readMany = (halo: Halo, length: number) => halo.getMany(Array.from({ length }, newKey));

test.for([
  ["grows for single reads of different keys", (halo: Halo) => halo.get(newKey()), true],
  ["grows for the keys of long batches", (halo: Halo) => readMany(halo, 1 / MERGED_KEY_CALLS), true],
  ["grows for writes", (halo: Halo) => Promise.all([readMany(halo, 2), halo.increment(`${Math.random()}`)]), true],
  ["does not grow for the calls of short batches", (halo: Halo) => readMany(halo, 2), false],
] as const)("behind relays, the cluster %s", ([, send, grows]) =>
  withCluster({ ...ONE_SHARD, HALO_SHARDS: "1-4", HALO_REPLICAS: "1" }, async (cluster) => {
    const { deployment, operator, time } = cluster;
    deployment.releaseOf = () => SCALED;
    const crowd = crowdOf(cluster, undefined, 2);
    await untilRelayed(cluster, () => readAll(crowd));
    const { direct } = await edgeCallsDuring(cluster, async () => {
      const sent: Promise<unknown>[] = [];
      for (let at = 0; at < (4 * THRESHOLDS.windowMs * PER_SECOND) / 1_000; at++, await time.pass(1_000 / PER_SECOND))
        sent.push(send(crowd[at % 2] as Halo));
      await Promise.all(sent);
    });
    expect(direct.filter((call) => call.to.includes(":s0:") && mentions(call, "read:"))).toEqual([]);
    await operator.untilSettled();
    expect((await operator.published()).shards.length > 1).toBe(grows);
  }),
);

test("the cluster grows for weaker single reads that a replica's limit refuses behind relays too", () => {
  const limited = { HALO_SHARDS: "1-4", HALO_REPLICAS: "1", HALO_REPLICA_REQUESTS_PER_SECOND: "100" };
  return withCluster({ ...ONE_SHARD, ...limited }, async (cluster) => {
    const { halo, operator, time } = cluster;
    await halo.set("k", 1);
    const crowd = crowdOf(cluster, undefined, 24);
    const sent: Promise<unknown>[] = [];
    // The rate is below the one that causes growth without refusals.
    for (let at = 0; at < 3_000; at++, await time.pass(3))
      sent.push((crowd[at % crowd.length] as Halo).get(`read:${at}`, { consistency: "eventual" }).catch(() => {}));
    await Promise.all(sent);
    await operator.untilSettled();
    expect((await operator.published()).shards.length).toBeGreaterThan(1);
  });
}, 60_000);
