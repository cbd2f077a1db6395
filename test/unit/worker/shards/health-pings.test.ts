// Which replicas an edge pings, and when, on the scripted cluster.

import { describe, expect, it } from "vitest";
import { slotOf } from "../../../../routing/slots.ts";
import { PING_MS } from "../../../../worker/shards/call/health-pings.ts";
import { createShardClient } from "../../../../worker/shards/client/shard-client.ts";
import { HIBERNATE_AFTER_MS } from "../../../../worker/shards/group/shard-group.ts";
import type { ClientRead } from "../../../../worker/shards/operations.ts";
import type { ReplicaPort } from "../../../../worker/shards/ports.ts";
import { connectionLost, createWorld, from, readOk, stored } from "../fake-world.ts";

const KEY = "greeting";
const STRONG: ClientRead = { key: KEY, slot: slotOf(KEY), level: "strong" };

function setUp() {
  const world = createWorld();
  const pings: number[] = [];
  /** How each replica answers pings, by its number. Other replicas answer normally. */
  const fates = new Map<number, "silence" | Error>();
  let backgrounds = 0;
  world.port.onRead = () => readOk(from(0));
  const client = createShardClient({
    ...world,
    health: {
      ping: ({ replica }) => {
        pings.push(replica);
        const fate = fates.get(replica);
        if (fate === "silence") return new Promise(() => {});
        return fate === undefined ? Promise.resolve() : Promise.reject(fate);
      },
      background: (work) => {
        backgrounds += 1;
        void work;
      },
    },
  });
  /** A strong read every 500 ms. */
  const traffic = async (durationMs: number) => {
    for (let passedMs = 0; passedMs < durationMs; passedMs += 500) {
      await client.read(STRONG);
      await world.clock.pass(500);
    }
  };
  /** Lets requests find that replica 2 is down, and waits until its first ping is due. */
  const loseReplica = async () => {
    await traffic(1_000);
    world.port.onRead = ({ replica }) =>
      replica === 2 ? connectionLost() : readOk(from(replica, replica === 0 ? "leader" : "follower"));
    for (let read = 0; read < 6; read++) await client.read({ ...STRONG, level: "eventual" });
    await world.clock.pass(PING_MS);
  };
  return { ...world, client, loseReplica, pings, fates, traffic, backgrounds: () => backgrounds };
}

describe("pings", () => {
  it("do not go to healthy replicas, however long their group is in use", async () => {
    const { traffic, pings, clock } = setUp();
    await traffic(60_000);
    expect(pings).toEqual([]);
    expect(clock.pending).toBe(0);
  });

  it("do not go out without a request, nor for the first one", async () => {
    const { client, pings, clock } = setUp();
    await client.read(STRONG);
    await clock.pass(3_600_000);
    expect(pings).toEqual([]);
    // Both timers belong to the read: its attempt's timeout, and the heartbeat for readers that would share its call.
    expect(clock.started).toBe(2);
  });

  it("start the followers once for the writes that find a group hibernated", async () => {
    const { client, port, pings, clock } = setUp();
    port.onWrite = () => ({ status: "ok", outcome: { kind: "deleted", existed: true }, from: from(0), clockMs: 0 });
    const write = () => client.write({ kind: "delete", key: KEY, slot: STRONG.slot });
    await Promise.all([write(), write()]);
    for (const _ of [1, 2]) {
      await clock.pass(HIBERNATE_AFTER_MS - 1);
      await write();
    }
    expect(pings).toEqual([1, 2]);
    await clock.pass(HIBERNATE_AFTER_MS);
    await write();
    expect(pings).toEqual([1, 2, 1, 2]);
  });

  it("do not start a follower that has just answered a quorum read", async () => {
    const { client, port, pings } = setUp();
    const result = { items: [{ kind: "entry" }], isPending: false, voters: ["0", "1", "2"], clockMs: 0 } as const;
    const quorumRead: ReplicaPort["quorumRead"] = async ({ replica }) => {
      if (replica === 2) return new Promise(() => {});
      const state = { status: "ok", role: "follower", term: 1, last: { term: 1, index: 1 }, askLeaderMs: 0 } as const;
      return { ...state, member: String(replica), result: { ...result, from: from(replica, "follower") } };
    };
    Object.assign(port, { quorumRead });
    port.onWrite = () => ({ status: "ok", outcome: { kind: "deleted", existed: true }, from: from(0), clockMs: 0 });
    expect(await client.read(STRONG)).toMatchObject({ from: { role: "follower" } });
    await client.write({ kind: "delete", key: KEY, slot: STRONG.slot });
    expect(pings).toEqual([]);
  });

  it("do not delay the request that triggers them, and leave no timer behind", async () => {
    const { client, pings, loseReplica, clock, fates, backgrounds } = setUp();
    await loseReplica();
    fates.set(2, "silence");
    expect(await client.read(STRONG)).toMatchObject({ status: "ok" });
    expect(pings).toEqual([2]);
    expect(backgrounds()).toBe(1);
    await clock.pass(PING_MS);
    expect(clock.pending).toBe(0);
  });

  it.for([connectionLost(), "silence"] as const)(
    "go on while a replica is down (%s), and end once it is up",
    async (fate) => {
      const { client, traffic, loseReplica, pings, fates } = setUp();
      await loseReplica();
      fates.set(2, fate);
      await traffic(10 * PING_MS);
      expect(new Set(pings)).toEqual(new Set([2]));
      expect(pings.length).toBeGreaterThanOrEqual(2);
      expect(pings.length).toBeLessThanOrEqual(10);
      fates.clear();
      await traffic(10_000);
      expect(client.breakers().filter(({ state }) => state !== "closed")).toEqual([]);
      pings.length = 0;
      await traffic(10_000);
      expect(pings).toEqual([]);
    },
  );

  it("race: go out between the rounds of a write that cannot be repeated, so that it finds a leader that is back", async () => {
    const { client, port, clock, fates } = setUp();
    // Replica 2 is cut off, and knows no leader. The edge cannot reach the others for a while.
    const cutOff = { status: "not_leader", term: 1 } as const;
    port.onRead = ({ replica }) => (replica === 2 ? cutOff : connectionLost());
    for (const replica of [0, 1]) fates.set(replica, connectionLost());
    await clock.until(client.read(STRONG));
    port.onWrite = ({ replica }) => (replica === 2 ? cutOff : stored(from(replica, "leader", 2)));
    const writing = client.write({ kind: "increment", key: KEY, slot: STRONG.slot, by: "1" });
    await clock.pass(0);
    expect(port.asked("write")).toEqual([2]);
    fates.clear();
    expect(await clock.until(writing)).toMatchObject({ status: "ok" });
  });

  it("that the platform sheds do not count against the replica", async () => {
    const { traffic, loseReplica, fates, pings } = setUp();
    await loseReplica();
    fates.set(2, Object.assign(new Error("busy"), { overloaded: true }));
    await traffic(10 * PING_MS);
    // Each failure would double the breaker's cooldown.
    expect(pings).toHaveLength(10);
  });
});
