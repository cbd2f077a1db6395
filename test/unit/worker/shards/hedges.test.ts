// An isolate has one hedge in flight for each shard. Thousands of isolates would otherwise triple the calls to a slow shard.

import { describe, expect, it } from "vitest";
import type { KeyMutation } from "../../../../durable/store/command.ts";
import type { ReadReply } from "../../../../durable/wire/protocol.ts";
import { buildTopology } from "../../../../routing/topology/topology.ts";
import { createShardClient, SHARD_CLIENT_DEFAULTS as times } from "../../../../worker/shards/client/shard-client.ts";
import { HEDGE_PLACE_MS, HIBERNATE_AFTER_MS } from "../../../../worker/shards/group/shard-group.ts";
import { MEMORY_MS } from "../../../../worker/shards/limit/window.ts";
import type { ClientRead } from "../../../../worker/shards/operations.ts";
import { CLUSTER, connectionLost, createWorld, from, readOk, stored } from "../fake-world.ts";

const TWO_SHARDS = buildTopology({ ...CLUSTER, shards: 2 });
const WRITE: KeyMutation = { kind: "delete", key: "k", slot: 0, idempotency: { id: "once", fingerprint: "f" } };
const OVERLOADED = { status: "overloaded", retryAfterMs: 1_000 } as const;

/** All weaker reads ask replica 0 first, and then 1 and 2. */
function setUp(topology = buildTopology(CLUSTER)) {
  const world = createWorld(topology);
  // Only the pings that wake the followers for a first write are answered, so no attempt counts as lost.
  const startMs = world.clock.nowMs;
  const pinged: number[] = [];
  const ping = ({ replica }: { replica: number }) => {
    pinged.push(replica);
    return world.clock.nowMs === startMs ? Promise.resolve() : new Promise<void>(() => {});
  };
  const health = { ping, background() {} };
  const client = createShardClient({ ...world, health });
  const statuses: string[] = [];
  let reads = 0;
  /** Each read has a key of its own, because strong reads of one key would share calls. */
  const read = (count: number, given: Partial<ClientRead> = {}) => {
    for (let at = 0; at < count; at++)
      void client
        .read({ key: `k${reads++}`, slot: 0, level: "eventual", balance: "nearest", ...given })
        .then(({ status }) => statuses.push(status));
  };
  const delayed = <Reply>(ms: number, reply: Reply) =>
    new Promise<Reply>((resolve) => world.clock.after(ms, () => resolve(reply)));
  world.port.onRead = () => "silence";
  return { ...world, client, read, delayed, statuses, pinged, calls: () => world.port.calls.length };
}

const served = (replica: number): ReadReply => readOk(from(replica, "follower"));

describe("the place for hedges", () => {
  it.each(["eventual", "strong"] as const)("is taken by one of many %s reads behind a queue", async (level) => {
    const { read, clock, calls } = setUp();
    read(10, { level });
    await clock.pass(HEDGE_PLACE_MS - 1);
    expect(calls()).toBe(11);
  });

  it("exists for each shard", async () => {
    const { read, clock, calls } = setUp(TWO_SHARDS);
    for (const shard of [0, 1]) read(5, { slot: TWO_SHARDS.slots.indexOf(shard) });
    await clock.pass(HEDGE_PLACE_MS - 1);
    expect(calls()).toBe(12);
  });

  it("is also needed beside expired attempts, and an unanswered hedge gives it up within two seconds", async () => {
    const { read, clock, calls } = setUp();
    read(10);
    await clock.pass(2 * HEDGE_PLACE_MS + 2 * times.backoffMaxMs);
    expect(calls()).toBe(12);
  });

  it("stays taken when the topology changes", async () => {
    const { read, clock, calls, topology } = setUp();
    read(1);
    await clock.pass(times.hedgeAfterMs);
    expect(topology.maybeInstall({ ...topology.view.topology, epoch: 1 })).toBe(true);
    read(1);
    await clock.pass(HEDGE_PLACE_MS / 2);
    expect(calls()).toBe(3);
  });

  it("race: is free when the hedge's request has ended, although the hedge gets no reply", async () => {
    const { read, delayed, clock, port, statuses } = setUp();
    port.onRead = ({ replica }) => (replica === 0 ? delayed(80, served(0)) : "silence");
    read(1);
    await clock.pass(100);
    port.onRead = ({ replica }) => (replica === 0 ? "silence" : served(replica));
    read(1);
    await clock.pass(100);
    expect(statuses).toEqual(["ok", "ok"]);
  });

  it("is free when the hedge is refused, and a refusal for overload lets no further hedge pass", async () => {
    const { read, delayed, clock, port } = setUp();
    let [open, openMax] = [0, 0];
    port.onRead = ({ replica }) => {
      if (replica === 0) return "silence";
      openMax = Math.max(openMax, ++open);
      return delayed(20, OVERLOADED).finally(() => open--);
    };
    read(10);
    await clock.pass(400);
    expect(port.asked("read").filter((replica) => replica !== 0).length).toBeGreaterThan(2);
    expect(openMax).toBe(1);
  });

  it("is still needed after the clock was set back", async () => {
    const { read, clock, port, calls } = setUp();
    port.onRead = ({ replica }) => served(replica);
    read(3, { balance: "round-robin" });
    await clock.pass(0);
    clock.nowMs -= 60_000;
    port.onRead = () => "silence";
    read(10);
    await clock.pass(HEDGE_PLACE_MS / 2);
    expect(calls()).toBe(3 + 11);
  });

  it("is needed by a retry after an error", async () => {
    const { read, clock, port, calls } = setUp();
    let fail = () => {};
    port.onRead = () => new Promise((_, reject) => (fail = () => reject(connectionLost())));
    read(1);
    const failFirst = fail;
    await clock.pass(times.hedgeAfterMs);
    failFirst();
    await clock.pass(HEDGE_PLACE_MS / 2);
    expect(calls()).toBe(2);
  });
});

describe("an attempt does not wait for that place", () => {
  it("at a replica that has promptly answered a later call, so that 300 reads pass a hung replica together", async () => {
    const { read, delayed, clock, port, statuses } = setUp();
    port.onRead = ({ replica }) => (replica === 0 ? "silence" : delayed(20, served(replica)));
    read(300);
    await clock.pass(times.hedgeAfterMs + times.backoffMaxMs + 20);
    expect(statuses).toEqual(Array(300).fill("ok"));
  });

  it("but it does wait at a replica whose answer has come from a queue", async () => {
    const { read, delayed, clock, port, calls } = setUp();
    port.onRead = ({ replica }) => (replica === 0 ? "silence" : delayed(800, served(replica)));
    read(10);
    await clock.pass(990);
    expect(calls()).toBe(12);
  });

  it("if it follows a redirect", async () => {
    const { read, delayed, clock, port } = setUp();
    port.onRead = ({ replica }) => (replica === 0 ? delayed(100, { status: "not_leader", term: 1 }) : "silence");
    read(1);
    await clock.pass(100);
    expect(port.asked("read").toSorted()).toEqual([0, 1, 2]);
  });

  it("if it is the first at the leader of a term", async () => {
    const { client, delayed, clock, port } = setUp();
    // The answers are slow, so none of them shows that a replica has no queue.
    let leader: number | undefined;
    port.onWrite = ({ replica }) => {
      if (replica === 0) return "silence";
      leader ??= 3 - replica;
      return delayed(
        800,
        replica === leader ? stored(from(leader, "leader", 2)) : ({ status: "not_leader", leader, term: 2 } as const),
      );
    };
    const writes = Array.from({ length: 10 }, () => client.write(WRITE));
    await clock.pass(times.silenceMsMin + 800 + times.backoffMaxMs);
    expect(port.asked("write").filter((replica) => replica === leader)).toHaveLength(10);
    await clock.pass(800);
    expect(await Promise.all(writes)).toMatchObject(Array(10).fill({ status: "ok" }));
  });
});

it("50 reads pass two hung replicas of three in little more than two seconds", async () => {
  const { read, clock, port, statuses } = setUp();
  port.onRead = ({ replica }) => (replica === 2 ? served(2) : "silence");
  read(50);
  await clock.pass(2 * HEDGE_PLACE_MS + 4 * times.backoffMaxMs);
  expect(statuses).toEqual(Array(50).fill("ok"));
});

it("reads that wait for the place skip a second hung replica, once the third has promptly answered a later call", async () => {
  const { read, clock, port, statuses } = setUp();
  port.onRead = ({ replica }) => served(replica);
  read(2, { balance: "round-robin" });
  await clock.pass(0);
  port.onRead = ({ replica }) => (replica === 2 ? served(2) : "silence");
  read(10);
  await clock.pass(2 * times.hedgeAfterMs);
  read(1, { balance: "round-robin" });
  expect(port.asked("read").slice(-2)).toEqual([1, 2]);
  // The waiting reads look for the place once in this time.
  await clock.pass(times.backoffMaxMs - times.hedgeAfterMs / 2);
  expect(statuses).toEqual(Array(13).fill("ok"));
});

it.each([
  ["one ping if the shard has not served this isolate for a while", HIBERNATE_AFTER_MS, [2]],
  ["no ping if the shard has just served this isolate", 0, []],
  ["no ping from a new isolate", undefined, []],
])("after a late hedge, the remaining replica gets %s", async (_, idleMs, expected) => {
  const { read, clock, port, pinged } = setUp();
  if (idleMs !== undefined) {
    port.onRead = ({ replica }) => served(replica);
    read(1);
    await clock.pass(0);
    await clock.pass(idleMs);
  }
  port.onRead = () => "silence";
  read(10);
  await clock.pass(HEDGE_PLACE_MS / 2);
  expect(pinged).toEqual(expected);
});

describe("a replica that hangs", () => {
  const BATCH = [
    { kind: "get", key: "a", slot: 0 },
    { kind: "get", key: "b", slot: 0 },
  ] as const;
  const WEAK = { level: "eventual", balance: "nearest" } as const;

  /** Returns the time from a request's first call to its hedge, which leaves `idleMs` after a reply with `mark`. */
  async function hedgeDelayMs(request: "batch" | "read", mark: { busyHeldMs?: number }, idleMs = 0) {
    const { client, clock, port } = setUp();
    port.onRead = ({ replica }) => ({ ...served(replica), ...mark });
    await clock.until(client.read({ key: "first", slot: 0, ...WEAK }));
    await clock.pass(idleMs);
    const sentMs: number[] = [];
    port.onRead = port.onBatch = () => {
      sentMs.push(clock.nowMs);
      return "silence" as const;
    };
    void (request === "batch" ? client.batch(BATCH, WEAK) : client.read({ key: "k", slot: 0, ...WEAK }));
    await clock.pass(times.deadlineMs);
    return (sentMs[1] ?? Number.POSITIVE_INFINITY) - (sentMs[0] ?? 0);
  }

  it("causes an early hedge of a batch, unless it has lately been busy", async () => {
    expect(await hedgeDelayMs("batch", {})).toBe(times.hedgeAfterMs);
    expect(await hedgeDelayMs("batch", { busyHeldMs: 0 }, MEMORY_MS)).toBe(await hedgeDelayMs("batch", {}, MEMORY_MS));
  });

  it("causes a hedge of a batch only once it counts as silent, if it has lately been busy", async () => {
    const delayMs = await hedgeDelayMs("batch", { busyHeldMs: 0 });
    expect(delayMs).toBeGreaterThanOrEqual(times.silenceMsMin);
    expect(delayMs).toBeLessThan(times.attemptMs);
  });

  it("causes an early hedge of a read of one key, even if it has lately been busy", async () => {
    expect(await hedgeDelayMs("read", { busyHeldMs: 0 })).toBeLessThanOrEqual(times.hedgeAfterMs);
  });
});
