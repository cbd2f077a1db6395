// A weaker read takes the shortest queue, and stays in it. It still leaves a replica that hangs before its deadline.

import { describe, expect, it } from "vitest";
import type { ReadReply } from "../../../../durable/wire/protocol.ts";
import type { BalancePolicy } from "../../../../routing/balancing/balance-policy.ts";
import type { Region } from "../../../../routing/regions/region.ts";
import { buildTopology } from "../../../../routing/topology/topology.ts";
import { createShardClient, SHARD_CLIENT_DEFAULTS as times } from "../../../../worker/shards/client/shard-client.ts";
import { MEMORY_MS } from "../../../../worker/shards/limit/window.ts";
import type { ReplicaAddress } from "../../../../worker/shards/ports.ts";
import { CLUSTER, createWorld, from, readOk } from "../fake-world.ts";

const BATCH = [
  { kind: "get", key: "a", slot: 0 },
  { kind: "get", key: "b", slot: 0 },
] as const;
const LAGS = { status: "not_leader", leader: 0, term: 1 } as const;
const READ_REPLICA = 108;
/** The time that an edge without a region allows for travel. Only the rest of a round trip counts as a queue. */
const TRAVEL_MS = 250;

type Kind = "read" | "batch";
/** How a replica answers: after `ms`, and marked as busy unless it says otherwise. */
type Behaviour = { ms: number; isBusy?: boolean; refuses?: true } | "hangs";

function setUp(region?: Region, deadlineMs: number = times.deadlineMs, callsOften = false) {
  const world = createWorld(buildTopology({ ...CLUSTER, regions: ["weur"] }));
  const { clock, port } = world;
  const health = { ping: () => new Promise<void>(() => {}), background() {} };
  const client = createShardClient({ ...world, health, callsOften, region: () => region, options: { deadlineMs } });
  const replicas = new Map<number, Behaviour>();
  let calls: { replica: number; atMs: number }[] = [];
  const answer = <Reply>({ replica }: ReplicaAddress, reply: Reply) => {
    calls.push({ replica, atMs: clock.nowMs });
    const behaviour = replicas.get(replica) ?? { ms: 0, isBusy: false };
    if (behaviour === "hangs") return "silence" as const;
    const sent = behaviour.refuses ? (LAGS as Reply) : reply;
    const marked = behaviour.isBusy === false ? sent : { ...sent, busyHeldMs: 0 };
    return new Promise<Reply>((resolve) => clock.after(behaviour.ms, () => resolve(marked)));
  };
  const served = ({ replica }: ReplicaAddress) =>
    ({ ...readOk(from(replica, "follower")), ...(region && { hasReadReplica: true }) }) as ReadReply & { status: "ok" };
  port.onRead = (address) => answer(address, served(address));
  port.onPart = (address) => answer(address, { ...served(address), bytes: new Uint8Array(1) });
  port.onBatch = (address) => answer(address, { ...served(address), items: BATCH.map(() => ({ kind: "entry" })) });

  /** Sends one request, and returns its time, and the replicas that it has asked, with the time of each call. */
  async function send(kind: Kind, balance: BalancePolicy = "nearest", boundMs?: number) {
    const level = boundMs === undefined ? "eventual" : "bounded";
    const [options, startMs] = [{ level, boundMs, balance } as const, clock.nowMs];
    calls = [];
    const result = await clock.until<object>(
      kind === "batch" ? client.batch(BATCH, options) : client.read({ key: "k", slot: 0, ...options }),
    );
    const [asked, sentMs] = [calls.map(({ replica }) => replica), calls.map(({ atMs }) => atMs - startMs)];
    return { isServed: "from" in result, tookMs: clock.nowMs - startMs, asked, sentMs };
  }

  /** Lets the edge measure these queues of the voters, after it has seen their routes without one. */
  async function measure(queuesMs: readonly number[], restMs: number = times.attemptMs) {
    for (const _ of queuesMs) await send("read", "round-robin");
    for (const [replica, ms] of queuesMs.entries()) replicas.set(replica, { ms: ms && TRAVEL_MS + ms });
    // The reads leave together, so that each replica gets one before the edge knows of a queue.
    const reads = queuesMs.map((_, at) => client.read({ key: `k${at}`, slot: 0, level: "eventual" }));
    await clock.until(Promise.all(reads));
    await clock.pass(Math.max(...queuesMs) + restMs);
  }

  async function firstChoices(count: number, balance: BalancePolicy) {
    const chosen = [];
    while (chosen.length < count) chosen.push((await send("read", balance)).asked[0]);
    return chosen;
  }

  return { client, clock, replicas, send, measure, firstChoices };
}

describe.each(["nearest", "round-robin", "weighted-round-robin", "p2c"] as const)("with the policy %s", (policy) => {
  it("a read takes the replica without a queue", async () => {
    const { measure, firstChoices } = setUp();
    await measure([150, 0, 150]);
    expect(await firstChoices(4, policy)).toEqual([1, 1, 1, 1]);
  });

  it("a read takes the shortest of three queues", async () => {
    const { measure, firstChoices } = setUp();
    await measure([400, 300, 150]);
    expect(await firstChoices(2, policy)).toEqual([2, 2]);
  });
});

describe.each(["round-robin", "weighted-round-robin"] as const)("%s keeps its shares", (policy) => {
  it("while no queue is longer than 100 ms", async () => {
    const { measure, firstChoices } = setUp();
    await measure([100, 0, 50]);
    expect((await firstChoices(6, policy)).toSorted()).toEqual([0, 0, 1, 1, 2, 2]);
  });

  it("once the edge has forgotten a queue", async () => {
    const { measure, firstChoices, clock, replicas } = setUp();
    await measure([300, 0, 0]);
    replicas.clear();
    await clock.pass(MEMORY_MS);
    expect((await firstChoices(6, policy)).toSorted()).toEqual([0, 0, 1, 1, 2, 2]);
  });
});

describe.each(["read", "batch"] as const)("a %s", (kind) => {
  it("leaves a busy replica without a queue once that is silent, at the latest", async () => {
    const { measure, replicas, send } = setUp();
    await measure([0, 0, 0]);
    replicas.set(0, "hangs");
    expect((await send(kind, "round-robin")).tookMs).toBeLessThanOrEqual(times.silenceMsMin);
  });

  it("is not hedged behind a queue at another replica", async () => {
    const { measure, replicas, send } = setUp();
    await measure([0, 150, 150]);
    replicas.set(0, { ms: 900 });
    expect(await send(kind)).toMatchObject({ isServed: true, asked: [0] });
  });

  it("is not hedged after its attempt has expired, if a queue is longer than 400 ms", async () => {
    const { measure, replicas, send } = setUp();
    await measure([0, 450, 450]);
    replicas.set(0, { ms: 2_000 });
    expect(await send(kind)).toMatchObject({ isServed: true, asked: [0] });
  });

  it("leaves a replica that hangs when its attempt expires, if the queues are shorter", async () => {
    const { measure, replicas, send } = setUp();
    await measure([0, 150, 150]);
    replicas.set(0, "hangs");
    const { isServed, sentMs } = await send(kind);
    expect(isServed).toBe(true);
    expect(sentMs[1]).toBeLessThanOrEqual(times.attemptMs + times.backoffMaxMs);
  });

  describe.each([150, 450, 1_000, 2_000])(
    "leaves a replica that hangs before its deadline, with queues of %i ms",
    (ms) => {
      it.each(["last", "have ended"])("that %s", async (state) => {
        const { measure, replicas, send } = setUp();
        await measure([ms, ms + 10, ms + 10]);
        if (state === "have ended") replicas.clear();
        replicas.set(0, "hangs");
        const { isServed, asked } = await send(kind);
        expect([isServed, asked[0]]).toEqual([true, 0]);
      });
    },
  );

  it("passes two replicas that hang, just after a long queue", async () => {
    const { measure, replicas, send } = setUp();
    await measure([500, 510, 520]);
    replicas.set(0, "hangs").set(1, "hangs").delete(2);
    expect(await send(kind)).toMatchObject({ isServed: true, asked: [0, 1, 2] });
  });

  it("leaves a read replica that hangs, while the voters have a long queue", async () => {
    const { replicas, send, clock } = setUp("oc");
    for (const replica of [0, 1, 2]) replicas.set(replica, { ms: 1_500 });
    await send("read");
    await clock.pass(1_500);
    replicas.set(READ_REPLICA, "hangs");
    const { isServed, asked } = await send(kind);
    expect([isServed, asked[0]]).toEqual([true, READ_REPLICA]);
  });

  it("avoids a route that has become slow, and leaves the next replica if that one hangs", async () => {
    const { measure, replicas, send } = setUp();
    await measure([600, 0, 0]);
    replicas.set(1, "hangs");
    expect(await send(kind, "round-robin")).toMatchObject({ isServed: true, asked: [1, 2] });
  });

  it("is hedged early beside a slow route to a replica that is not busy", async () => {
    const { replicas, send, clock } = setUp();
    await send("read");
    replicas.set(0, { ms: 900, isBusy: false });
    await send("read", "round-robin");
    await clock.pass(MEMORY_MS / 2);
    replicas.set(1, "hangs");
    expect((await send(kind, "round-robin")).tookMs).toBeLessThan(times.silenceMsMin);
  });
});

it("a stream of reads avoids a hung follower, which never has a measured queue", async () => {
  const { client, clock, measure, replicas } = setUp();
  await measure([250, 250, 0]);
  replicas.set(2, "hangs");
  const reads = [];
  for (; reads.length < 400; await clock.pass(100))
    reads.push(client.read({ key: `k${reads.length}`, slot: 0, level: "eventual", balance: "nearest" }));
  expect((await clock.until(Promise.all(reads))).filter(({ status }) => status !== "ok")).toEqual([]);
});

it("race: reads wait for the pauses of two replicas with long queues, and not for a third that hangs", async () => {
  const { client, clock, measure, replicas } = setUp();
  await measure([0, 0, 0]);
  replicas.set(0, { ms: 1_000 }).set(1, { ms: 1_000 }).set(2, "hangs");
  const reads = [];
  for (; reads.length < 60; await clock.pass(500))
    reads.push(client.read({ key: `k${reads.length}`, slot: 0, level: "eventual", balance: "nearest" }));
  expect((await clock.until(Promise.all(reads))).filter(({ status }) => status !== "ok")).toEqual([]);
});

it.each([
  { sender: "an edge", callsOften: false, expected: [false, false] },
  { sender: "a relay", callsOften: true, expected: [false, true] },
])("$sender asks a replica before and after its queue should have drained: $expected", async (sender) => {
  const { clock, measure, firstChoices } = setUp(undefined, times.deadlineMs, sender.callsOften);
  await measure([2_000, 0, 0], TRAVEL_MS);
  const isAsked = async () => (await firstChoices(3, "round-robin")).includes(0);
  const before = await isAsked();
  await clock.pass(2_000);
  expect([before, await isAsked()]).toEqual(sender.expected);
});

it("a read leaves a hung replica early enough for the other queues, with a short deadline", async () => {
  const { measure, replicas, send } = setUp(undefined, 1_000);
  await measure([270, 0, 270]);
  replicas.set(1, "hangs");
  const { isServed, asked } = await send("read");
  expect([isServed, asked[0]]).toEqual([true, 1]);
});

it("a bounded read does not begin its wait again after a late refusal", async () => {
  const { measure, replicas, send } = setUp();
  await measure([1_070, 1_050, 1_060]);
  replicas.set(1, { ms: 1_300, refuses: true }).set(2, "hangs");
  expect(await send("read", "round-robin", 1_000)).toMatchObject({ isServed: true, asked: [1, 2, 0] });
});

it("a follower's queue does not keep a bounded read at a leader that hangs", async () => {
  const { measure, replicas, send } = setUp();
  await measure([0, 600, 0]);
  replicas.clear();
  replicas.set(0, "hangs");
  const { asked, sentMs } = await send("read", "nearest", 0);
  expect([asked[0], sentMs[1]]).toEqual([0, times.silenceMsMin]);
});

it("the voters' queues do not keep the part of a value at a read replica that hangs", async () => {
  const { client, clock, replicas, send } = setUp("oc");
  for (const replica of [0, 1, 2]) replicas.set(replica, { ms: 1_500 });
  await send("read");
  await clock.pass(1_500);
  replicas.clear();
  replicas.set(READ_REPLICA, "hangs");
  const startMs = clock.nowMs;
  await clock.until(client.part(0, "k", "upload", 1));
  expect(clock.nowMs - startMs).toBe(times.silenceMsMin);
});
