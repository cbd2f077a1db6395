// What a busy site needs of relays: batches, new isolates, many shards, and an overload in which no reply comes in time.

import { expect, test } from "vitest";
import type { Halo } from "../../../client/index.ts";
import { slotOf } from "../../../routing/slots.ts";
import { CROWDED_MS, SHARE_INTERVAL_MS } from "../../../worker/shards/crowded-shards.ts";
import { overloaded } from "../../simulation/call-errors.ts";
import { isRelay, type ObjectCall, ORIGIN, TOKEN } from "../../support/platform/deployment.ts";
import { withCluster } from "../../support/platform/fixture.ts";
import { releaseWith } from "../../support/platform/isolate.ts";
import {
  crowdOf,
  edgeCallsDuring,
  expectRelayed,
  LOW_THRESHOLDS,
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

test("a key is found crowded in batches that all differ, whose other keys stay direct", () =>
  withLowThresholds({}, async (cluster) => {
    const crowd = crowdOf(cluster, undefined, 2);
    await cluster.halo.set("k", 1);
    let users = 0;
    const read = async (halo: Halo) => expect(await halo.getMany(["k", `user:${users++}`])).toEqual([1, undefined]);
    for (let round = 0; round < 4; round++) await Promise.all(crowd.map(read));
    const { relayed, direct } = await edgeCallsDuring(cluster, () => Promise.all(crowd.map(read)));
    const naming = (calls: typeof direct, text: string) =>
      calls.filter(({ args }) => JSON.stringify(args).includes(text));
    expect([relayed.length, naming(relayed, "user:").length, naming(direct, '\\"k\\"').length]).toEqual([2, 0, 0]);
  }));

test.for([
  [16, 16],
  [17, 0],
] as const)(
  "after a moment of overload, a bounded getMany of %i keys on four shards makes %i calls to relays",
  ([size, calls]) =>
    withCluster({ HALO_SHARDS: "4" }, async (cluster) => {
      const { deployment, halo, time } = cluster;
      const keys = Array.from({ length: size }, (_, at) => `product:${at}`);
      const read = () => halo.getMany(keys, { consistency: { boundedMs: 1_000 } });
      await halo.setMany(keys.map((key) => [key, 1] as const));
      await time.pass(2_000);
      const endMs = time.nowMs + 300;
      deployment.onCall = ({ from }) =>
        from === "edge" && time.nowMs < endMs ? Promise.reject(overloaded()) : undefined;
      await read().catch(() => undefined);
      await time.pass(6_000);
      const { relayed, direct } = await edgeCallsDuring(cluster, async () =>
        expect(await read()).toEqual(keys.map(() => 1)),
      );
      expect(new Set(relayed.map(({ args }) => JSON.stringify(args).match(/product:\d+/)?.[0])).size).toBe(calls);
      expect(direct.length).toBeLessThanOrEqual(12);
    }),
);

test("a batch of 24 keys uses no relay, although an open circuit has refused about half of them", () =>
  withCluster({ HALO_SHARDS: "2" }, async (cluster) => {
    const { deployment, halo, time } = cluster;
    const keys = Array.from({ length: 24 }, (_, at) => `product:${at}`);
    await halo.setMany(keys.map((key) => [key, 1] as const));
    const headers = {
      Authorization: `Bearer ${TOKEN}`,
      "Content-Type": "application/json",
      "Halo-Fallback-After": "1000",
    };
    const body = JSON.stringify({ operations: keys.map((key) => ({ op: "get", key })) });
    const read = async () => (await deployment.fetch(`${ORIGIN}/v1/batch`, { method: "POST", headers, body })).text();
    let [relayed, overloadEndMs] = [0, 0];
    deployment.onCall = ({ from, to, args }) => {
      if (from !== "edge") return undefined;
      if (isRelay(to)) return JSON.stringify(args).includes("product:") && relayed++;
      if (to.includes(":s0:")) return new Promise(() => {});
      return time.nowMs < overloadEndMs && Promise.reject(overloaded());
    };
    await read();
    overloadEndMs = time.nowMs + 300;
    await read();
    await time.pass(2_000);
    await read();
    const sentMs = time.nowMs;
    await read();
    expect(time.nowMs - sentMs, "the open circuit refuses at once").toBeLessThan(1_000);
    expect(relayed).toBe(0);
  }));

test("each shard with a crowded key has its own relays, and any other has none", () =>
  withLowThresholds({ HALO_SHARDS: "3", HALO_REPLICAS: "1" }, async (cluster) => {
    const crowd = crowdOf(cluster, undefined, 2);
    const owners = await cluster.operator.slots();
    const keyIn = (shard: number) => [..."abcdefghijkl"].find((key) => owners[slotOf(key)] === shard);
    await cluster.halo.get(keyIn(1) as string);
    for (const shard of [0, 2]) await untilRelayed(cluster, () => readAll(crowd, keyIn(shard)));
    expect(new Set(relaysOf(cluster).map(({ name }) => name.split(":").at(-2)))).toEqual(new Set(["0", "2"]));
  }));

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

// Race: each isolate keeps a probe running while its circuit is open, and these probes alone keep the shard overloaded.
test("the probes of many circuits meet in relays while their shard is slow, and close the circuits afterwards", () =>
  withLowThresholds({}, async (cluster) => {
    const { deployment, halo, time } = cluster;
    await halo.set("k", 1);
    const crowd = crowdOf(cluster, undefined, 6);
    const readEach = () => Promise.all(crowd.map((one) => one.getOrSet("k", () => 2, { onError() {} })));
    await untilRelayed(cluster, readEach);
    /** The routes of the probes of each isolate. The crowd's isolates come first. */
    const probes = new Map<string | undefined, string[]>();
    deployment.onCall = (call) => {
      const { from, to, args } = call;
      const isolate = JSON.stringify(args).match(/isolate[\\":]+(\w+)/)?.[1];
      if (isProbe(call)) probes.set(isolate, [...(probes.get(isolate) ?? []), isRelay(to) ? "relayed" : "direct"]);
      return !isRelay(to) && (from === "edge" || isRelay(from)) && time.pass(2_000);
    };
    const routesAt = (at: number) => [...probes.values()].slice(0, 6).map((routes) => routes.at(at));
    // New isolates arrive meanwhile. Otherwise the relays and the last isolate that probes directly may make too few
    // calls to count as a crowd, and that isolate would get no mark.
    const arrivals = Array.from({ length: 12 }, async (_, at) => {
      await time.pass(5_000 + at * 400);
      await deployment.client({}, undefined, 6 + at).getOrSet("k", () => 2, { onError() {} });
    });
    for (let round = 0; round < 25; round++) await readEach().then(() => time.pass(250));
    await Promise.all(arrivals);
    expect([routesAt(0), routesAt(-1)]).toEqual([Array(6).fill("direct"), Array(6).fill("relayed")]);
    deployment.onCall = () => undefined;
    await time.pass(3_000);
    expect(await readEach()).toEqual(Array(6).fill(1));
  }));

test.for([4_000, 60_000])("relays that delay calls and probes by %i ms open no circuit for other keys", (delayMs) =>
  withLowThresholds({}, async (cluster) => {
    const { deployment, halo, time } = cluster;
    await halo.setMany(["k", "other"].map((key) => [key, 1]));
    const crowd = crowdOf(cluster, undefined, 6);
    const readEach = () => Promise.all(crowd.map((one) => one.getOrSet("k", () => 2, { onError() {} })));
    await untilRelayed(cluster, readEach);
    let relayedProbes = 0;
    deployment.onCall = (call) => {
      if (isRelay(call.to) && isProbe(call)) relayedProbes++;
      return isRelay(call.to) && time.pass(delayMs);
    };
    for (let round = 0; round < 20 && relayedProbes === 0; round++) await readEach();
    expect(relayedProbes).toBeGreaterThan(0);
    expect(await Promise.all(crowd.map((one) => one.getOrSet("other", () => 2)))).toEqual(Array(6).fill(1));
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
    expect([await distant.getOrSet("other", () => 2), relaysOf(cluster).length]).toEqual([1, 0]);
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
