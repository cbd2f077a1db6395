// An edge far away from its replicas: their answers are slow, but none of them counts as dead.

import { describe, expect, it } from "vitest";
import type { KeyMutation } from "../../../../durable/store/command.ts";
import type { ReadReply, WriteReply, WriteRequest } from "../../../../durable/wire/protocol.ts";
import { LEARN_EVERY_MS } from "../../../../routing/balancing/follower-lag.ts";
import type { Region } from "../../../../routing/regions/region.ts";
import { slotOf } from "../../../../routing/slots.ts";
import { quorumSize } from "../../../../routing/topology/quorum.ts";
import { buildTopology } from "../../../../routing/topology/topology.ts";
import { createShardClient, SHARD_CLIENT_DEFAULTS } from "../../../../worker/shards/client/shard-client.ts";
import type { ClientRead } from "../../../../worker/shards/operations.ts";
import { delayBetweenMs } from "../../../simulation/far-worlds.ts";
import { CLUSTER, createWorld, from, readOk, stored } from "../fake-world.ts";

const REGIONS: readonly Region[] = ["weur", "enam", "wnam", "apac", "sam", "oc"];
const KEY = "greeting";
const SLOT = slotOf(KEY);
const DELETE: KeyMutation = { kind: "delete", key: KEY, slot: SLOT };
const REPEATABLE: KeyMutation = { ...DELETE, idempotency: { id: "once", fingerprint: "f" } };
const EVENTUAL: ClientRead = { key: KEY, slot: SLOT, level: "eventual" };

/**
 * Replica 0 leads. Each answer takes a network round trip, and that to a write one more between the leader and its
 * nearest majority.
 */
function setUp(region: Region, regions: readonly Region[], jitterMs = 10) {
  const world = createWorld(buildTopology({ ...CLUSTER, regions }));
  const { clock, port } = world;
  const [home = region] = regions;
  const agreeMs = regions.map((there) => 2 * delayBetweenMs(home, there)).sort((a, b) => a - b)[quorumSize(3) - 1] ?? 0;
  const late = <T>(replica: number, answer: T, ms = 0): Promise<T> => {
    const tripMs = 2 * delayBetweenMs(region, regions[replica] ?? region);
    return new Promise((resolve) => clock.after(tripMs + ms + jitterMs, () => resolve(answer)));
  };
  port.onRead = ({ replica }, { level }) => {
    if (replica === 0) return late<ReadReply>(0, readOk(from(0)));
    const isTooOld = level === "bounded";
    return late<ReadReply>(
      replica,
      isTooOld ? { status: "not_leader", leader: 0, term: 1 } : readOk(from(replica, "follower"), { level }),
    );
  };
  port.onWrite = () => late<WriteReply>(0, stored(from(0)), agreeMs);
  return { ...world, client: createShardClient({ ...world, region: () => region }) };
}

const GROUPS = REGIONS.flatMap((edge) => REGIONS.map((home) => ({ edge, home })));

describe("a leader that is far away", () => {
  it.each(GROUPS)("in $home is not suspected by an edge in $edge, from the first call on", async ({ edge, home }) => {
    const others = REGIONS.filter((region) => region !== home);
    for (const regions of [
      [home, ...others.slice(0, 2)],
      [home, ...others.slice(-2)],
    ]) {
      const { client, port, clock } = setUp(edge, regions);
      for (let call = 0; call < 30; call++) {
        const write = client.write(DELETE);
        const read = client.read({ ...EVENTUAL, level: call % 2 === 0 ? "strong" : "eventual" });
        await clock.pass(1_000);
        expect([(await write).status, (await read).status]).toEqual(["ok", "ok"]);
      }
      expect(port.checks).toEqual([]);
      // Each request has asked one replica, once.
      expect([port.asked("write").length, port.asked("read").length]).toEqual([30, 30]);
      expect(client.breakers().map(({ state }) => state)).toEqual(["closed", "closed", "closed"]);
    }
  });

  it("gets the time for an election if its group is spread over regions and may be hibernated", async () => {
    const { client, port, clock } = setUp("weur", ["weur", "enam", "apac"]);
    const electionMs = 3 * 2 * delayBetweenMs("weur", "enam") + 50;
    port.onRead = () => new Promise((resolve) => clock.after(electionMs, () => resolve(readOk(from(0)))));
    const reads = [
      client.read({ ...EVENTUAL, level: "strong" }),
      client.read({ ...EVENTUAL, level: "bounded", boundMs: 1_000 }),
    ];
    await clock.pass(1_000);
    await Promise.all(reads);
    expect(port.asked("read")).toHaveLength(2);
    expect(port.checks).toEqual([]);
  });

  it("gets as much time as its answers take if this edge does not know its own region", async () => {
    const { port, clock, ...world } = setUp("weur", ["oc", "oc", "oc"], 500);
    const client = createShardClient({ ...world, port });
    for (let call = 0; call < 20; call++) {
      void client.write(REPEATABLE);
      await clock.pass(1_000);
    }
    // Only the first calls could be mistaken for silence.
    expect(port.calls.filter(({ replica, atMs }) => replica !== 0 && atMs > clock.nowMs - 15_000)).toEqual([]);
  });

  it("always gets one more round trip to its majority, however steady its answers were", async () => {
    const { client, port, clock } = setUp("weur", ["oc", "sam", "apac"], 0);
    const { onRead, onWrite } = port;
    const ask = async () => {
      void client.write(DELETE);
      void client.read({ ...EVENTUAL, level: "strong" });
      await clock.pass(450);
    };
    for (let call = 0; call < 60; call++) await ask();
    // A write waits for the write before it, and a read for a new lease.
    const later = <T>(answer: () => T) =>
      new Promise<Awaited<T>>((resolve) =>
        clock.after(2 * delayBetweenMs("oc", "apac") - 1, () => resolve(answer() as Awaited<T>)),
      );
    port.onWrite = (to, request) => later(() => onWrite(to, request) as Promise<WriteReply>);
    port.onRead = (to, request) => later(() => onRead(to, request) as Promise<ReadReply>);
    await ask();
    await clock.pass(1_000);
    expect(port.checks).toEqual([]);
  });

  it("gets as its deadline for a write the edge's remaining time, less the round trip", async () => {
    const { client, port, clock } = setUp("weur", ["oc", "oc", "oc"], 0);
    for (let call = 0; call < 30; call++) {
      void client.read(EVENTUAL);
      void client.write(DELETE);
      await clock.pass(400);
    }
    const last = port.calls.findLast(({ kind }) => kind === "write");
    const { attemptMs } = SHARD_CLIENT_DEFAULTS;
    const request = last?.request as WriteRequest | undefined;
    expect(request?.deadlineMs).toBeLessThanOrEqual(attemptMs - 2 * delayBetweenMs("weur", "oc"));
  });
});

describe("a neighbour", () => {
  it("is suspected after the shortest silence, however far its group is spread and however long no request came", async () => {
    const { client, port, clock } = setUp("weur", ["weur", "weur", "oc"], 1);
    for (let call = 0; call < 20; call++) {
      void client.write(DELETE);
      await clock.pass(100);
    }
    await clock.pass(60_000);
    port.onWrite = () => "silence";
    void client.write(REPEATABLE);
    await clock.pass(SHARD_CLIENT_DEFAULTS.silenceMsMin - 1);
    expect(port.checks).toEqual([]);
    await clock.pass(1);
    expect(port.checks).toEqual([1]);
  });
});

describe("the first write after a pause", () => {
  it("that cannot be repeated waits until the deadline, because a busy machine starts a sleeping group slowly", async () => {
    const { client, port, clock } = setUp("weur", ["weur", "weur", "weur"]);
    for (const idleMs of [0, 45_000]) {
      await clock.pass(idleMs);
      port.onWrite = () => new Promise((resolve) => clock.after(4_000, () => resolve(stored(from(0)))));
      const write = client.write(DELETE);
      await clock.pass(4_000);
      expect(await write).toMatchObject({ status: "ok" });
    }
  });
});

describe("an answer that had to wait for an election", () => {
  it("does not count as a measure of how long answers take", async () => {
    const { client, port, clock } = setUp("weur", ["weur", "weur", "weur"], 0);
    void client.write(DELETE);
    await clock.pass(100);
    port.onWrite = () => new Promise((resolve) => clock.after(900, () => resolve(stored({ ...from(0), term: 2 }))));
    void client.write(DELETE);
    await clock.pass(1_000);
    port.onWrite = () => stored({ ...from(0), term: 2 });
    void client.write(DELETE);
    await clock.pass(1_000);
    port.onWrite = () => "silence";
    port.calls.length = 0;
    void client.write(REPEATABLE);
    await clock.pass(SHARD_CLIENT_DEFAULTS.silenceMsMin);
    expect(port.checks).toEqual([1]);
  });
});

describe("a read with a bound", () => {
  const bounded = (boundMs: number): ClientRead => ({ ...EVENTUAL, level: "bounded", boundMs });

  it("that is shorter than the round trip between leader and follower goes to the leader at once", async () => {
    const { client, port, clock } = setUp("enam", ["weur", "enam", "enam"]);
    for (let read = 0; read < 9; read++) {
      void client.read(bounded(50));
      await clock.pass(500);
    }
    expect(port.asked("read")).toEqual(new Array(9).fill(0));
  });

  it("that followers have refused goes to the leader at once, except for an occasional try", async () => {
    const { client, port, clock } = setUp("enam", ["weur", "enam", "enam"]);
    for (let read = 0; read < 60; read++) {
      void client.read(bounded(150));
      await clock.pass(LEARN_EVERY_MS / 20);
    }
    expect(port.asked("read").filter((replica) => replica !== 0).length).toBeLessThanOrEqual(2 * (1 + 3));
  });

  it("tests each follower that has refused with only one of many concurrent reads", async () => {
    const { client, port, clock } = setUp("enam", ["weur", "enam", "enam"]);
    const askedFollowers = () => port.asked("read").filter((replica) => replica !== 0).length;
    for (let read = 0; read < 19; read++) {
      void client.read(bounded(150));
      await clock.pass(LEARN_EVERY_MS / 20);
    }
    await clock.pass(LEARN_EVERY_MS / 5);
    const before = askedFollowers();
    for (let read = 0; read < 8; read++) void client.read({ ...bounded(150), key: `${EVENTUAL.key}${read}` });
    await clock.pass(500);
    expect(askedFollowers() - before).toBeGreaterThan(0);
    // One read for each of the two followers, which may then try the other one too.
    expect(askedFollowers() - before).toBeLessThanOrEqual(2 * 2);
  });

  it("that followers can serve is served by them", async () => {
    const { client, port, clock } = setUp("enam", ["weur", "enam", "enam"]);
    port.onRead = ({ replica }, { level }) => readOk(from(replica, replica === 0 ? "leader" : "follower"), { level });
    for (let read = 0; read < 9; read++) {
      void client.read(bounded(1_000));
      await clock.pass(100);
    }
    expect(port.asked("read").filter((replica) => replica === 0).length).toBeLessThanOrEqual(3);
  });
});

describe.each<ClientRead>([EVENTUAL, { ...EVENTUAL, level: "bounded", boundMs: 5_000 }])(
  "a read at $level in a group of five",
  (read) => {
    it.each([
      { does: "asks another follower after one redirect", lagging: [4], asked: [4, 3] },
      { does: "asks the leader after two redirects", lagging: [4, 3, 2, 1], asked: [4, 3, 0] },
      {
        does: "returns to the followers if the leader is silent",
        lagging: [4, 3],
        isSilent: true,
        asked: [4, 3, 0, 2],
      },
    ])("$does", async ({ lagging, isSilent, asked }) => {
      const world = createWorld(buildTopology({ ...CLUSTER, replicas: 5 }));
      const balancer = { ...world.balancer, order: <T>(all: readonly T[]) => all.toReversed(), retain() {} };
      world.port.onRead = ({ replica }, { level }) => {
        if (replica === 0) return isSilent ? "silence" : readOk(from(0));
        if (lagging.includes(replica)) return { status: "not_leader", leader: 0, term: 1 };
        return readOk(from(replica, "follower"), { level });
      };
      const result = createShardClient({ ...world, balancer }).read(read);
      await world.clock.pass(1_000);
      expect(world.port.asked("read")).toEqual(asked);
      expect((await result).status).toBe("ok");
    });
  },
);

it("an edge whose writes meet only silence asks the Directory whether the replicas were replaced", async () => {
  const world = createWorld();
  let asked = 0;
  const client = createShardClient({ ...world, refreshTopology: async () => void asked++ });
  world.port.onWrite = () => "silence";
  const written = client.write(DELETE);
  await world.clock.pass(SHARD_CLIENT_DEFAULTS.deadlineMs);
  expect([(await written).status, asked]).toEqual(["unknown", 1]);
});

it("an edge that has lost all replicas tries the followers in turn with writes that cannot be repeated", async () => {
  const { port, clock, ...world } = createWorld();
  const balancer = { ...world.balancer, order: <T>(all: readonly T[]) => all, retain() {} };
  const client = createShardClient({ ...world, port, balancer });
  port.onWrite = () => "silence";
  for (let write = 0; write < 12; write++) {
    void client.write(DELETE);
    await clock.pass(3 * SHARD_CLIENT_DEFAULTS.deadlineMs);
  }
  expect(port.asked("write").slice(-6).join("")).toMatch(/^(121212|212121)$/);
});

it("one slow read after an idle period, such as a cold start, leaves the next write time to commit", async () => {
  const world = createWorld();
  const { clock, port } = world;
  const client = createShardClient(world);
  const read = async (latencyMs: number) => {
    port.onRead = ({ replica }) =>
      replica === 0 ? new Promise((resolve) => clock.after(latencyMs, () => resolve(readOk(from(0))))) : "silence";
    await Promise.all([client.read({ key: KEY, slot: SLOT, level: "strong" }), clock.pass(latencyMs)]);
  };
  await read(5);
  await clock.pass(60_000);
  await read(950);
  port.onWrite = () => stored(from(0));
  await client.write(DELETE);
  expect(port.onlyWrite.deadlineMs).toBeGreaterThanOrEqual(400);
});
