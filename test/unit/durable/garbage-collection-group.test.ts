// CollectedShard through a whole group: all replicas apply it, the next leader continues it, and the group still sleeps.

import { describe, expect, test } from "vitest";
import { PASS_PAUSE_MS } from "../../../durable/shard/admission/pass-schedule.ts";
import { DEFAULT_CHECKPOINT_LIMITS } from "../../../durable/shard/host/checkpoint-limits.ts";
import { SLICE_ROWS } from "../../../durable/shard/maintenance/pass.ts";
import type { WriteReply } from "../../../durable/wire/protocol.ts";
import { range } from "./collected-shard.ts";
import { type Host, restarted, ShardGroup, T } from "./shard-group.ts";

/** Longer than a write keeps the group awake. */
const TTL_MS = PASS_PAUSE_MS;
const ROWS = 3 * SLICE_ROWS;

async function fill(group: ShardGroup, leader: Host, rows: number, options = {}): Promise<readonly WriteReply[]> {
  return group.clock.until(Promise.all(range(rows).map((number) => leader.put(`k${number}`, "text", options))));
}

function keys(group: ShardGroup): readonly number[] {
  return group.hosts.map((host) => host.replica.status().keys);
}

/** Waits until the group sleeps and has no timer left. */
async function sleep(group: ShardGroup): Promise<void> {
  await group.clock.when(() => group.hosts.every((host) => host.replica.status().quiesced));
  // The followers answer the last messages.
  await group.clock.pass(T.heartbeatMs);
}

/** How long one read keeps a sleeping group awake. */
async function wakeByRead(group: ShardGroup, leader: Host): Promise<number> {
  const startMs = group.clock.nowMs;
  await group.clock.until(leader.read("k0"));
  await sleep(group);
  return group.clock.nowMs - startMs;
}

describe("a group that is awake", () => {
  test("removes expired rows on every replica and then sleeps: housekeeping alone does not keep it awake", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    await fill(group, leader, ROWS, { ttlMs: TTL_MS });
    // The first checkpoint follows the first sleep, and the leader then records its notes on dead rows.
    await sleep(group).then(() => sleep(group));
    expect(group.clock.pending).toBe(0);
    expect(keys(group)).toEqual([ROWS, ROWS, ROWS]);
    await group.clock.pass(2 * PASS_PAUSE_MS);
    // Without requests, nothing was removed.
    expect(keys(group)).toEqual([ROWS, ROWS, ROWS]);
    const awakeMs = await wakeByRead(group, leader);
    expect(keys(group)).toEqual([0, 0, 0]);
    expect(group.clock.pending).toBe(0);
    // The group is awake for as long as a read keeps it awake if there is nothing to remove.
    await group.clock.pass(2 * PASS_PAUSE_MS);
    const idleMs = await wakeByRead(group, leader);
    expect(Math.abs(awakeMs - idleMs)).toBeLessThanOrEqual(T.heartbeatMs);
  });

  test("continues a pass after its leader dies, and all replicas agree", async () => {
    const checkpoints = { ...DEFAULT_CHECKPOINT_LIMITS, dirtyKeys: 200, entriesKept: 10_000 };
    const group = new ShardGroup({ checkpoints });
    const leader = await group.lead(0);
    await fill(group, leader, ROWS, { ttlMs: TTL_MS });
    await group.clock.until(leader.put("lasting", "text"));
    await sleep(group);
    await group.clock.pass(2 * PASS_PAUSE_MS);
    await group.clock.until(leader.read("k0"));
    await group.clock.when(() => leader.replica.status().keys < ROWS);
    expect(leader.replica.status().keys).toBeGreaterThan(1);
    leader.crash();
    const others = group.hosts.filter((host) => host !== leader);
    const next = await group.newLeader(others);
    await group.clock.when(() => others.every((host) => host.replica.status().keys === 1));
    leader.restart();
    await group.clock.until(next.put("after", "text"));
    await group.clock.when(() => keys(group).every((count) => count === 2));
    expect(group.hosts.flatMap(({ failures }) => failures)).toEqual([]);
  });
});

describe("a group that hibernates between all its requests", () => {
  /** A sleeping group at home whose checkpoint has ROWS values with these options. */
  async function stocked(options: object): Promise<ShardGroup> {
    const group = new ShardGroup({ regions: ["weur"] });
    group.startReadReplica("eeur");
    await fill(group, await group.lead(0), ROWS, options);
    await sleep(group);
    for (const { replica } of group.hosts) replica.storeAll();
    return group;
  }

  async function alone(group: ShardGroup, request: (leader: Host) => unknown): Promise<void> {
    await group.clock.pass(2 * PASS_PAUSE_MS);
    group.hosts.forEach(restarted);
    expect(await group.clock.until(Promise.resolve(request(group.host(0))))).toMatchObject({ status: "ok" });
    await group.clock.pass(T.heartbeatMs);
    // These timers stand for the alarms of the standby, at the replicas that have stored a write.
    expect(group.clock.pending).toBeLessThanOrEqual(group.hosts.length);
  }

  /** Rows and calls within the group of five single writes, without the two rows of each checkpoint that stores their changes. */
  async function costOfWrites(group: ShardGroup): Promise<{ rows: number; calls: number }> {
    let rows = 0;
    group.network.calls.length = 0;
    for (const _ of range(5)) {
      const before = group.hosts.map(({ storage }) => storage.checkpointIndex);
      await alone(group, (leader) => leader.put("lasting", "text"));
      for (const [at, { storage }] of group.hosts.entries())
        rows += storage.rowsWritten - (storage.checkpointIndex === before[at] ? 0 : 2);
    }
    return { rows, calls: group.network.calls.filter(({ kind }) => kind === "append" || kind === "vote").length };
  }

  test("removes expired values from its checkpoint in the rows and calls of its writes", async () => {
    const group = await stocked({ ttlMs: PASS_PAUSE_MS });
    const cost = await costOfWrites(group);
    const usual = await costOfWrites(await stocked({}));
    // The first removal shifts the followers' turns, so one election asks a voter without the last entry, and adds an empty one.
    expect(cost.rows).toBeLessThanOrEqual(usual.rows + 1);
    // A follower that has missed a write and its removal needs a probe.
    expect(cost.calls).toBeLessThanOrEqual(usual.calls + 3);
    expect(keys(group)[0]).toBeLessThan(ROWS - 128);
  });

  test("removes them more slowly if it is only read", async () => {
    const group = await stocked({ ttlMs: PASS_PAUSE_MS });
    for (const _ of range(60)) await alone(group, (leader) => leader.read("k0"));
    expect(keys(group)[0]).toBeLessThan(ROWS / 2);
  });
});

describe("above the budget", () => {
  test("the log evicts the same rows on every replica", async () => {
    const checkpoints = { ...DEFAULT_CHECKPOINT_LIMITS, dirtyKeys: 64, entriesKept: 10_000 };
    const storage = { storageBytesMax: 15_000, namespaces: new Map([["", { evict: true }]]) };
    const group = new ShardGroup({ checkpoints, storage });
    const leader = await group.lead(0);
    let refused = 0;
    for (const number of range(400)) {
      const reply = await group.clock.until(leader.put(`k${number}`, "text"));
      if (reply.status === "overloaded") refused += 1;
      else expect(reply.status).toBe("ok");
    }
    expect(refused).toBeLessThan(40);
    await sleep(group);
    const held = group.hosts.map((host) =>
      // A follower answers from what it has applied.
      range(400).filter((number) => {
        const reply = host.read(`k${number}`, "eventual");
        if (reply instanceof Promise) throw new Error("an eventual read must not wait");
        return reply.status === "ok" && reply.entry !== undefined;
      }),
    );
    expect(held[1]).toEqual(held[0]);
    expect(held[2]).toEqual(held[0]);
    expect(held[0]?.length).toBeGreaterThan(100);
    expect(held[0]?.length).toBeLessThan(200);
    expect(leader.replica.status().counters.rows_evicted).toBeGreaterThan(150);
  });

  test("a write to a no-evict namespace is refused as full, and changes nothing", async () => {
    const storage = { storageBytesMax: 30_000, namespaces: new Map([["", { quotaBytesPerShard: 500, evict: false }]]) };
    const group = new ShardGroup({ storage });
    const leader = await group.lead(0);
    const replies = await fill(group, leader, 5);
    expect(replies.every(({ status }) => status === "ok")).toBe(true);
    const later = await group.clock.until(leader.put("one more", "x".repeat(200)));
    expect(later).toMatchObject({ status: "full", reason: expect.stringContaining("quota") });
    expect(keys(group)[0]).toBe(5);
  });
});

test("an idle group that warns falls asleep, although its values keep expiring", async () => {
  const storage = { storageBytesMax: 2 ** 26, namespaces: new Map([["", { quotaBytesPerShard: 200_000 }]]) };
  const group = new ShardGroup({ storage });
  const leader = await group.lead(0);
  await group.clock.until(leader.put("large", "x".repeat(152_000)));
  for (const at of range(100)) await group.clock.until(leader.put(`k${at}`, "1", { ttlMs: 2_000 + at * 3_000 }));
  await group.clock.pass(PASS_PAUSE_MS / 2);
  expect(group.clock.pending).toBe(0);
});
