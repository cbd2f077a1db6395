// A batch of reads does no work twice, and moves no value that its caller does not need.

import { serialize } from "node:v8";
import { expect, test, vi } from "vitest";
import { KeyvHalo } from "../../../client/adapters/keyv.ts";
import { type Halo, text } from "../../../client/index.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";
import { callsDuring } from "../../support/platform/homes.ts";
import { crowdOf, expectRelayed, ONE_SHARD, untilRelayed, withLowThresholds } from "../relay-crowd.ts";

const keysOf = (count: number) => Array.from({ length: count }, (_, at) => `k${at}`);
const pause = ({ time }: Cluster, ms: number) => time.until(new Promise<void>((resolve) => time.after(ms, resolve)));

function store(halo: Halo, keys: readonly string[], bytes: number): Promise<unknown> {
  return halo.setMany(
    keys.map((key) => [key, "v".repeat(bytes)]),
    text,
  );
}

/** Returns the SQL queries of a strong read of 100 values that are not in memory. */
async function queriesAfter(writes: number, bytes: number): Promise<number> {
  let queries = 0;
  await withCluster(ONE_SHARD, async (cluster) => {
    const { deployment, halo } = cluster;
    await store(halo, keysOf(5_000), bytes);
    // After a checkpoint and a hibernation, the values are only in storage.
    for (let at = 0; at < 5; at++) await store(halo, [`filler ${at}`], 1_000_000);
    await pause(cluster, 60_000);
    // Wakes the replicas, so that the control does not count the queries of their start.
    await halo.get("other");
    for (let left = writes; left > 0; left--) await halo.set("other", left).then(() => pause(cluster, 400));
    for (const { disk } of deployment.objects.values())
      disk.onStatement = (query) => {
        queries += Number(/^\s*SELECT/i.test(query));
      };
    expect(await halo.getMany(keysOf(100), text)).not.toContain(undefined);
  });
  return queries;
}

// A follower answers with the small values, and declines for the large ones.
test.for([100, 1_000])("a write to a quiet shard adds no queries to a cold read of %i bytes a value", async (bytes) => {
  const control = await queriesAfter(0, bytes);
  expect(control).toBeGreaterThan(50);
  expect(await queriesAfter(2, bytes)).toBeLessThan(1.1 * control);
});

/** Returns the edge's calls during `work`, and the bytes of all messages between machines. */
async function trafficOf(cluster: Cluster, work: () => Promise<unknown>) {
  const send = vi.spyOn(cluster.deployment.infrastructure, "send");
  const calls = (await callsDuring(cluster, work)).filter(({ from }) => from === "edge").length;
  const bytes = send.mock.calls.reduce((sum, [, , , message]) => sum + serialize(message).length, 0);
  send.mockRestore();
  return { calls, bytes };
}

const LARGE_BYTES = 200_000;
const NAMES = ["k0", "absent", "k1", "in parts", "empty", "k0"];
const FOUND = [true, false, true, true, true, true];

async function storeLarge(halo: Halo): Promise<void> {
  await store(halo, keysOf(2), LARGE_BYTES);
  await store(halo, ["empty"], 0);
  await halo.set("in parts", "v".repeat(1_100_000), text);
}

test.for(["strong", "bounded=60000"])("hasMany moves no values at %s, and a later getMany finds them", (level) =>
  withCluster({ HALO_SHARDS: "2", HALO_STANDBY: "off", HALO_DEFAULT_CONSISTENCY: level }, async (cluster) => {
    await storeLarge(cluster.halo);
    await pause(cluster, 10_000);
    const keyv = new KeyvHalo(cluster.halo);
    // The second round of a quiet shard has a leader lease, or hits of the near cache.
    for (let round = 0; round < 2; round++) {
      const { bytes } = await trafficOf(cluster, async () => expect(await keyv.hasMany(NAMES)).toEqual(FOUND));
      expect(bytes).toBeLessThan(LARGE_BYTES);
    }
    const [values] = await Promise.all([keyv.getMany<string>(NAMES), keyv.hasMany(NAMES)]);
    const lengths = [LARGE_BYTES, undefined, LARGE_BYTES, 1_100_000, 0, LARGE_BYTES];
    expect(values.map((value) => value?.length)).toEqual(lengths);
  }),
);

test("the near cache answers a repeated hasMany, although it has no values", () =>
  withCluster({ ...ONE_SHARD, HALO_DEFAULT_CONSISTENCY: "bounded=60000" }, async (cluster) => {
    const [keys, keyv] = [keysOf(2), new KeyvHalo(cluster.halo)];
    await store(cluster.halo, keys, 10);
    await pause(cluster, 10_000);
    const hasAll = async () => expect(await keyv.hasMany(keys)).toEqual([true, true]);
    await hasAll();
    expect((await trafficOf(cluster, hasAll)).calls).toBe(0);
  }));

test("hasMany makes the calls of getMany", () =>
  withCluster({ HALO_SHARDS: "2", HALO_STANDBY: "off" }, async (cluster) => {
    const [keys, keyv] = [keysOf(200), new KeyvHalo(cluster.halo)];
    await store(cluster.halo, keys, 10);
    const callsOf = async (read: () => Promise<unknown>) => {
      await pause(cluster, 5_000);
      return (await trafficOf(cluster, read)).calls;
    };
    expect(await callsOf(() => keyv.hasMany(keys))).toBe(await callsOf(() => keyv.getMany(keys)));
  }));

test("reads with and without values get their own results if they share a call of an isolate or a relay", () =>
  withLowThresholds({ HALO_REPLICAS: "1" }, async (cluster) => {
    await storeLarge(cluster.halo);
    const crowd = crowdOf(cluster).map((halo) => new KeyvHalo(halo));
    const readBoth = () =>
      Promise.all(
        crowd.flatMap((keyv) =>
          [0, 1, 2].flatMap(() => [
            keyv.hasMany(keysOf(2)).then((found) => expect(found).toEqual([true, true])),
            keyv.getMany<string>(keysOf(2)).then(([value]) => expect(value).toHaveLength(LARGE_BYTES)),
          ]),
        ),
      );
    await untilRelayed(cluster, readBoth);
    const hasAll = () => Promise.all(crowd.map(async (keyv) => expect(await keyv.hasMany(NAMES)).toEqual(FOUND)));
    const { bytes } = await trafficOf(cluster, () => expectRelayed(cluster, hasAll));
    expect(bytes).toBeLessThan(LARGE_BYTES);
  }));

test("each get of a batch returns or omits its value as it asks, also beside a write", () =>
  withCluster(ONE_SHARD, async ({ operator }) => {
    const resultsOf = async (...operations: readonly object[]) =>
      JSON.parse(await operator.send("POST", "/v1/batch", JSON.stringify({ operations }))).results;
    const set = { op: "set", key: "k", value: { text: "abc" } };
    const [get, omitting] = [
      { op: "get", key: "k", omitValue: false },
      { op: "get", key: "k", omitValue: true },
    ];
    const [, { value, ...rest }, without] = await resultsOf(set, get, omitting);
    expect([value, without]).toEqual([{ text: "abc" }, rest]);
    const [replaced, alone] = await resultsOf({ ...set, returnPrevious: true }, omitting);
    expect([replaced.previous.value, alone.size, alone.value]).toEqual([{ text: "abc" }, 3, undefined]);
  }));
