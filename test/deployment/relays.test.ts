// When the reads of a key go to relays, and what the other features of Halo make of that.

import { expect, test } from "vitest";
import { bytes, Halo } from "../../client/index.ts";
import { haloKV } from "../../client/kv/index.ts";
import { PROXY_NAMESPACE } from "../../common/keys/keyspace.ts";
import { VALUE_BYTES_MAX } from "../../common/keys/limits.ts";
import type { ClusterView, HotKeysReply } from "../../worker/admin/admin-schemas.ts";
import { CROWDED_MS } from "../../worker/shards/crowded-keys.ts";
import { CALL_INTERVAL_MS } from "../../worker/shards/relay/lanes.ts";
import { RELAYS } from "../../worker/shards/relay-protocol.ts";
import { isRelay, ORIGIN, TOKEN } from "../support/platform/deployment.ts";
import { type Cluster, withCluster } from "../support/platform/fixture.ts";
import { callsDuring, clientOf } from "../support/platform/homes.ts";
import { HIBERNATE_AFTER_MS } from "../support/platform/object-host.ts";
import {
  crowdOf,
  edgeCallsDuring,
  expectRelayed,
  ONE_SHARD,
  readAll,
  relayedReadsMetric,
  relaysOf,
  untilRelayed,
  withLowThresholds,
} from "./relay-crowd.ts";

/** Each reader reads the key again as soon as it has its answer. Returns the number of reads. */
async function keepReading({ time }: Cluster, readers: readonly Halo[], ms: number): Promise<number> {
  const endMs = time.nowMs + ms;
  let reads = 0;
  const loop = async (halo: Halo) => {
    for (; time.nowMs < endMs; reads++) expect(await halo.get("k")).toBe(1);
  };
  await Promise.all(readers.map(loop));
  return reads;
}

test("a key is relayed for 32 isolates and not for 1 or 20, and its relays leave nothing behind", () =>
  withCluster(ONE_SHARD, async (cluster) => {
    const { halo, time } = cluster;
    const crowd = crowdOf(cluster, undefined, 32);
    await halo.set("k", 1);
    for (const [readers, ms] of [
      [Array<Halo>(4).fill(halo), 2_500],
      [crowd.slice(0, 20), 500],
    ] as const) {
      const { direct } = await edgeCallsDuring(cluster, () => keepReading(cluster, readers, ms));
      expect(direct.length, "the key is hot").toBeGreaterThan(200);
      expect(relaysOf(cluster)).toEqual([]);
    }
    await untilRelayed(cluster, () => readAll(crowd));
    for (const readers of [crowd.slice(0, 16), [...crowd, ...crowd]]) {
      const calls = await callsDuring(cluster, () => keepReading(cluster, readers, 400));
      expect(calls.filter(({ from, to }) => from === "edge" && !isRelay(to))).toEqual([]);
      const atShard = calls.filter(({ from }) => isRelay(from));
      expect(atShard.length).toBeLessThanOrEqual(RELAYS * (400 / CALL_INTERVAL_MS + 2));
    }

    await time.pass(Math.max(CROWDED_MS, HIBERNATE_AFTER_MS + CALL_INTERVAL_MS));
    expect((await edgeCallsDuring(cluster, () => readAll(crowd))).relayed).toEqual([]);
    for (const relay of relaysOf(cluster)) {
      expect([relay.isInMemory, relay.hibernations, relay.stored.tables]).toEqual([false, 1, []]);
      expect(relay.rowsWritten).toBe(0);
    }
  }));

test("each home has its own relays, in the region of their edges", () =>
  withLowThresholds({ HALO_HOME: "weur,enam" }, async (cluster) => {
    const homes = ["weur", "enam"];
    const crowdIn = (home: string) =>
      [0, 1].map((isolate) => {
        const fetch = (url: string, init: RequestInit) => {
          const headers = new Headers(init.headers);
          headers.set("Halo-Home", home);
          return cluster.deployment.fetch(url, { ...init, headers }, "weur", isolate);
        };
        return new Halo({ url: ORIGIN, token: TOKEN, fetch });
      });
    const names: string[] = [];
    for (const home of homes) {
      await clientOf(cluster, home).set("k", home);
      const [call] = await untilRelayed(cluster, () => readAll(crowdIn(home)));
      names.push(call?.to.split(":relay:")[0] ?? "");
    }
    const expected = homes.map((home) => [home, home]);
    await expectRelayed(cluster, async () =>
      expect(await Promise.all(homes.map((home) => readAll(crowdIn(home))))).toEqual(expected),
    );
    expect(new Set(names).size).toBe(2);
    expect(new Set(relaysOf(cluster).map(({ region }) => region))).toEqual(new Set(["weur"]));
  }));

test("the relays of edges far outside a jurisdiction are inside it", () =>
  withLowThresholds({ HALO_JURISDICTION: "us", HALO_HOME: "enam" }, async (cluster) => {
    const crowd = crowdOf(cluster, "oc", 2);
    await crowd[0]?.set("k", 1);
    await untilRelayed(cluster, async () => expect(await readAll(crowd)).toEqual([1, 1]));
    const objects = [...cluster.deployment.objects].map(([key, { region }]) => `${key} ${region}`);
    expect(objects.filter((object) => !/^us\/.* (enam|wnam)$/.test(object))).toEqual([]);
  }));

test("a relay reads from the read replica of its region, whose relayed reads reach the metric", () =>
  withLowThresholds({ HALO_READ_REPLICAS: "apac" }, async (cluster) => {
    const { deployment, halo, operator, time } = cluster;
    const crowd = crowdOf(cluster, "apac", 2);
    await halo.set("k", 1);
    await untilRelayed(cluster, () => readAll(crowd));
    // This client bypasses the near cache.
    const reader = deployment.replicaReader("apac");
    const regionsOfRead = async () => {
      const calls = await callsDuring(cluster, async () => expect(await reader.get("k")).toBe(1));
      return calls.flatMap(({ from, to }) => (isRelay(from) ? operator.object(to).region : [])).join();
    };
    // The read replica's count travels with its next message to a voter.
    const metric = async () => {
      await halo.set("awake", 1);
      await time.pass(1_000);
      return relayedReadsMetric(cluster);
    };
    await operator.until("a relay calls only the read replica", async () => (await regionsOfRead()) === "apac");
    const before = await metric();
    for (let read = 0; read < 5; read++) expect(await regionsOfRead()).toBe("apac");
    expect((await metric()) - before).toBe(5);
  }));

test("an isolate reads its own writes below strong, while others share its relay with larger bounds", () =>
  withLowThresholds({}, async (cluster) => {
    const { deployment, halo, time } = cluster;
    const crowd = crowdOf(cluster);
    await halo.set("k", 0);
    await untilRelayed(cluster, () => readAll(crowd));
    // One follower lags, and only that one answers promptly.
    const lagging = (await cluster.operator.shards())[0]?.leader?.includes(":r2:") ? ":r1:" : ":r2:";
    deployment.onCall = ({ from, to }) => {
      if (isRelay(from)) return to.includes(lagging) || time.pass(100);
      return from !== "edge" && to.includes(lagging) && time.pass(400);
    };
    const reader = deployment.replicaReader();
    const eventual = { consistency: "eventual" } as const;
    for (let value = 1; value <= 6; value++) {
      await halo.increment("k");
      await expectRelayed(cluster, async () => {
        const [, ...own] = await Promise.all([
          readAll(crowd.slice(1), "k", { consistency: { boundedMs: 1_000 } }),
          reader.get("k"),
          halo.get("k", eventual),
        ]);
        expect(own).toEqual([value, value]);
      });
    }
  }));

test("a value of 1 MiB passes through relays, and so does the head of a value in parts", () =>
  withLowThresholds({}, async (cluster) => {
    const crowd = crowdOf(cluster, undefined, 2);
    await untilRelayed(cluster, () => readAll(crowd));
    for (const size of [VALUE_BYTES_MAX, VALUE_BYTES_MAX + 1_000]) {
      const value = Buffer.alloc(size, `${size}`);
      await cluster.halo.set("k", value, bytes);
      const { relayed, direct } = await edgeCallsDuring(cluster, async () => {
        const values = await Promise.all(crowd.map((halo) => halo.get("k", bytes)));
        expect(values.map((one) => one !== undefined && value.equals(one))).toEqual([true, true]);
      });
      expect([relayed.length, direct.length > 0]).toEqual([2, size > VALUE_BYTES_MAX]);
    }
  }));

test("KV reads a crowded key through relays, and sees each write at once", () =>
  withLowThresholds({}, async (cluster) => {
    const stores = crowdOf(cluster, undefined, 2).map((halo) => haloKV(halo));
    const read = () => Promise.all(stores.map((kv) => kv.getWithMetadata("k")));
    await untilRelayed(cluster, read);
    for (const value of ["old", "new"]) {
      await stores[0]?.put("k", value, { metadata: { value } });
      const expected = { value, metadata: { value } };
      await expectRelayed(cluster, async () => expect(await read()).toMatchObject([expected, expected]));
    }
  }));

test("the proxy asks its origin once for a crowded page that was purged", () =>
  withLowThresholds({ HALO_ORIGIN: "https://origin.test" }, async (cluster) => {
    const { deployment, halo, time } = cluster;
    let loads = 0;
    deployment.servers.set("origin.test", async () => {
      const body = `${++loads}`;
      await time.pass(300);
      return new Response(body, { headers: { "Cache-Control": "max-age=600", "Cache-Tag": "page" } });
    });
    const visit = async (isolate: number) => (await deployment.fetch(`${ORIGIN}/page`, {}, "weur", isolate)).text();
    const visitAll = () => Promise.all([0, 1, 2].map(visit));
    await halo.count();
    await visitAll();
    await untilRelayed(cluster, async () => {
      await time.pass(100);
      await visitAll();
    });
    await halo.namespace(PROXY_NAMESPACE).purge({ tags: ["page"] });
    const expected = `${loads + 1}`;
    const { relayed } = await edgeCallsDuring(cluster, async () =>
      expect(await visitAll()).toEqual([expected, expected, expected]),
    );
    expect([`${loads}`, relayed.length >= 3]).toEqual([expected, true]);
  }));

test("the hit ratio and the metric count each relayed read and fill once", () =>
  withLowThresholds({}, async (cluster) => {
    const { halo, operator, time } = cluster;
    const crowd = crowdOf(cluster);
    const shoppers = crowd.map((one) => one.namespace("shop"));
    const expected = { reads: 0, hits: 0 };
    const count = async (hits: number, work: Promise<unknown>) => {
      expected.reads += crowd.length;
      expected.hits += hits;
      await work;
    };
    const { relayed } = await edgeCallsDuring(cluster, async () => {
      await halo.set("carrier", 1);
      await untilRelayed(cluster, () => readAll(crowd, "carrier"));
      await untilRelayed(cluster, () => count(0, readAll(shoppers)));
      await count(2, Promise.all(shoppers.map((one) => one.getOrSet("k", () => time.pass(300).then(() => 1)))));
      for (const consistency of ["strong", "eventual", "eventual"] as const)
        await count(3, readAll(shoppers, "k", { consistency }));
      // The counts of edges and relays travel with their next calls.
      await readAll(crowd, "carrier");
    });
    const { hits }: ClusterView = JSON.parse(await operator.send("GET", "/admin/v1/cluster"));
    expect(hits.find(({ namespace }) => namespace === "shop")).toMatchObject(expected);
    expect(await relayedReadsMetric(cluster)).toBe(relayed.filter(({ method }) => method === "relay").length);
  }));

test("the list of hot keys has the rate of the relayed reads, and not that of the relays' calls", () =>
  withLowThresholds({}, async (cluster) => {
    const crowd = crowdOf(cluster, undefined, 8);
    await cluster.halo.set("k", 1);
    await untilRelayed(cluster, () => readAll(crowd));
    const perSecond = (await keepReading(cluster, crowd, 2_000)) / 2;
    const { keys }: HotKeysReply = JSON.parse(await cluster.operator.send("GET", "/admin/v1/hot-keys"));
    expect(keys).toMatchObject([{ key: "k" }]);
    // The rate is estimated from a sample, and two relays make only 40 calls a second.
    expect((keys[0]?.readsPerSecond ?? 0) / perSecond).toBeCloseTo(1, 0);
  }));
