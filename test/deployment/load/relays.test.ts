// When the reads of a shard go to relays, and what the other features of Halo make of that.

import { expect, test } from "vitest";
import { bytes, type GetOptions, Halo, op } from "../../../client/index.ts";
import { haloKV } from "../../../client/kv/index.ts";
import { PROXY_NAMESPACE } from "../../../common/keys/keyspace.ts";
import { VALUE_BYTES_MAX } from "../../../common/keys/limits.ts";
import { PROBE_INTERVAL_MS } from "../../../durable/persistence/space-reserve.ts";
import { unpack } from "../../../durable/wire/codec.ts";
import type { StepRequest } from "../../../durable/wire/transaction-step.ts";
import { slotOf } from "../../../routing/slots.ts";
import { PLATFORM_ERRORS } from "../../../tools/platform/profiles.ts";
import type { ClusterView, HotKeysReply } from "../../../worker/admin/admin-schemas.ts";
import { CROWDED_MS } from "../../../worker/shards/crowded-shards.ts";
import { TURN_MS_MIN } from "../../../worker/shards/relay/width.ts";
import { RELAYS } from "../../../worker/shards/relay-protocol.ts";
import { isRelay, ORIGIN, TOKEN } from "../../support/platform/deployment.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";
import { callsDuring, clientOf } from "../../support/platform/homes.ts";
import { releaseWith } from "../../support/platform/isolate.ts";
import { HIBERNATE_AFTER_MS } from "../../support/platform/object-host.ts";
import {
  crowdOf,
  EAGER_RELEASE,
  edgeCallsDuring,
  expectRelayed,
  LOW_THRESHOLDS,
  ONE_SHARD,
  readAll,
  relayedReadsMetric,
  relaysOf,
  untilRelayed,
  withLowThresholds,
} from "../relay-crowd.ts";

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

/** Expects that each reader gets this value of the key from a relay. */
function expectAllRead(cluster: Cluster, crowd: readonly Halo[], value: unknown, options?: GetOptions): Promise<void> {
  return expectRelayed(cluster, async () => expect(await readAll(crowd, "k", options)).toEqual(crowd.map(() => value)));
}

test("a shard is relayed for 32 busy isolates, and not for 32 quiet ones or 20 busy ones, and its relays leave nothing behind", () =>
  withCluster(ONE_SHARD, async (cluster) => {
    const { halo, time } = cluster;
    const crowd = crowdOf(cluster, undefined, 32);
    await halo.set("k", 1);
    for (const one of crowd) {
      await Promise.all([one.get("k"), one.getMany(["k", "missing"]), one.getOrSet("k", () => 2)]);
      await time.pass(20);
    }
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
      expect(atShard.length).toBeLessThanOrEqual(RELAYS * (400 / TURN_MS_MIN + 2));
    }

    await time.pass(Math.max(CROWDED_MS, HIBERNATE_AFTER_MS + TURN_MS_MIN));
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

test("relayed bounded reads pass over a follower that waits for its snapshot, and use it afterwards", () =>
  withCluster({ ...ONE_SHARD, HALO_BALANCE: "round-robin" }, async (cluster) => {
    const { deployment, operator, time } = cluster;
    const shortLog = releaseWith(
      ...LOW_THRESHOLDS,
      ["entriesKept: 512", "entriesKept: 0"],
      ["dirtyKeys: 8192", "dirtyKeys: 4"],
    );
    deployment.releaseOf = (name) => (name === "edge" ? EAGER_RELEASE : shortLog);
    // The writer's isolate would demand its own writes.
    const [reader, halo] = [deployment.replicaReader(), deployment.client({}, undefined, 1)];
    const bounded = { consistency: { boundedMs: 30_000 } };
    await halo.set("k", "old");
    await untilRelayed(cluster, () => readAll([cluster.halo, halo]));
    const [shard] = await operator.shards();
    const follower = operator.object(shard?.replicas.find(({ name }) => name !== shard.leader)?.name);
    const snapshot = { hasBegun: false, ...Promise.withResolvers<void>() };
    follower.stop();
    await halo.set("k", "new");
    // The leader keeps its log for a follower that has answered lately.
    await time.pass(60_000);
    await halo.setMany([..."abcdefgh"].map((key) => [key, 1]));
    await time.pass(1_000);
    deployment.onCall = ({ method }) => {
      if (method !== "receiveSnapshotPart") return undefined;
      snapshot.hasBegun = true;
      return snapshot.promise;
    };
    follower.isDown = false;
    await operator.until("the snapshot begins", () => halo.set("awake", 1).then(() => snapshot.hasBegun));
    const askedReplicas = async () => {
      const calls = await callsDuring(cluster, () => expectAllRead(cluster, [reader], "new", bounded));
      return calls.flatMap(({ from, to, args }) => (isRelay(from) && args[0] === "batch" ? to : []));
    };
    const installed = async () => (await operator.status(follower.name)).counters.snapshots_installed ?? 0;
    await operator.until("a relay asks the follower", async () => (await askedReplicas()).includes(follower.name));
    expect(await installed()).toBe(0);
    snapshot.resolve();
    // The relay remembers the bound that the follower has refused.
    bounded.consistency.boundedMs++;
    await operator.until("the follower alone answers", async () => {
      await halo.set("awake", 1);
      return (await askedReplicas()).join() === follower.name;
    });
    expect(await installed()).toBe(1);
  }));

test("relayed reads and fills see a transaction over two shards, although their shard has not heard of its commit", () =>
  withLowThresholds({ HALO_SHARDS: "2", HALO_REPLICAS: "1" }, async (cluster) => {
    const { deployment, halo, operator } = cluster;
    const crowd = crowdOf(cluster).slice(1);
    const owners = await operator.slots();
    const coordinating = [..."abcdefgh"].find((key) => owners[slotOf(key)] !== owners[slotOf("k")]) ?? "";
    const participant = (await operator.shards())[owners[slotOf("k")] ?? 0]?.leader ?? "";
    await halo.set("k", 0);
    await untilRelayed(cluster, () => readAll(crowd));
    deployment.onCall = ({ to, method, args: [request] }) => {
      if (to === participant && method === "transact" && unpack<StepRequest>(request as never).step.kind !== "prepare")
        throw new Error("Network connection lost.");
    };
    const commit = async (value: number) => {
      await halo.transaction({ onSuccess: [coordinating, "k"].map((key) => op.set(key, value)) });
      expect((await operator.status(participant)).transactions?.intents).toBe(1);
    };
    await commit(1);
    // An eventual read may pass the intent. The strong ones must not share its call.
    await Promise.all([readAll(crowd, "k", { consistency: "eventual" }), expectAllRead(cluster, crowd, 1)]);
    await commit(2);
    await expectRelayed(cluster, async () => {
      const fills = crowd.map((one) => one.getOrSet("k", () => -1, { consistency: "strong" }));
      expect(await Promise.all(fills)).toEqual([2, 2]);
    });
  }));

test("relayed reads and fills go on while the database is full, and never show the refused write", () =>
  withLowThresholds({ HALO_REPLICAS: "1", HALO_NAMESPACES: '{"kept": {"evict": false}}' }, async (cluster) => {
    const { operator } = cluster;
    const halo = cluster.halo.namespace("kept");
    const crowd = crowdOf(cluster, undefined, 2).map((one) => one.namespace("kept"));
    await halo.set("k", "old", { ttlMs: 5_000 });
    await untilRelayed(cluster, () => readAll(crowd));
    const { disk } = operator.object((await operator.shards())[0]?.leader);
    disk.onStatement = (query) => {
      if (query.startsWith("INSERT")) throw new Error(PLATFORM_ERRORS.databaseFull);
    };
    await expect(halo.set("k", "refused")).rejects.toMatchObject({ slug: "storage-full" });
    await expectAllRead(cluster, crowd, "old");
    await expectRelayed(cluster, async () =>
      expect(await halo.getOrSet("k", () => "loaded", { consistency: "strong" })).toBe("old"),
    );
    await expectAllRead(cluster, crowd, "old", { consistency: "eventual" });
    await cluster.time.pass(5_000);
    await expectAllRead(cluster, crowd, undefined);
    const { relayed } = await edgeCallsDuring(cluster, async () => {
      const fills = crowd.map((one) => one.getOrSet("k", () => "unstored", { onError: () => {} }));
      expect(await Promise.all(fills)).toEqual(["unstored", "unstored"]);
    });
    expect(relayed.length).toBeGreaterThanOrEqual(crowd.length);
    // The last loader releases its lease in the background.
    await cluster.time.pass(1_000);
    await expectAllRead(cluster, crowd, undefined);
    disk.onStatement = () => {};
    await cluster.time.pass(PROBE_INTERVAL_MS);
    await halo.set("k", "new");
    await expectAllRead(cluster, crowd, "new");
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

test("KV reads a crowded shard through relays, and sees each write at once", () =>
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
