// Several batches in flight at a near leader. Each rule that decides about a write before it is applied must hold across
// batches. Each test first proves that its batches overlap.

import fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { StorageOptions } from "../../../durable/shard/host/replica-options.ts";
import { PROTOCOL_VERSION, type WriteReply } from "../../../durable/wire/protocol.ts";
import { slotOf } from "../../../routing/slots.ts";
import { coverageBound, scaled } from "../../support/effort.ts";
import { append, prefix, put, remove } from "../store/one-shard.ts";
import { type Host, restarted, ShardGroup, T, textIn } from "./shard-group.ts";

/** More than half of a commit that the leader has measured. */
const GAP_MS = 11;
/** Three gaps are shorter than a round trip. */
const ONE_WAY_MS = 18;
const QUOTA_BYTES = 10_000;
const QUOTA: StorageOptions = {
  storageBytesMax: 1_000_000,
  namespaces: new Map([["", { quotaBytesPerShard: QUOTA_BYTES, evict: false }]]),
};

async function home(storage?: StorageOptions) {
  const group = new ShardGroup({ storage, regions: ["weur"] });
  group.startReadReplica("eeur");
  const leader = await group.lead(0);
  const { clock } = group;
  return {
    group,
    clock,
    leader,
    /** Starts each request as a batch of its own, before the first is committed. */
    async overlap<Reply>(...requests: readonly (() => Promise<Reply>)[]): Promise<{ replies: Promise<Reply[]> }> {
      group.network.oneWayMs = ONE_WAY_MS;
      const replies: Promise<Reply>[] = [];
      for (const request of requests) {
        await clock.pass(GAP_MS);
        replies.push(request());
      }
      expect(leader.replica.pendingWork["batches in flight"]).toBe(requests.length);
      return { replies: Promise.all(replies) };
    },
  };
}

const kindOf = (reply: WriteReply) => (reply.status === "ok" ? reply.outcome.kind : reply.status);

describe("overlapping batches", () => {
  test("are each answered after one round trip, with one call for each", async () => {
    const { group, clock, leader, overlap } = await home();
    const timed = async () => {
      const startMs = clock.nowMs;
      await leader.put("k", "v");
      return clock.nowMs - startMs;
    };
    group.network.calls.length = 0;
    const { replies } = await overlap(timed, timed);
    expect(await clock.until(replies)).toEqual([2 * ONE_WAY_MS, 2 * ONE_WAY_MS]);
    // The first follower is late by the leader's last measurement, so the second call may be repeated for it.
    expect(group.network.calls.slice(0, 2).map(({ entries }) => entries)).toEqual([1, 2]);
  });

  test("hide no value that the second of them keeps alive", async () => {
    const { clock, leader, overlap } = await home();
    await clock.until(leader.put("k", "v", { ttlMs: 3 * GAP_MS }));
    const mutation = { kind: "touch", key: "k", slot: slotOf("k"), ttlMs: 60_000 } as const;
    await overlap(
      () => leader.put("other", "v"),
      () => leader.replica.write({ ...leader.putRequest("k", ""), mutation }),
    );
    await clock.pass(GAP_MS);
    expect(textIn(await clock.until(leader.read("k")))).toBe("v");
  });
});

const KEYS = ["a", "ab", "b"];
const writes = fc.record({
  kind: fc.constantFrom("put", "create", "append", "delete", "purge"),
  key: fc.constantFrom(...KEYS),
  /** Writes of the same kind and key with the same id repeat each other. */
  id: fc.constantFrom(undefined, "1", "1", "2"),
  isInBatch: fc.boolean(),
  gapMs: fc.constantFrom(0, GAP_MS, GAP_MS, 2 * GAP_MS),
});
type Write = typeof writes extends fc.Arbitrary<infer One> ? One : never;

/** The kinds of the outcomes, and the values after each write, if the writes are applied one after the other. */
function sequentially(all: readonly Write[]) {
  const values = new Map<string, string>();
  const remembered = new Map<string, string>();
  const apply = ({ kind, key }: Write, text: string): string => {
    if (kind === "create" && values.has(key)) return "precondition_failed";
    if (kind === "purge") for (const one of KEYS) if (one.startsWith(key)) values.delete(one);
    if (kind === "delete") values.delete(key);
    if (kind === "append") values.set(key, (values.get(key) ?? "") + text);
    if (kind === "put" || kind === "create") values.set(key, text);
    return "done";
  };
  const states = [new Map(values)];
  const outcomes = all.map((write, at) => {
    const name = write.id === undefined || write.kind === "purge" ? `${at}` : `${write.kind} ${write.key} ${write.id}`;
    const outcome = remembered.get(name) ?? apply(write, `${at};`);
    remembered.set(name, outcome);
    states.push(new Map(values));
    return outcome;
  });
  return { outcomes, states };
}

async function send(leader: Host, { kind, key, id, isInBatch }: Write, text: string): Promise<string> {
  const header = { v: PROTOCOL_VERSION, to: leader.name, epoch: 0, deadlineMs: 2_000 };
  const doneOr = (outcome: string) => (outcome === "precondition_failed" ? outcome : "done");
  if (kind === "purge") {
    const reply = await leader.replica.purge({ ...header, scopes: [prefix(key)], isSoft: false });
    return reply.status === "ok" ? "done" : reply.status;
  }
  const plain = {
    put: put(key, text),
    create: put(key, text, { ifNoneMatch: "any" }),
    append: append(key, text),
    delete: remove(key),
  };
  const idempotency = id === undefined ? undefined : { id: `${kind} ${id}`, fingerprint: "f" };
  const mutation = { ...plain[kind], slot: slotOf(key), idempotency };
  if (isInBatch) {
    const reply = await leader.replica.batch({ ...header, level: "strong", operations: [mutation] });
    const item = reply.status === "ok" ? reply.items[0] : undefined;
    return item?.kind === "outcome" ? doneOr(item.outcome.kind) : reply.status;
  }
  const reply = await leader.replica.write({ ...header, slot: mutation.slot, mutation });
  return reply.status === "ok" ? doneOr(reply.outcome.kind) : reply.status;
}

test("any overlapping writes act as if each had waited for the one before, for readers and for the next leader too", async () => {
  let overlaps = 0;
  const property = fc.asyncProperty(fc.array(writes, { minLength: 2, maxLength: 10, size: "max" }), async (all) => {
    const { group, clock, leader } = await home();
    group.network.oneWayMs = ONE_WAY_MS;
    const { outcomes, states } = sequentially(all);
    const replies: Promise<string>[] = [];
    const reads: Promise<void>[] = [];
    let acknowledged = 0;
    for (const [at, write] of all.entries()) {
      await clock.pass(write.gapMs);
      replies.push(send(leader, write, `${at};`).finally(() => (acknowledged = Math.max(acknowledged, at + 1))));
      if ((leader.replica.pendingWork["batches in flight"] ?? 0) > 1) overlaps++;
      const possible = states.slice(acknowledged).map((values) => values.get(write.key));
      reads.push(Promise.resolve(leader.read(write.key)).then((reply) => expect(possible).toContain(textIn(reply))));
    }
    const [answered] = await clock.until(Promise.all([Promise.all(replies), ...reads]));
    expect(answered).toEqual(outcomes);
    leader.crash();
    const next = await group.newLeader(group.hosts.slice(1));
    for (const key of KEYS) expect(textIn(await clock.until(next.read(key)))).toBe(states.at(-1)?.get(key));
  });
  await fc.assert(property, { numRuns: scaled(60, 15) });
  expect(overlaps).toBeGreaterThan(coverageBound(60));
});

test("any overlapping writes together stay within a quota, and leave its space to later ones", async () => {
  const puts = fc.record({
    key: fc.constantFrom(...KEYS),
    bytes: fc.constantFrom(1, 3_000, 6_000),
    isCreate: fc.boolean(),
    gapMs: fc.constantFrom(0, GAP_MS, GAP_MS, 2 * GAP_MS),
  });
  const property = fc.asyncProperty(fc.array(puts, { minLength: 3, maxLength: 10, size: "max" }), async (all) => {
    const { group, clock, leader } = await home(QUOTA);
    group.network.oneWayMs = ONE_WAY_MS;
    const replies: Promise<WriteReply>[] = [];
    for (const { key, bytes, isCreate, gapMs } of all) {
      await clock.pass(gapMs);
      replies.push(leader.put(key, "x".repeat(bytes), isCreate ? { ifNoneMatch: "any" } : {}));
    }
    const kinds = (await clock.until(Promise.all(replies))).map(kindOf);
    const sizes = new Map<string, number>();
    for (const [at, { key, bytes }] of all.entries()) {
      if (kinds[at] === "stored") sizes.set(key, bytes);
      expect([...sizes.values()].reduce((sum, size) => sum + size, 0)).toBeLessThanOrEqual(QUOTA_BYTES);
    }
    for (const key of KEYS) await clock.until(leader.put(key, ""));
    expect(kindOf(await clock.until(leader.put("a", "x".repeat(0.9 * QUOTA_BYTES))))).toBe("stored");
  });
  await fc.assert(property, { numRuns: scaled(60, 15) });
});

test("a voter sends its waiting writes to the candidate before that has won", async () => {
  const { group, clock, leader } = await home();
  await clock.pass(T.leaseMs);
  await clock.until(leader.put("k", "v"));
  await clock.pass(T.leaseMs);
  leader.crash();
  const [first, second] = [group.host(1), group.host(2)];
  void first.comeBack();
  void second.comeBack();
  const reply = second.put("k", "v").then((refusal) => [refusal, first.replica.status().role]);
  expect(await clock.until(reply)).toMatchObject([{ status: "not_leader", leader: 1 }, "candidate"]);
});

describe("after hibernation", () => {
  async function hibernating(storage?: StorageOptions) {
    const { group, clock, leader } = await home(storage);
    const hibernate = async () => {
      await clock.pass(2 * T.quiesceAfterMs);
      group.hosts.forEach(restarted);
    };
    return { clock, leader, hibernate };
  }

  test("the writes that have waited for the election share an entry", async () => {
    const { clock, leader, hibernate } = await hibernating();
    await hibernate();
    await clock.until(leader.put("k", "v"));
    await hibernate();
    const before = leader.disk.appended.length;
    await clock.until(Promise.all(["a", "b", "c"].map((key) => leader.put(key, "v"))));
    expect(leader.disk.appended.slice(before).filter(({ kind }) => kind === "batch")).toHaveLength(1);
  });

  test("a quota counts the last write before it, although no replica has stored that it is committed", async () => {
    const { clock, leader, hibernate } = await hibernating(QUOTA);
    const replies: string[] = [];
    for (const [key, bytes] of [
      ["a", 6_000],
      ["b", 6_000],
      ["a", 1],
      ["b", 6_000],
    ] as const) {
      await hibernate();
      replies.push(kindOf(await clock.until(leader.put(key, "x".repeat(bytes)))));
    }
    expect(replies).toEqual(["stored", "full", "stored", "stored"]);
  });
});
