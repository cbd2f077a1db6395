// Namespaces that are read everywhere: a read replica answers their strong reads under a lease, and no reply shows a
// write before every holder of a lease has it.

import { describe, expect, test } from "vitest";
import type { PutMutation } from "../../../durable/store/command.ts";
import { type BatchReply, PROTOCOL_VERSION, type ReadReply, type WriteReply } from "../../../durable/wire/protocol.ts";
import { slotOf } from "../../../routing/slots.ts";
import { READ_LEASE_MS } from "../../../settings/read-lease.ts";
import { type Host, restarted, ShardGroup, textIn } from "./shard-group.ts";

const EVERYWHERE = new Map([["", { reads: "everywhere" as const }]]);
const ONE_WAY_MS = 40;

interface Scene {
  readonly group: ShardGroup;
  readonly leader: Host;
  readonly near: Host;
  readonly far: Host;
}

/** A group that holds `key: first`, and two read replicas that have answered a strong read. */
async function scene(requestsPerSecondMax?: number): Promise<Scene> {
  const group = new ShardGroup({ storage: { storageBytesMax: Number.POSITIVE_INFINITY, namespaces: EVERYWHERE } });
  group.requestsPerSecondMax = requestsPerSecondMax;
  restarted(group.host(0));
  const leader = await group.lead(0);
  await group.clock.until(leader.put("key", "first"));
  const [near, far] = [group.startReadReplica("oc"), group.startReadReplica("apac")];
  group.network.oneWayMs = ONE_WAY_MS;
  const all = { group, leader, near, far };
  for (const reader of [near, far]) expect(textIn(await read(all, reader))).toBe("first");
  return all;
}

function read({ group }: Scene, from: Host): Promise<ReadReply> {
  return group.clock.until(Promise.resolve(from.read("key", "strong") as ReadReply | Promise<ReadReply>));
}

/** Reads the key in a batch. */
function readTogether({ group }: Scene, from: Host, level: "strong" | "eventual" = "strong"): Promise<BatchReply> {
  const operations = [{ kind: "get", slot: slotOf("key"), key: "key" }] as const;
  const header = { v: PROTOCOL_VERSION, to: from.name, epoch: 0, level, deadlineMs: 2_000 } as const;
  return group.clock.until(from.replica.batch({ ...header, operations }));
}

/** Resolves with the reply and how long it took. */
async function timed<T>({ group }: Scene, reply: Promise<T>): Promise<{ readonly reply: T; readonly tookMs: number }> {
  const startMs = group.clock.nowMs;
  return { reply: await group.clock.until(reply), tookMs: group.clock.nowMs - startMs };
}

test("a read replica answers strong reads from memory", async () => {
  const all = await scene();
  const { near } = all;
  for (let n = 0; n < 100; n++) expect(near.read("key", "strong")).toMatchObject({ status: "ok", level: "strong" });
  expect(await readTogether(all, near)).toMatchObject({ status: "ok", level: "strong" });
});

test("no voter gives a quorum read a result, because a lease holder may still show an older value", async () => {
  const { group } = await scene();
  for (const { name, replica } of group.hosts) {
    const keys = [{ slot: slotOf("key"), key: "key" }];
    const reply = replica.quorumRead({ v: PROTOCOL_VERSION, to: name, epoch: 0, keys, valueBytesMax: 100 });
    expect(reply).toMatchObject({ status: "ok", result: undefined });
  }
});

test("a read replica grants no right to load a value, although it answers strong reads", async () => {
  const { group, near } = await scene();
  const wish = { slot: slotOf("missing"), key: "missing", leaseMs: 1_000, waitMs: 0, isEarly: false, holder: "h" };
  const reply = near.replica.fill({ v: PROTOCOL_VERSION, to: near.name, epoch: 0, ...wish });
  expect(await group.clock.until(reply)).toMatchObject({ status: "not_leader", leader: 0 });
});

test("a lease is renewed before it ends, so that no later read waits", async () => {
  const { group, near } = await scene();
  for (let n = 0; n < 100; n++) {
    await group.clock.pass(100);
    expect(near.read("key", "strong")).toMatchObject({ status: "ok" });
  }
});

test("a write is acknowledged once both read replicas have it, and then both show it", async () => {
  const all = await scene();
  const { tookMs } = await timed(all, all.leader.put("key", "second"));
  expect(tookMs).toBeGreaterThanOrEqual(4 * ONE_WAY_MS);
  for (const reader of [all.near, all.far]) expect(textIn(await read(all, reader))).toBe("second");
});

test.each(["leader", "near"] as const)("the %s shows no write that another holder lacks", async (first) => {
  const all = await scene();
  all.group.network.fault(all.far.member, "silent");
  const written = all.leader.put("key", "second");
  await all.group.clock.pass(3 * ONE_WAY_MS);
  const seen = timed(all, Promise.resolve(all[first].read("key", "strong")));
  // The read replica that is cut off goes on with its lease.
  expect(textIn(await read(all, all.far))).toBe("first");
  const { reply, tookMs } = await seen;
  expect(textIn(reply)).toBe("second");
  expect(tookMs).toBeGreaterThan(READ_LEASE_MS / 2);
  expect(await all.group.clock.until(written)).toMatchObject({ status: "ok" });
});

test("a holder that is cut off delays one write, and stops answering before that write is shown", async () => {
  const all = await scene();
  all.group.network.fault(all.far.member, "silent");
  const first = await timed<WriteReply>(all, all.leader.put("key", "second"));
  expect(first.reply.status).toBe("ok");
  expect(first.tookMs).toBeLessThanOrEqual(2_100);
  expect(await read(all, all.far)).toMatchObject({ status: "not_leader" });
  const next = await timed(all, all.leader.put("key", "third"));
  expect(next.tookMs).toBeLessThan(READ_LEASE_MS / 2);
});

describe.each(["strong", "eventual", undefined] as const)("a replaced instance whose successor reads %s", (level) => {
  test.each(["before", "during"] as const)(
    "%s a write shows no old value after that write is acknowledged",
    async (order) => {
      const all = await scene();
      const { group, leader, near } = all;
      await read(all, near);
      const zombie = near.superseded();
      const readAtZombie = () => zombie.read(near.readRequest("key"));
      const readAtSuccessor = async () => level && (await near.read("key", level));
      if (order === "before") await group.clock.until(readAtSuccessor());
      expect(textIn(readAtZombie() as ReadReply)).toBe("first");
      const written = leader.put("key", "second");
      if (order === "during") void readAtSuccessor();
      expect(await group.clock.until(written)).toMatchObject({ status: "ok" });
      // The instance has no lease any more, so it waits for the leader or refuses.
      expect(readAtZombie()).not.toMatchObject({ status: "ok" });
    },
  );
});

test("a write waits for no read replica once clients have stopped reading there", async () => {
  const all = await scene();
  await all.group.clock.pass(2 * READ_LEASE_MS);
  const calls = all.group.network.calls.length;
  await all.group.clock.until(all.leader.put("key", "second"));
  const news = all.group.network.calls.slice(calls).filter(({ to }) => to === all.near.member);
  expect(news.length).toBeLessThanOrEqual(1);
});

test("a value that may just have expired is left to the leader's clock", async () => {
  const all = await scene();
  await all.group.clock.until(all.leader.put("key", "brief", { ttlMs: 1_000 }));
  expect(textIn(await read(all, all.near))).toBe("brief");
  await all.group.clock.pass(990 - ONE_WAY_MS * 4);
  expect(await read(all, all.near)).toMatchObject({ status: "not_leader", leader: 0 });
  expect(await readTogether(all, all.near)).toMatchObject({ status: "not_leader", leader: 0 });
});

test("keys of other namespaces are left to the leader", async () => {
  const { near } = await scene();
  const key = "\u0001other\u0001key";
  expect(near.read(key, "strong")).toMatchObject({ status: "not_leader", leader: 0 });
});

test("a weaker read does not wait for holders, even at a replica that has just started from its checkpoint", async () => {
  const { group } = await scene();
  const follower = group.host(1);
  follower.replica.storeAll();
  follower.restart();
  const reply = follower.read("key", "eventual");
  expect(follower.replica.pendingWork["replies that wait for read replicas"]).toBe(0);
  expect(reply).not.toBeInstanceOf(Promise);
});

/** Starts a write that reaches the leader and `near`, while `far` is cut off and keeps its lease. */
async function unsettledWrite(all: Scene, options: Parameters<Host["put"]>[2] = {}): Promise<void> {
  await read(all, all.far);
  all.group.network.fault(all.far.member, "silent");
  void all.leader.put("key", "second", options);
  await all.group.clock.pass(3 * ONE_WAY_MS);
}

/** Checks that `far` no longer shows the old value once `shown` has resolved. */
async function expectSettledAfter(all: Scene, shown: unknown): Promise<void> {
  expect(await all.group.clock.until(Promise.resolve(shown))).toMatchObject({ status: "ok" });
  expect(await read(all, all.far)).toMatchObject({ status: "not_leader" });
}

const COLD_REPLICAS = {
  new: ({ group }: Scene) => group.startReadReplica("enam"),
  restarted: ({ near }: Scene) => restarted(near),
};

describe.each(["new", "restarted"] as const)("a %s read replica", (kind) => {
  test("shows no write in its first read that another holder lacks", async () => {
    const all = await scene();
    await unsettledWrite(all);
    await expectSettledAfter(all, COLD_REPLICAS[kind](all).read("key", "strong"));
  });

  test("shows no such write in its first batch", async () => {
    const all = await scene();
    await unsettledWrite(all);
    await expectSettledAfter(all, readTogether(all, COLD_REPLICAS[kind](all)));
  });

  test("does not hold back a weaker batch", async () => {
    const all = await scene();
    await unsettledWrite(all);
    const { reply, tookMs } = await timed(all, readTogether(all, COLD_REPLICAS[kind](all), "eventual"));
    expect(reply).toMatchObject({ status: "ok", level: "eventual" });
    expect(tookMs).toBeLessThan(READ_LEASE_MS / 2);
  });
});

describe("an overloaded leader acknowledges a repeated write only when every holder has it", () => {
  const idempotency = { id: "id", fingerprint: "fingerprint" };

  async function overloaded(): Promise<Scene> {
    const all = await scene(20);
    await unsettledWrite(all, { idempotency });
    for (let n = 0; n < 100; n++) void all.leader.read("other", "eventual");
    expect(all.leader.read("other", "eventual")).toMatchObject({ status: "overloaded" });
    return all;
  }

  test("alone", async () => {
    const all = await overloaded();
    await expectSettledAfter(all, all.leader.put("key", "second", { idempotency }));
  });

  test("in a batch", async () => {
    const all = await overloaded();
    const { mutation, ...header } = all.leader.putRequest("key", "second", { idempotency });
    const operations = [mutation as PutMutation];
    await expectSettledAfter(all, all.leader.replica.batch({ ...header, level: "strong", operations }));
  });
});

test("a transaction shows no write that another holder lacks, whichever of its keys has it", async () => {
  const all = await scene();
  await unsettledWrite(all);
  const first = { slot: slotOf("other"), key: "other" };
  const onSuccess = [first, { slot: slotOf("key"), key: "key" }].map((target) => ({ kind: "get" as const, ...target }));
  const mutation = { kind: "transaction", ...first, compare: [], onSuccess, onFailure: [] } as const;
  await expectSettledAfter(all, all.leader.replica.write({ ...all.leader.putRequest("other", ""), mutation }));
});
