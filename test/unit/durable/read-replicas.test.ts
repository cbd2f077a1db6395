// A shard's read replica: it answers reads below `strong` with the guarantees of a follower, without being a member.

import { expect, test } from "vitest";
import { READ_REPLICA_AGE_MS_MAX } from "../../../durable/shard/access/replica-reads.ts";
import { DEFAULT_CHECKPOINT_LIMITS } from "../../../durable/shard/host/checkpoint-limits.ts";
import { EARNING_MS, READS_MIN } from "../../../durable/shard/reads/region-reads.ts";
import { PROTOCOL_VERSION, type ReadReply } from "../../../durable/wire/protocol.ts";
import { slotOf } from "../../../routing/slots.ts";
import type { ReadReplicaRegions } from "../../../settings/cluster.ts";
import { range } from "./collected-shard.ts";
import { type Host, restarted, ShardGroup, T, textIn } from "./shard-group.ts";

interface Scene {
  readonly group: ShardGroup;
  readonly leader: Host;
  readonly reader: Host;
}

/** A group that is led by replica 0 and holds `key: first`, and its read replica, which nobody has asked yet. */
async function scene(checkpoints = DEFAULT_CHECKPOINT_LIMITS): Promise<Scene> {
  const group = new ShardGroup({ checkpoints });
  const leader = await group.lead(0);
  await group.clock.until(leader.put("key", "first"));
  return { group, leader, reader: group.startReadReplica("oc") };
}

async function read({ group, reader }: Scene, level: "eventual" | "bounded" | "strong", options = {}) {
  return group.clock.until(Promise.resolve(reader.read("key", level, options) as ReadReply | Promise<ReadReply>));
}

/** Number of calls between the read replica and the group while `run` runs. */
async function callsDuring({ group, reader }: Scene, run: () => Promise<unknown>): Promise<number> {
  const before = group.network.calls.length;
  await run();
  return group.network.calls.slice(before).filter(({ from, to }) => from === reader.member || to === reader.member)
    .length;
}

test("the first read takes one round trip to the leader", async () => {
  const all = await scene();
  all.group.network.oneWayMs = 40;
  const startMs = all.group.clock.nowMs;
  const reply = await read(all, "eventual");
  expect(textIn(reply)).toBe("first");
  expect(reply).toMatchObject({ level: "eventual", from: { replica: 108 } });
  expect(all.group.clock.nowMs - startMs).toBeLessThanOrEqual(85);
});

test("further reads cost no call and no wait", async () => {
  const all = await scene();
  await read(all, "eventual");
  const calls = await callsDuring(all, async () => {
    for (let n = 0; n < 100; n++) expect(all.reader.read("key", "eventual")).toMatchObject({ status: "ok" });
  });
  expect(calls).toBe(0);
});

test("a write reaches the read replica with one call", async () => {
  const all = await scene();
  await read(all, "eventual");
  const calls = await callsDuring(all, async () => {
    await all.group.clock.until(all.leader.put("key", "second"));
    await all.group.clock.pass(10 * all.group.network.oneWayMs);
    expect(textIn(await read(all, "eventual"))).toBe("second");
  });
  expect(calls).toBe(1);
});

test("a bounded read is as fresh as asked", async () => {
  const all = await scene();
  await read(all, "eventual");
  all.group.network.fault(all.reader.member, "refused");
  await all.group.clock.until(all.leader.put("key", "second"));
  await all.group.clock.pass(500);
  all.group.network.fault(all.reader.member, undefined);
  expect(textIn(await read(all, "bounded", { boundMs: 10_000 }))).toBe("first");
  expect(textIn(await read(all, "bounded", { boundMs: 400 }))).toBe("second");
});

test("an eventual read is never older than the named limit, and is refused if the leader is silent", async () => {
  const all = await scene();
  await read(all, "eventual");
  for (const { member } of all.group.hosts) all.group.network.fault(member, "silent");
  await all.group.clock.pass(READ_REPLICA_AGE_MS_MAX - 100);
  expect(await read(all, "eventual")).toMatchObject({ status: "ok" });
  await all.group.clock.pass(200);
  expect(await read(all, "eventual")).toMatchObject({ status: "not_leader" });
});

test("a strong read and a write are refused with the leader's name", async () => {
  const all = await scene();
  await read(all, "eventual");
  expect(await read(all, "strong")).toMatchObject({ status: "not_leader", leader: 0 });
  expect(await all.group.clock.until(all.reader.put("key", "x"))).toMatchObject({ status: "not_leader", leader: 0 });
});

test("it grants no fill lease", async () => {
  const all = await scene();
  await read(all, "eventual");
  const fill = { slot: slotOf("missing"), key: "missing", leaseMs: 1_000, waitMs: 0, isEarly: false, holder: "h" };
  const reply = all.reader.replica.fill({ v: PROTOCOL_VERSION, to: all.reader.name, epoch: 0, ...fill });
  expect(await all.group.clock.until(reply)).toMatchObject({ status: "not_leader", leader: 0 });
});

test("a bound below the round trip is left to the leader", async () => {
  const all = await scene();
  all.group.network.oneWayMs = 40;
  await read(all, "eventual");
  await all.group.clock.pass(100);
  expect(await read(all, "bounded", { boundMs: 50 })).toMatchObject({ status: "not_leader", leader: 0 });
  expect(await read(all, "bounded", { boundMs: 100 })).toMatchObject({ status: "ok" });
});

test("it finds the new leader after a failover", async () => {
  const all = await scene();
  await read(all, "eventual");
  all.leader.crash();
  const others = all.group.hosts.filter((host) => host !== all.leader);
  others[0]?.read("key");
  const next = await all.group.newLeader(others);
  await all.group.clock.until(next.put("key", "second"));
  await all.group.clock.pass(READ_REPLICA_AGE_MS_MAX);
  // The dead leader costs the first read its timeout.
  await read(all, "eventual");
  expect(textIn(await read(all, "eventual"))).toBe("second");
});

test("no read waits or fails if the leader of a sleeping group has died", async () => {
  const all = await scene();
  await read(all, "eventual");
  await all.group.clock.pass(T.quiesceAfterMs + 100);
  all.leader.crash();
  for (let second = 0; second < 30; second++) {
    expect(all.reader.read("key", "eventual")).toMatchObject({ status: "ok" });
    await all.group.clock.pass(1_000);
  }
});

test("a write costs a read replica nothing once no client reads there, and adds no row while one does", async () => {
  const all = await scene();
  await read(all, "eventual");
  const rows = all.reader.storage.rowsWritten;
  await all.group.clock.until(all.leader.put("key", "second"));
  await all.group.clock.pass(10);
  expect(all.reader.replica.status().appliedIndex).toBe(all.leader.replica.status().appliedIndex);
  expect(all.reader.storage.rowsWritten).toBe(rows);
  await all.group.clock.pass(READ_REPLICA_AGE_MS_MAX);
  const calls = await callsDuring(all, () => all.group.clock.until(all.leader.put("key", "third")));
  expect(calls).toBe(0);
});

const OFTEN = { ...DEFAULT_CHECKPOINT_LIMITS, dirtyKeys: 4, entriesKept: 0 };

test("it continues from its checkpoint after a restart", async () => {
  const all = await scene(OFTEN);
  await read(all, "eventual");
  for (let n = 0; n < 9; n++) await all.group.clock.until(all.leader.put(`other-${n}`, "x"));
  await all.group.clock.pass(200);
  const { checkpointIndex } = all.reader.replica.status();
  expect(checkpointIndex).toBeGreaterThan(0);
  all.reader.crash();
  all.reader.restart();
  expect(all.reader.replica.status()).toMatchObject({ appliedIndex: checkpointIndex, lastIndex: checkpointIndex });
  expect(textIn(await read(all, "eventual"))).toBe("first");
  expect(all.reader.replica.status().counters.snapshots_installed).toBe(0);
});

test("it takes a snapshot if the leader has compacted what it lacks", async () => {
  const all = await scene(OFTEN);
  for (let n = 0; n < 9; n++) await all.group.clock.until(all.leader.put(`other-${n}`, "x"));
  await all.group.clock.pass(200);
  expect(all.leader.replica.status().firstIndex).toBeGreaterThan(1);
  await read(all, "eventual");
  await all.group.clock.pass(200);
  expect(textIn(await read(all, "eventual"))).toBe("first");
  expect(all.reader.replica.status().counters.snapshots_installed).toBe(1);
});

test("a hot key makes no checkpoints, until the leader is about to leave the read replica behind", async () => {
  const all = await scene({ ...OFTEN, logBytes: 2_000, dirtyKeys: 1_000 });
  await read(all, "eventual");
  for (let n = 0; n < 60; n++) await all.group.clock.until(all.leader.put("key", `value ${n}`));
  await all.group.clock.pass(200);
  const { firstIndex } = all.leader.replica.status();
  expect(firstIndex).toBeGreaterThan(1);
  expect(all.reader.replica.status().checkpointIndex).toBeGreaterThanOrEqual(firstIndex - 1);
});

/** Whether each of `count` reads from Oceania is told of the read replica there. */
async function told({ group, leader }: Scene, count: number): Promise<readonly boolean[]> {
  const replies: boolean[] = [];
  for (let n = 0; n < count; n++) {
    const reply = await group.clock.until(leader.read("key", "eventual", { region: "oc" }));
    replies.push(reply.status === "ok" && reply.hasReadReplica === true);
  }
  return replies;
}

async function sceneWith(readReplicas: ReadReplicaRegions): Promise<Scene> {
  const all = await scene();
  all.group.readReplicas = readReplicas;
  restarted(all.leader);
  await all.group.lead(0);
  return all;
}

test("a region gets a read replica once it reads often enough", async () => {
  const all = await sceneWith("auto");
  const replies = await told(all, READS_MIN + 1);
  expect(replies.indexOf(true)).toBe(READS_MIN - 1);
  await all.group.clock.pass(EARNING_MS);
  expect(await told(all, 1)).toEqual([false]);
});

test("many small values need no more reads, because they share the rows of the copy", async () => {
  const all = await sceneWith("auto");
  await all.group.clock.until(Promise.all(range(20 * READS_MIN).map((n) => all.leader.put(`key-${n}`, "small"))));
  expect((await told(all, READS_MIN)).at(-1)).toBe(true);
});

test("an edge that has just started hears of a read replica that is read", async () => {
  const all = await sceneWith("auto");
  await read(all, "eventual");
  expect(await told(all, 1)).toEqual([true]);
});

test.each([
  ["none are allowed", [], false],
  ["the region is in the list", ["oc"], true],
  ["the region is not in the list", ["apac"], false],
] as const)("if %s, the number of reads does not matter", async (_, regions, isTold) => {
  const all = await sceneWith(regions);
  expect(new Set(await told(all, READS_MIN + 1))).toEqual(new Set([isTold]));
});
