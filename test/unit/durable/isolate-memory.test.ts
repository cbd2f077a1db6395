// Replicas that share an isolate share its memory, also when some of them end without running any code.

import { expect, test } from "vitest";
import { ISOLATE_LIMITS, IsolateMemory, MEMORY_RESERVATION_MS } from "../../../durable/shard/host/isolate-memory.ts";
import type { Entry } from "../../../durable/store/model/entry.ts";
import { restarted, ShardGroup, textIn } from "./shard-group.ts";

const MIB = 1024 * 1024;
const VALUE = "v".repeat(100_000);
const range = (count: number) => Array.from({ length: count }, (_, at) => at);

/** A shard whose replicas are all in one isolate. */
async function shardIn(limits: Partial<typeof ISOLATE_LIMITS>, voters = 3) {
  const group = new ShardGroup({ replicas: voters });
  const memory = new IsolateMemory(() => group.clock.nowMs, { ...ISOLATE_LIMITS, ...limits });
  group.memory = memory;
  group.hosts.forEach(restarted);
  return { group, memory, leader: await group.lead(0) };
}

/** Writes 4 MB, which is below every limit of a single replica. Returns the most that the replicas retained. */
async function load({ group, leader, memory }: Awaited<ReturnType<typeof shardIn>>): Promise<number> {
  let most = 0;
  for (const at of range(40)) {
    expect(await group.clock.until(leader.put(`k${at}`, VALUE))).toMatchObject({ status: "ok" });
    most = Math.max(most, memory.retained.bytes);
  }
  return most;
}

test("five replicas stay within the budget together, and give the same replies as with plenty of memory", async () => {
  const [tight, plenty] = [
    await shardIn({ retained: 8 * MIB, entries: MIB }, 5),
    await shardIn({ retained: 99 * MIB }, 5),
  ];
  expect(await load(tight)).toBeLessThanOrEqual(8 * MIB);
  expect(await load(plenty)).toBeGreaterThan(24 * MIB);
  const entriesOf = async ({ group }: typeof tight) => {
    await group.clock.pass(1_000);
    expect([group.diverged, group.hosts.flatMap(({ failures }) => failures)]).toEqual([[], []]);
    const reads = group.hosts.flatMap((host) => range(40).map(async (at) => host.read(`k${at}`, "eventual")));
    const replies = await group.clock.until(Promise.all(reads));
    return replies.map((reply) => [textIn(reply) === VALUE, reply.status === "ok" && reply.entry?.version]);
  };
  expect(await entriesOf(tight)).toEqual(await entriesOf(plenty));
});

test("race: a replica whose share shrinks answers first, and then frees its memory in slices", async () => {
  const shard = await shardIn({ retained: 12 * MIB }, 1);
  const { group, leader, memory } = shard;
  await load(shard);
  for (const at of range(3)) memory.retained.hold({ caller: `new ${at}`, durationMs: MEMORY_RESERVATION_MS }, 3 * MIB);
  expect(await group.clock.until(leader.put("small", "v"))).toMatchObject({ status: "ok" });
  expect(leader.storage.checkpointIndex).toBe(0);
  await group.clock.pass(300);
  expect(leader.storage.checkpointIndex).toBeGreaterThan(40);
});

test("race: replicas that end without any cleanup stop counting, and one that only serves reads does not", async () => {
  const shard = await shardIn({ retained: 32 * MIB });
  const { group, leader, memory } = shard;
  await load(shard);
  const before = memory.retained.bytes;
  for (const host of group.hosts) host.crash();
  for (const _ of range(2)) {
    await group.clock.pass(MEMORY_RESERVATION_MS / 2 + 1);
    leader.replica.noteRequest();
  }
  expect(memory.retained.bytes / before).toBeCloseTo(1 / 3, 1);
});

test("writes are refused while those of other replicas fill the isolate, but the first one never is", async () => {
  const { group, leader, memory } = await shardIn({ waiting: MIB });
  const burst = async () => {
    const replies = await group.clock.until(Promise.all(range(5).map((at) => leader.put(`k${at}`, VALUE))));
    return replies.map(({ status }) => status);
  };
  expect(await burst()).toEqual(Array(5).fill("ok"));
  expect(memory.waiting.bytes).toBe(0);
  memory.waiting.hold({ caller: "another", durationMs: MEMORY_RESERVATION_MS }, MIB);
  const statuses = await burst();
  expect([statuses[0], statuses.at(-1)]).toEqual(["ok", "overloaded"]);
});

test("the shared cache keeps replicas apart, and drops what an ended replica has left", () => {
  const memory = new IsolateMemory(() => 0, { ...ISOLATE_LIMITS, entries: MIB });
  const entry = { slot: 0, key: "k", version: 1, value: new Uint8Array(100_000), contentType: "" } as Entry;
  const [ended, running] = [memory.entryCache(), memory.entryCache()];
  ended.set("k", entry);
  expect([ended.peek("k") === entry, running.get("k")]).toEqual([true, undefined]);
  for (const at of range(10)) running.set(`k${at}`, entry);
  expect([ended.get("k"), running.get("k0") === entry]).toEqual([undefined, true]);
  running.clear();
  expect(running.get("k0")).toBeUndefined();
});
