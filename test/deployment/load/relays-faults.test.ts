// Relayed reads and fills while relays fail, and while the cluster changes behind them.

import { expect, test } from "vitest";
import type { Halo } from "../../../client/index.ts";
import { pack, unpack } from "../../../durable/wire/codec.ts";
import { slotOf } from "../../../routing/slots.ts";
import { SLOW_MS } from "../../../worker/shards/client/relay-choice.ts";
import { RELAY_VERSION } from "../../../worker/shards/relay-protocol.ts";
import { isRelay, type ObjectCall } from "../../support/platform/deployment.ts";
import type { Cluster } from "../../support/platform/fixture.ts";
import { callsDuring } from "../../support/platform/homes.ts";
import { releaseWith } from "../../support/platform/isolate.ts";
import type { ObjectHost } from "../../support/platform/object-host.ts";
import {
  crowdOf,
  EAGER_RELEASE,
  edgeCallsDuring,
  expectRelayed,
  keyOfEachShard,
  LOW_THRESHOLDS,
  mentions,
  readAll,
  relaysOf,
  untilRelayed,
  withLowThresholds,
} from "../relay-crowd.ts";

const FAULTS: readonly (readonly [name: string, begin: (relay: ObjectHost, nowMs: number) => unknown])[] = [
  ["dies", (relay) => relay.stop()],
  ["freezes", (relay, nowMs) => Object.assign(relay, { frozenUntilMs: nowMs + 8_000 })],
  ["fails to reach the shard", (relay) => Object.assign(relay, { fault: { outgoing: "fail" } })],
  ["loses its calls to the shard", (relay) => Object.assign(relay, { fault: { outgoing: "hang" } })],
];

test.for(FAULTS)("if a relay %s before or while callers wait, there is one load, and nobody falls back", ([, begin]) =>
  withLowThresholds({}, async (cluster) => {
    const { halo, operator, time } = cluster;
    const crowd = crowdOf(cluster);
    for (const afterMs of [0, 500]) {
      await halo.delete("k");
      const targets = (await untilRelayed(cluster, () => readAll(crowd))).map(({ to }) => to);
      // Of three isolates, at least two use the relay in the middle.
      const relay = operator.object(targets.sort()[1]);
      time.after(afterMs, () => begin(relay, time.nowMs));
      const errors: unknown[] = [];
      let loads = 0;
      const load = () => time.pass(2_000).then(() => ++loads);
      const values = await Promise.all(
        crowd.map((one) => one.getOrSet("k", load, { onError: (error) => errors.push(error) })),
      );
      expect({ afterMs, values, loads, errors }).toEqual({ afterMs, values: [1, 1, 1], loads: 1, errors: [] });
      Object.assign(relay, { isDown: false, fault: undefined });
      await time.pass(8_000);
    }
  }),
);

test("race: a fill that reaches a relay after its freeze takes no lease for which others would wait", () =>
  withLowThresholds({}, async (cluster) => {
    const { deployment, halo, operator, time } = cluster;
    const crowd = crowdOf(cluster, undefined, 2);
    await untilRelayed(cluster, () => readAll(crowd));
    // The read that precedes the fill still passes.
    deployment.onCall = (call) => {
      if (isRelay(call.to) && mentions(call, "holder")) operator.object(call.to).frozenUntilMs = time.nowMs + 3_000;
    };
    expect(await halo.getOrSet("k", () => 1)).toBe(1);
    await halo.delete("k");
    const calls = await callsDuring(cluster, () => time.pass(3_000));
    expect(calls.filter((call) => isRelay(call.from) && !mentions(call, "probe"))).toEqual([]);
  }));

test("race: a fill whose read has outlasted its caller in a frozen relay leaves no lease for which others would wait", () =>
  withLowThresholds({}, async (cluster) => {
    const { deployment, halo, time } = cluster;
    const crowd = crowdOf(cluster, undefined, 2);
    await untilRelayed(cluster, () => readAll(crowd));
    const endMs = time.nowMs + 3_000;
    deployment.onCall = ({ to }) => isRelay(to) && time.nowMs < endMs && time.pass(endMs - time.nowMs);
    expect(await halo.getOrSet("k", () => 1, { onError() {} })).toBe(1);
    await halo.delete("k");
    await time.pass(3_000);
    const startedMs = time.nowMs;
    expect(await crowd[1]?.getOrSet("k", () => 2)).toBe(2);
    expect(time.nowMs - startedMs).toBeLessThan(1_000);
  }));

const NEXT_VERSION = [`RELAY_VERSION = ${RELAY_VERSION}`, `RELAY_VERSION = ${RELAY_VERSION + 1}`] as const;
const MISMATCHES: readonly (readonly [name: string, cause: (cluster: Cluster) => void])[] = [
  [
    "another release",
    ({ deployment }) => {
      const next = releaseWith(...LOW_THRESHOLDS, NEXT_VERSION);
      deployment.releaseOf = (name) => (isRelay(name) ? next : EAGER_RELEASE);
    },
  ],
  [
    "a release that lacks a field of the call",
    ({ deployment }) => {
      const earlier = releaseWith(...LOW_THRESHOLDS, ["width: true, hitCounts: true", "hitCounts: true"]);
      deployment.releaseOf = (name) => (isRelay(name) ? earlier : EAGER_RELEASE);
    },
  ],
  [
    "the variables of another cluster",
    ({ deployment }) => {
      deployment.variablesOf = (name) => (isRelay(name) ? { HALO_CLUSTER: "other" } : undefined);
    },
  ],
];

test.for(MISMATCHES)("a relay with %s calls nothing, and its edges call the shard", ([, cause]) =>
  withLowThresholds({}, async (cluster) => {
    cause(cluster);
    const crowd = crowdOf(cluster, undefined, 2);
    await cluster.halo.set("k", 1);
    const calls = await callsDuring(cluster, async () => {
      for (let round = 0; round < 8; round++) expect(await readAll(crowd)).toEqual([1, 1]);
      expect(await cluster.halo.getOrSet("k", () => 2)).toBe(1);
      expect(await cluster.halo.getMany(["k", "missing"])).toEqual([1, undefined]);
    });
    expect(calls.some(({ to }) => isRelay(to))).toBe(true);
    expect(calls.filter(({ from }) => isRelay(from))).toEqual([]);
  }),
);

test("a relay declines the call of an edge whose release sends a single request", () =>
  withLowThresholds({}, async (cluster) => {
    const { operator, time } = cluster;
    const [{ to, args }] = (await untilRelayed(cluster, () => readAll(crowdOf(cluster)))) as [ObjectCall];
    const read = { slot: slotOf("k"), key: "k", level: "strong" };
    const request = { v: RELAY_VERSION - 1, isolate: "earlier", epoch: 0, sentMs: time.nowMs, deadlineMs: 5_000, read };
    const answer = await time.until(operator.object(to).call("relay", [args[0], pack(request)]));
    expect(unpack(answer as never)).toEqual({});
  }));

test("if the replicas' release knows no merged batches, reads, batches and fills go to the shard at once", () =>
  withLowThresholds({}, async (cluster) => {
    const { deployment, halo, time } = cluster;
    const earlier = releaseWith(...LOW_THRESHOLDS, ["merged: true", "unused: true"]);
    deployment.releaseOf = (name) => (name === "edge" || isRelay(name) ? EAGER_RELEASE : earlier);
    const crowd = crowdOf(cluster, undefined, 2);
    await halo.set("k", 1);
    for (let round = 0; round < 8; round++) expect(await readAll(crowd)).toEqual([1, 1]);
    const reads = [
      (one: Halo) => one.get("k"),
      (one: Halo) => one.get("k", { consistency: { boundedMs: 1 } }),
      (one: Halo) => one.getMany(["k", "missing"]).then(([value]) => value),
      (one: Halo) => one.getOrSet("k", () => 2, { consistency: "strong" }),
    ];
    for (const read of reads) {
      const startedMs = time.nowMs;
      const calls = await callsDuring(cluster, async () => expect(await read(crowd[1] as Halo)).toBe(1));
      expect(calls.some((call) => mentions(call, "merged"))).toBe(true);
      expect(time.nowMs - startedMs).toBeLessThan(SLOW_MS);
    }
  }));

test("while slots move to another shard and to a new one, relayed batches never fail, and see each write", () =>
  withLowThresholds({ HALO_SHARDS: "2-3", HALO_REPLICAS: "1" }, async (cluster) => {
    const { deployment, halo, operator, time } = cluster;
    const crowd = crowdOf(cluster).slice(1);
    const keys = ["k", ...(await keyOfEachShard(cluster)), ..."abcdef"];
    let [written, isMoving] = [0, true];
    const write = () => halo.setMany(keys.map((key) => [key, written + 1])).then(() => written++);
    const read = async (one: Halo) => {
      const least = written;
      expect((await one.getMany(keys)).filter((value) => !(Number(value) >= least))).toEqual([]);
    };
    await write();
    await untilRelayed(cluster, () => Promise.all(crowd.map(read)));
    // Batches then meet each step of a move.
    deployment.onCall = ({ from }) => from !== "edge" && time.pass(40);
    const repeat = async (work: () => Promise<unknown>) => {
      while (isMoving) await work().then(() => time.pass(100));
    };
    const move = async () => {
      await operator.change({ kind: "move_slots", key: "k", to: (from) => 1 - from });
      await operator.change({ kind: "resize", shards: 3 });
      isMoving = false;
    };
    const calls = await callsDuring(cluster, () =>
      Promise.all([move(), repeat(write), ...crowd.map((one) => repeat(() => read(one)))]),
    );
    expect(calls.some(({ from, to }) => isRelay(from) && to.includes(":s2:"))).toBe(true);
  }));

test("after a slot move, edges learn the new owner from their relays, and a relay that is behind catches up", () =>
  withLowThresholds({ HALO_SHARDS: "2" }, async (cluster) => {
    const { halo, operator } = cluster;
    const crowd = crowdOf(cluster);
    await halo.set("k", 1);
    for (const key of await keyOfEachShard(cluster)) await untilRelayed(cluster, () => readAll(crowd, key));
    await operator.change({ kind: "move_slots", key: "k", to: (from) => 1 - from });
    const owner = `:s${(await operator.slots())[slotOf("k")]}:`;
    await halo.set("k", 2);
    // Only the first isolate knows of the move.
    await expectRelayed(cluster, async () => expect(await halo.get("k")).toBe(2));
    await expectRelayed(cluster, async () => expect(await readAll(crowd.slice(1))).toEqual([2, 2]));
    const { direct } = await edgeCallsDuring(cluster, () => Promise.all(crowd.map((one) => one.increment("k"))));
    expect(direct.filter(({ to }) => !to.includes(owner))).toEqual([]);
    for (const relay of relaysOf(cluster)) relay.crash();
    await expectRelayed(cluster, async () => expect(await readAll(crowd)).toEqual([5, 5, 5]));
  }));

test("relayed strong reads outlast a failover without a direct call, and see the writes of the new leader", () =>
  withLowThresholds({}, async (cluster) => {
    const { halo, operator } = cluster;
    const crowd = crowdOf(cluster);
    await halo.set("k", 1);
    await untilRelayed(cluster, () => readAll(crowd));
    operator.object((await operator.shards())[0]?.leader).stop();
    await expectRelayed(cluster, async () => expect(await readAll(crowd)).toEqual([1, 1, 1]));
    await halo.set("k", 2);
    await expectRelayed(cluster, async () => expect(await readAll(crowd)).toEqual([2, 2, 2]));
  }));

test("race: without a leader, a bounded read is answered although it shares a relay with a stricter one", () =>
  withLowThresholds({}, async (cluster) => {
    const { deployment, halo, operator, time } = cluster;
    const crowd = crowdOf(cluster);
    await halo.set("k", 1);
    await untilRelayed(cluster, () => readAll(crowd));
    const follower = (await operator.shards())[0]?.leader?.includes(":r2:") ? ":r1:" : ":r2:";
    for (const [name, object] of deployment.objects)
      if (name.includes(":s0:") && !name.includes(follower)) object.stop();
    await time.pass(1_000);
    const read = (boundedMs: number) => crowd[1]?.get("k", { consistency: { boundedMs } });
    const strict = read(100)?.catch(() => "refused");
    await time.pass(100);
    const startedMs = time.nowMs;
    await expectRelayed(cluster, async () => expect(await read(60_000)).toBe(1));
    expect(time.nowMs - startedMs).toBeLessThan(1_000);
    expect(await strict).toBe("refused");
  }));

// Fill leases are in the leader's memory, so a failover during a load costs a second one, with and without relays.
test.for([
  [0, 1],
  [500, 2],
] as const)("with a failover %d ms after relayed fills have begun, the number of loads is %d", ([afterMs, expected]) =>
  withLowThresholds({}, async (cluster) => {
    const { halo, operator, time } = cluster;
    const crowd = crowdOf(cluster);
    await halo.set("other", 1);
    await untilRelayed(cluster, () => readAll(crowd));
    const leader = operator.object((await operator.shards())[0]?.leader);
    time.after(afterMs, () => leader.stop());
    let loads = 0;
    // The load outlasts one request of a waiting caller.
    const load = () => time.pass(6_000).then(() => ++loads);
    const values = await Promise.all(crowd.map((one) => one.getOrSet("k", load)));
    expect([new Set(values).size, loads]).toEqual([expected, expected]);
  }),
);

test("after a failed load, one of the callers that wait at relays takes the lease at once", () =>
  withLowThresholds({}, async (cluster) => {
    const { time } = cluster;
    const crowd = crowdOf(cluster);
    await untilRelayed(cluster, () => readAll(crowd));
    const startedMs = time.nowMs;
    let loads = 0;
    const load = () => time.pass(300).then(() => (++loads === 1 ? Promise.reject(new Error("origin")) : loads));
    const values = await Promise.all(crowd.map((one) => one.getOrSet("k", load).catch(() => "failed")));
    expect([values.sort(), loads]).toEqual([[2, 2, "failed"], 2]);
    expect(time.nowMs - startedMs).toBeLessThan(2_000);
  }));

test.for([500, 700])("with a deadline of %i ms, an isolate leaves a relay that cannot reach its shard", (deadlineMs) =>
  withLowThresholds({ HALO_DEADLINE_MS: `${deadlineMs}` }, async (cluster) => {
    const { halo, operator, time } = cluster;
    await operator.until("the shard is up", () => halo.set("k", 1).then(Boolean, () => false));
    const crowd = crowdOf(cluster, undefined, 2);
    await untilRelayed(cluster, () => readAll(crowd).catch(() => undefined));
    await time.pass(1_000);
    const read = () => crowd[0]?.get("k").catch(() => "failed");
    operator.object((await untilRelayed(cluster, async () => read()))[0]?.to).fault = { outgoing: "hang" };
    const results: unknown[] = [];
    await expectRelayed(cluster, async () => {
      for (let count = 0; count < 8; count++, await time.pass(200)) results.push(await read());
    });
    // The other relay may have to start first.
    expect([results[0], ...results.slice(3)]).toEqual(["failed", 1, 1, 1, 1, 1]);
  }),
);

test("relays that refuse all requests for half a minute send none of them to the shard", () =>
  withLowThresholds({ HALO_DEADLINE_MS: "700" }, async (cluster) => {
    const { deployment, halo, operator, time } = cluster;
    await operator.until("the shard is up", () => halo.set("k", 1).then(Boolean, () => false));
    const crowd = crowdOf(cluster, undefined, 2);
    await untilRelayed(cluster, () => readAll(crowd).catch(() => undefined));
    const endMs = time.nowMs + 30_000;
    for (const object of deployment.objects.values()) if (!isRelay(object.name)) object.frozenUntilMs = endMs;
    const { relayed, direct } = await edgeCallsDuring(cluster, async () => {
      while (time.nowMs < endMs - 1_000) await expect(crowd[0]?.get("k")).rejects.toMatchObject({ status: 503 });
    });
    expect(direct).toEqual([]);
    expect(new Set(relayed.map(({ to }) => to)).size).toBe(2);
  }));
