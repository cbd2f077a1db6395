// What a busy site needs of relays: batches, new isolates, many shards, and an overload in which no reply comes in time.

import { expect, test } from "vitest";
import type { Halo } from "../../../client/index.ts";
import { CROWDED_MS, SHARE_INTERVAL_MS } from "../../../worker/shards/crowded-shards.ts";
import { overloaded } from "../../simulation/call-errors.ts";
import { isRelay, type ObjectCall, ORIGIN, TOKEN } from "../../support/platform/deployment.ts";
import { withCluster } from "../../support/platform/fixture.ts";
import { callsDuring } from "../../support/platform/homes.ts";
import { releaseWith } from "../../support/platform/isolate.ts";
import {
  crowdOf,
  edgeCallsDuring,
  expectRelayed,
  keyOfEachShard,
  LOW_THRESHOLDS,
  mentions,
  ONE_SHARD,
  readAll,
  relaysOf,
  untilRelayed,
  withLowThresholds,
} from "../relay-crowd.ts";

/** A mark keeps its true duration. */
const SHORT_MARKS = releaseWith(...LOW_THRESHOLDS.filter(([text]) => !text.startsWith("CROWDED_MS")));

const isProbe = ({ from, args }: ObjectCall) => from === "edge" && /probe \d/.test(JSON.stringify(args));

test("the keys of a crowded getMany go to relays, and see each write", () =>
  withLowThresholds({}, async (cluster) => {
    const crowd = crowdOf(cluster, undefined, 2);
    const read = () => Promise.all(crowd.map((halo) => halo.getMany(["a", "b", "missing"])));
    await untilRelayed(cluster, read);
    for (const value of [1, 2]) {
      await cluster.halo.setMany(["a", "b"].map((key) => [key, value]));
      await expectRelayed(cluster, async () => expect(await read()).toEqual(Array(2).fill([value, value, undefined])));
    }
  }));

test("a shard is found crowded by batches that have no key in common", () =>
  withLowThresholds({}, async (cluster) => {
    const crowd = crowdOf(cluster, undefined, 2);
    let users = 0;
    const read = async (halo: Halo) =>
      expect(await halo.getMany([`user:${users}`, `cart:${users++}`])).toEqual([undefined, undefined]);
    expect(await untilRelayed(cluster, () => Promise.all(crowd.map(read)))).toHaveLength(2);
  }));

test("after a moment of overload, a bounded getMany on four shards makes one call to a relay, until the marks end", () =>
  withCluster({ HALO_SHARDS: "4" }, async (cluster) => {
    const { deployment, halo, time } = cluster;
    const keys = Array.from({ length: 40 }, (_, at) => `product:${at}`);
    const read = async () =>
      expect(await halo.getMany(keys, { consistency: { boundedMs: 1_000 } })).toEqual(keys.map(() => 1));
    await halo.setMany(keys.map((key) => [key, 1] as const));
    await time.pass(2_000);
    const endMs = time.nowMs + 300;
    deployment.onCall = ({ from }) => from === "edge" && time.nowMs < endMs && Promise.reject(overloaded());
    await read().catch(() => undefined);
    await time.pass(6_000);
    const { relayed, direct } = await edgeCallsDuring(cluster, read);
    expect([relayed.length, direct]).toEqual([1, []]);
    await time.pass(CROWDED_MS);
    expect((await edgeCallsDuring(cluster, read)).relayed).toEqual([]);
  }));

test("crowded shards share the relays of the region, and the part of a batch for any other shard stays direct", () =>
  withLowThresholds({ HALO_SHARDS: "3", HALO_REPLICAS: "1" }, async (cluster) => {
    const { halo } = cluster;
    const crowd = crowdOf(cluster, undefined, 2);
    const keys = await keyOfEachShard(cluster);
    await halo.setMany(keys.map((key) => [key, key]));
    for (const shard of [0, 2]) await untilRelayed(cluster, () => readAll(crowd, keys[shard]));
    const calls = await callsDuring(cluster, async () => expect(await halo.getMany(keys)).toEqual(keys));
    const nameOf = (name: string) => (isRelay(name) ? "relay" : (/:(s\d):/.exec(name)?.[1] ?? name));
    const routes = calls.map(({ from, to }) => `${nameOf(from)} to ${nameOf(to)}`);
    expect(routes.sort()).toEqual(["edge to relay", "edge to s1", "relay to s0", "relay to s2"]);
  }));

test.for([
  ["read", async (halo: Halo) => [await halo.get("late:1")], [1]],
  ["batch", (halo: Halo) => halo.getMany(["late:1", "late:2"]), [1, 2]],
] as const)("a direct %s that is late hands over to a relay once its shard is marked", ([, read, values]) =>
  withLowThresholds({}, async (cluster) => {
    const { deployment, halo, time } = cluster;
    const crowd = crowdOf(cluster, undefined, 2);
    await halo.setMany([1, 2].map((value) => [`late:${value}`, value]));
    deployment.onCall = (call) =>
      call.from === "edge" && !isRelay(call.to) && mentions(call, "late:") && new Promise(() => {});
    const late = read(crowd[0] as Halo);
    await untilRelayed(cluster, () => readAll(crowd));
    const { direct } = await edgeCallsDuring(cluster, async () => {
      expect(await late).toEqual(values);
      await time.pass(5_000);
    });
    expect(direct.filter((call) => mentions(call, "late:"))).toEqual([]);
  }),
);

test.for(["guessed", "published"])("a new isolate takes the marks of its data centre, whose topology is %s", (kind) =>
  withCluster({ ...ONE_SHARD, HALO_SHARDS: "2", HALO_REPLICAS: "1" }, async (cluster) => {
    const { deployment, halo, operator, time } = cluster;
    deployment.releaseOf = () => SHORT_MARKS;
    deployment.hasCacheApi = true;
    await halo.set("k", 1);
    if (kind === "published") await operator.change({ kind: "move_slots", key: "k", to: (from) => 1 - from });
    const crowd = crowdOf(cluster, undefined, 2);
    await untilRelayed(cluster, () => readAll(crowd));
    const relayedOfNewIsolate = async (isolate: number) => {
      const read = async () => expect(await deployment.client({}, undefined, isolate).get("k")).toBe(1);
      return (await edgeCallsDuring(cluster, read)).relayed.length;
    };
    // The relays forget the crowd meanwhile, so that their replies renew no mark.
    await time.pass(SHARE_INTERVAL_MS);
    expect(await relayedOfNewIsolate(2)).toBe(1);
    await time.pass(CROWDED_MS - SHARE_INTERVAL_MS);
    expect(await relayedOfNewIsolate(3)).toBe(0);
  }),
);

test.for(["weur", "oc"] as const)(
  "after a stall that leaves the leader hung, a quiet site in %s needs no relay",
  (region) =>
    withCluster(ONE_SHARD, async (cluster) => {
      const { deployment, operator, time } = cluster;
      const halo = deployment.client({}, region);
      await halo.set("k", 1);
      const leader = operator.object((await operator.shards())[0]?.leader);
      await time.pass(60_000);
      for (const object of deployment.objects.values()) object.frozenUntilMs = time.nowMs + 1_200;
      leader.frozenUntilMs = time.nowMs + 60_000;
      expect(await halo.get("k")).toBe(1);
      expect([await halo.getOrSet("k", () => 2), relaysOf(cluster)]).toEqual([1, []]);
    }),
);

test("after an outage, a quiet site uses a relay until its mark ends, and neither fails nor loads", () =>
  withCluster(ONE_SHARD, async (cluster) => {
    const { deployment, halo, time } = cluster;
    const read = async () => expect(await halo.getOrSet("k", () => 2)).toBe(1);
    await halo.set("k", 1);
    for (const object of deployment.objects.values()) object.frozenUntilMs = time.nowMs + 6_000;
    await expect(crowdOf(cluster)[0]?.get("k")).rejects.toMatchObject({ status: 503 });
    await time.pass(3_000);
    await expectRelayed(cluster, read);
    await time.pass(CROWDED_MS);
    expect((await edgeCallsDuring(cluster, read)).relayed).toEqual([]);
  }));

test("a quiet site needs no relay for reads that arrive during a slow cold start", () =>
  withCluster(ONE_SHARD, async (cluster) => {
    const { deployment, halo, time } = cluster;
    await halo.set("k", 1);
    await time.pass(60_000);
    for (const object of deployment.objects.values()) object.frozenUntilMs = time.nowMs + 1_200;
    const reads = [];
    for (let at = 0; at < 6; at++, await time.pass(250)) reads.push(halo.get(`k${at}`, { consistency: "eventual" }));
    await Promise.all(reads);
    expect(relaysOf(cluster)).toEqual([]);
  }));

// Race: each isolate keeps a probe running while its circuit is open, and these probes alone keep the shard overloaded.
test("the probes of many circuits meet in relays while their shard is slow, and close the circuits afterwards", () =>
  withLowThresholds({}, async (cluster) => {
    const { deployment, halo, time } = cluster;
    await halo.set("k", 1);
    const crowd = crowdOf(cluster, undefined, 6);
    const readEach = () => Promise.all(crowd.map((one) => one.getOrSet("k", () => 2, { onError() {} })));
    await untilRelayed(cluster, readEach);
    const queueMs = 2_000;
    deployment.onCall = ({ from, to }) => !isRelay(to) && (from === "edge" || isRelay(from)) && time.pass(queueMs);
    const { relayed, direct } = await edgeCallsDuring(cluster, async () => {
      for (let round = 0; round < 10; round++) await readEach().then(() => time.pass(250));
    });
    const probers = relayed.filter(isProbe).map(({ args }) => JSON.stringify(args).match(/isolate[\\":]+(\w+)/)?.[1]);
    expect([new Set(probers).size, direct.filter(isProbe)]).toEqual([6, []]);
    deployment.onCall = () => undefined;
    await time.pass(3_000);
    expect(await readEach()).toEqual(Array(6).fill(1));
  }));

test.for([4_000, 60_000])("relays that delay calls and probes by %i ms open no circuit of another shard", (delayMs) =>
  withLowThresholds({ HALO_SHARDS: "2", HALO_REPLICAS: "1" }, async (cluster) => {
    const { deployment, halo, time } = cluster;
    const [crowded = "", other = ""] = await keyOfEachShard(cluster);
    await halo.setMany([crowded, other].map((key) => [key, 1]));
    const crowd = crowdOf(cluster, undefined, 2);
    const readEach = () => Promise.all(crowd.map((one) => one.getOrSet(crowded, () => 2, { onError() {} })));
    await untilRelayed(cluster, readEach);
    let relayedProbes = 0;
    deployment.onCall = (call) => {
      if (isRelay(call.to) && isProbe(call)) relayedProbes++;
      return isRelay(call.to) && time.pass(delayMs);
    };
    for (let round = 0; round < 20 && relayedProbes === 0; round++) await readEach();
    expect(relayedProbes).toBeGreaterThan(0);
    expect(await Promise.all(crowd.map((one) => one.getOrSet(other, () => 2)))).toEqual([1, 1]);
  }),
);

test("on a quiet site, the probe that closes a circuit waits for no relay", () =>
  withCluster(ONE_SHARD, async (cluster) => {
    const { deployment, halo, time } = cluster;
    const distant = deployment.client({ onError() {} }, "oc");
    await halo.setMany(["k", "other"].map((key) => [key, 1]));
    await distant.get("k");
    deployment.onCall = ({ from }) => from === "edge" && new Promise(() => {});
    expect(await distant.getOrSet("k", () => 2)).toBe(2);
    await time.pass(7_000);
    deployment.onCall = () => undefined;
    expect(relaysOf(cluster)).toEqual([]);
    const { relayed, direct } = await edgeCallsDuring(cluster, async () =>
      expect(await distant.getOrSet("other", () => 2)).toBe(1),
    );
    expect([direct.some(isProbe), relayed.some(isProbe)]).toEqual([true, false]);
  }));

test.for([1, undefined])("one hung relay runs no extra loader in a distant region, if the value is %s", (stored) =>
  withLowThresholds({}, async (cluster) => {
    const { halo, operator, time } = cluster;
    const crowd = crowdOf(cluster, "oc");
    await halo.set(stored === undefined ? "other" : "k", 1);
    const hung = (await untilRelayed(cluster, () => readAll(crowd))).map(({ to }) => to).sort()[1];
    // The second relay has to start.
    for (const relay of relaysOf(cluster)) if (relay.name !== hung) relay.crash();
    operator.object(hung).frozenUntilMs = time.nowMs + 30_000;
    let loads = 0;
    const load = () => time.pass(200).then(() => ++loads);
    const values = await Promise.all(crowd.map((one) => one.getOrSet("k", load)));
    expect([values, loads]).toEqual([[1, 1, 1], stored === undefined ? 1 : 0]);
  }),
);

test("while all relays hang, reads fail for about ten seconds, and then go to the shard", () =>
  withLowThresholds({}, async (cluster) => {
    const { deployment, halo, time } = cluster;
    await halo.set("k", 1);
    const crowd = crowdOf(cluster, undefined, 2);
    await untilRelayed(cluster, () => readAll(crowd));
    deployment.onCall = ({ to }) => isRelay(to) && time.pass(60_000);
    const reads: Promise<boolean | undefined>[] = [];
    for (let second = 0; second < 20; second++, await time.pass(1_000))
      reads.push((crowd[0] as Halo).get("k", { consistency: { boundedMs: second } }).then(Boolean, () => false));
    const outcomes = await Promise.all(reads);
    expect([outcomes.slice(0, 10), outcomes.slice(12)]).toEqual([Array(10).fill(false), Array(8).fill(true)]);
  }));

test("a reply says in Halo-Served-By that it has come through a relay, and a direct reply or a local hit does not", () =>
  withLowThresholds({}, async (cluster) => {
    const { deployment, halo } = cluster;
    const servedBy = async (consistency: string) => {
      const headers = { Authorization: `Bearer ${TOKEN}`, "Halo-Consistency": consistency };
      const response = await deployment.fetch(`${ORIGIN}/v1/kv/k`, { headers });
      expect(await response.json()).toBe(1);
      return response.headers.get("Halo-Served-By")?.replace(/^.*index=\d+/, "");
    };
    await halo.set("k", 1);
    expect(await servedBy("strong")).toBe("");
    await untilRelayed(cluster, () => readAll(crowdOf(cluster)));
    expect(await servedBy("strong")).toBe(", via=relay");
    await cluster.time.pass(6_000);
    expect(await servedBy("bounded=5000")).toBe(", via=relay");
    expect(await servedBy("bounded=5000")).toBe(", tier=isolate");
  }));
