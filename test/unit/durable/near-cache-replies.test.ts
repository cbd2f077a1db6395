// What the replicas of a group tell near caches, and what they learn from them.

import { assert, expect, onTestFinished, test, vi } from "vitest";
import { EvictionPolicy } from "../../../durable/store/eviction/policy.ts";
import type { ReadRequest } from "../../../durable/wire/protocol.ts";
import { vouchesFor } from "../../../durable/wire/recent-changes.ts";
import { slotOf } from "../../../routing/slots.ts";
import { type Host, restarted, ShardGroup } from "./shard-group.ts";
import { headerFor, Shards } from "./transactions/shards.ts";

const nearCache = { since: 0 };

async function read(host: Host, key: string, options: Partial<ReadRequest> = {}) {
  const reply = await host.group.clock.until(host.read(key, "eventual", { nearCache, ...options }));
  assert(reply.status === "ok");
  return reply;
}

/** Returns the list of a bounded read, which is also the position of the key's entry. */
async function cached(host: Host, key: string) {
  const { changeList } = await read(host, key, { level: "bounded", boundMs: 1_000 });
  assert(changeList !== undefined);
  return { ...changeList, key };
}

async function scene(options?: ConstructorParameters<typeof ShardGroup>[0]) {
  const group = new ShardGroup(options);
  const leader = await group.lead(0);
  await group.clock.until(leader.put("k", "v"));
  await group.clock.pass(200);
  return { group, leader, follower: group.host(1), reader: group.startReadReplica("oc") };
}

test("only a near cache gets the fields, with reads and with batches", async () => {
  const { leader } = await scene();
  expect(await read(leader, "k", { nearCache: undefined })).not.toHaveProperty("changeList");
  const { changeList, staleMs } = await read(leader, "k");
  expect(changeList?.hashes).toHaveLength(1);
  const operations = [{ kind: "get", slot: slotOf("k"), key: "k" }] as const;
  const batch = await leader.replica.batch({ ...headerFor(leader), level: "eventual", operations, nearCache });
  expect(batch).toMatchObject({ staleMs, changeList });
});

test.each(["leader", "follower", "reader"] as const)("a %s that is cut off states its staleness", async (role) => {
  const { group, [role]: host } = await scene(role === "leader" ? { regions: ["weur"] } : {});
  await cached(host, "k");
  for (const other of group.hosts) if (other !== host) other.crash();
  await group.clock.pass(400);
  expect((await read(host, "k")).staleMs).toBeGreaterThanOrEqual(400);
});

test("a reply must not be kept after a restart without a leader, or after the clock was set back", async () => {
  const { group, follower } = await scene();
  expect(await read(follower, "k")).toHaveProperty("staleMs");
  follower.clockOffsetMs = -5_000;
  expect(await read(follower, "k")).not.toHaveProperty("staleMs");
  for (const host of group.hosts) host.crash();
  expect(await read(restarted(follower), "k")).not.toHaveProperty("staleMs");
});

test("every replica vouches for the entries of another, also after hibernation", async () => {
  const { group, leader, follower, reader } = await scene();
  const rows = [await cached(leader, "k"), await cached(leader, "changed")];
  const vouchedBy = (host: Host) => cached(host, "other").then((list) => rows.map((row) => vouchesFor(list, row)));
  await group.clock.until(leader.put("changed", "v"));
  await group.clock.pass(200);
  for (const host of [follower, reader]) expect(await vouchedBy(host)).toEqual([true, false]);
  await group.clock.pass(10_000);
  group.hosts.forEach(restarted);
  expect(await vouchedBy(leader)).toEqual([true, false]);
});

test("ten renewals a second write nothing, and cost at most one call between replicas each", async () => {
  const { group, leader } = await scene({ regions: ["weur"] });
  const [entries, calls] = [leader.disk.appended.length, group.network.calls.length];
  for (let at = 0; at < 30; at++) {
    await cached(leader, "k");
    await group.clock.pass(100);
  }
  expect(leader.disk.appended).toHaveLength(entries);
  expect(group.network.calls.length - calls).toBeLessThanOrEqual(30);
});

test("no list vouches for a key of an acknowledged transaction that its shard has not finished", async () => {
  const shards = new Shards(2);
  const [a, b, other] = [shards.keyIn(0), shards.keyIn(1), shards.keyIn(1, "other")];
  const rows = [await cached(shards.at(b), b), await cached(shards.at(b), other)];
  shards.lost = ["finish"];
  await (await shards.undecided(a, b)).resume();
  const list = await cached(shards.at(b), other);
  expect(rows.map((row) => vouchesFor(list, row))).toEqual([false, true]);
  expect(await read(shards.at(b), b)).not.toHaveProperty("staleMs");
});

test("after a slot has moved, neither shard vouches for its keys, and both still vouch for their others", async () => {
  const shards = new Shards(2);
  const [a, b, other] = [shards.keyIn(0), shards.keyIn(1), shards.keyIn(0, "other")];
  await shards.values(a, b);
  const row = await cached(shards.at(a), a);
  const stayed = [await cached(shards.at(other), other), await cached(shards.at(b), b)];
  const target = await shards.move(a, b);
  expect(vouchesFor(await cached(shards.at(other), other), row)).toBe(false);
  expect(vouchesFor(await cached(target, a), row)).toBe(false);
  for (const one of stayed) expect(vouchesFor(await cached(shards.at(one.key), one.key), one)).toBe(true);
});

test.each(["follower", "reader"] as const)(
  "the leader's eviction policy learns once of reads at a %s",
  async (role) => {
    const { group, leader, [role]: host } = await scene();
    await read(host, "k", { nearCache: { since: 0, hits: [["popular", 9]] } });
    const noted = vi.spyOn(EvictionPolicy.prototype, "noteReadsElsewhere");
    onTestFinished(() => noted.mockRestore());
    await group.clock.until(leader.put("other", "v"));
    await group.clock.pass(500);
    expect(noted.mock.calls.flat()).toEqual(["k", 1, "popular", 9]);
  },
);
