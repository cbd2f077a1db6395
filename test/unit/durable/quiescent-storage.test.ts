// What a sleeping group stores so that it starts fast and costs little, and what it does if its object is full.

import { expect, test } from "vitest";
import { databaseBytesMaxOf } from "../../../common/keys/budget.ts";
import { PASS_PAUSE_MS } from "../../../durable/shard/admission/pass-schedule.ts";
import { DEFAULT_CHECKPOINT_LIMITS } from "../../../durable/shard/host/checkpoint-limits.ts";
import { range } from "./collected-shard.ts";
import { ShardGroup, T, textIn } from "./shard-group.ts";

const LIMITS = { ...DEFAULT_CHECKPOINT_LIMITS, quiescentEntriesMax: 10, entriesKept: 0 };

async function sleeping() {
  const group = new ShardGroup({ checkpoints: LIMITS, regions: new Array(3).fill("weur") });
  const leader = await group.lead(0);
  await group.clock.pass(2 * T.quiesceAfterMs);
  return { clock: group.clock, hosts: group.hosts, leader };
}

test("single writes leave few entries to apply at the next start, and the log stays for read replicas", async () => {
  const { clock, hosts, leader } = await sleeping();
  for (const at of range(25)) {
    await clock.until(leader.put("key", String(at)));
    await clock.pass(1_000);
  }
  for (const { replica } of hosts)
    expect(replica.status()).toMatchObject({ firstIndex: 1, counters: { checkpoints: 2 } });
  // Only the alarms for the standby are left, one at each voter.
  expect(clock.pending).toBe(3);
});

test("a group that becomes quiescent after many changes takes a checkpoint", async () => {
  const group = new ShardGroup({ checkpoints: LIMITS });
  const leader = await group.lead(0);
  await group.clock.until(Promise.all(range(30).map((at) => leader.put(`key ${at}`, "value"))));
  expect(leader.storage.checkpointIndex).toBe(0);
  await group.clock.pass(2 * T.quiesceAfterMs);
  for (const { storage } of group.hosts) expect(storage.checkpointIndex).toBe(storage.lastIndex);
});

test("an expired value costs no row: its removal shares that of the next write", async () => {
  const { clock, leader } = await sleeping();
  await clock.until(leader.put("short", "value", { ttlMs: 1_000 }));
  const before = leader.storage.rowsWritten;
  for (const _ of range(5)) {
    await clock.pass(PASS_PAUSE_MS);
    expect(textIn(await clock.until(leader.read("short")))).toBeUndefined();
  }
  await clock.until(leader.put("other", "value"));
  expect([leader.storage.rowsWritten - before, leader.replica.status().keys]).toEqual([1, 1]);
});

test("a full object refuses writes with its reason, and goes on reading and deleting", async () => {
  const { clock, leader } = await sleeping();
  await clock.until(leader.put("key", "value"));
  Object.assign(leader.storage, { storedBytes: databaseBytesMaxOf("paid") });
  leader.replica.storeAll();
  const refusal = { status: "full", reason: expect.stringContaining("Durable Object is full") };
  expect(await clock.until(leader.put("other", "value"))).toMatchObject(refusal);
  expect(textIn(await clock.until(leader.read("key")))).toBe("value");
  const request = leader.putRequest("key", "");
  const deletion = { ...request, mutation: { kind: "delete", slot: request.slot, key: "key" } } as const;
  expect(await clock.until(leader.replica.write(deletion))).toMatchObject({ outcome: { kind: "deleted" } });
  Object.assign(leader.storage, { storedBytes: 0 });
  expect(await clock.until(leader.put("other", "value"))).toMatchObject({ status: "ok" });
});

test("a follower's full volume is named to the caller, because another shard would add no space", async () => {
  const { clock, hosts, leader } = await sleeping();
  for (const host of hosts) host.isDiskFull = host !== leader;
  // The followers report it in their replies to this write.
  await clock.until(leader.put("key", "value"));
  const refusal = { status: "full", reason: expect.stringContaining("volume is nearly full") };
  expect(await clock.until(leader.put("other", "value"))).toMatchObject(refusal);
});
