// Garbage collection by leaders that hibernate between their requests, and so remember nothing.

import { describe, expect, test } from "vitest";
import { partKey, systemKey } from "../../../common/keys/keyspace.ts";
import { COLLECTION_WAIT_MS } from "../../../durable/shard/admission/pass-schedule.ts";
import { ORPHAN_GRACE_FULL_MS, ORPHAN_GRACE_MS } from "../../../durable/shard/maintenance/orphans.ts";
import type { Mutation } from "../../../durable/store/command.ts";
import { slotOf } from "../../../routing/slots.ts";
import { CollectedShard, put, range } from "./collected-shard.ts";

const BIG = { slot: slotOf("big"), key: "big" };
const NEVER = Number.POSITIVE_INFINITY;
const PART_BYTES = 5_000;
const stage = (upload: string) =>
  ({ kind: "stage", ...BIG, upload, part: 0, value: new Uint8Array(PART_BYTES) }) as const;
const named = (upload: string, options = {}) =>
  put("big", { value: new Uint8Array(0), parts: { upload, count: 1, bytes: PART_BYTES }, ...options });
const hasPart = (shard: CollectedShard, upload: string) => shard.has(partKey("big", upload, 0));

/** A new leader applies the mutations after `pauseMs`, and makes a pass. */
function wake(shard: CollectedShard, pauseMs: number, ...mutations: Mutation[]): void {
  shard.checkpoint();
  shard.nowMs += pauseMs;
  shard.collector.leadershipChanged();
  shard.apply(put("other"), ...mutations);
  shard.settle();
}

describe("the parts of a large value", () => {
  test("that is replaced more often than the grace time stay for that time, and then go with their markers", () => {
    const shard = new CollectedShard();
    for (const run of range(40)) {
      wake(shard, ORPHAN_GRACE_MS / 4, stage(`u${run}`), named(`u${run}`));
      expect(hasPart(shard, `u${Math.max(0, run - 4)}`)).toBe(true);
      expect(hasPart(shard, `u${run - 8}`)).toBe(false);
    }
    for (const _ of range(2)) wake(shard, ORPHAN_GRACE_MS);
    const live = new CollectedShard();
    wake(live, 0, stage("u39"), named("u39"));
    expect(shard.store.usage.bytes).toBe(live.store.usage.bytes);
  });

  test.each<[string, Mutation]>([
    ["replacement", put("big")],
    ["delete", { kind: "delete", ...BIG }],
    ["expiry", { kind: "touch", ...BIG, ttlMs: 1 }],
    ["purge", { kind: "purge", scope: { kind: "prefix", namespace: "", prefix: "" }, isSoft: false }],
  ])("stay for the grace time after its %s, even if a later upload was refused long before", (_, ending) => {
    const shard = new CollectedShard();
    wake(shard, 0, stage("u1"), named("u1"), stage("u2"), named("u2", { ifNoneMatch: "any" }));
    wake(shard, 6 * ORPHAN_GRACE_MS, ending);
    wake(shard, 0.8 * ORPHAN_GRACE_MS);
    expect(hasPart(shard, "u1")).toBe(true);
    wake(shard, 0.2 * ORPHAN_GRACE_MS);
    expect([hasPart(shard, "u1"), hasPart(shard, "u2")]).toEqual([false, false]);
  });

  test("stay for the grace time after a delete, although the first pass has only guessed its time", () => {
    const shard = new CollectedShard();
    wake(shard, 0, stage("u1"), named("u1"));
    wake(shard, 0.8 * ORPHAN_GRACE_MS, { kind: "delete", ...BIG });
    for (const isKept of [true, false]) {
      shard.nowMs += 0.6 * ORPHAN_GRACE_MS;
      shard.settle();
      expect(hasPart(shard, "u1")).toBe(isKept);
    }
  });

  test("race: stay for the grace time after a replacement, although the last pass saw them during their upload", () => {
    const shard = new CollectedShard();
    shard.write(stage("u1"));
    shard.checkpoint();
    shard.settle();
    shard.write(named("u1"));
    shard.nowMs += 6 * ORPHAN_GRACE_MS;
    shard.apply(put("big"));
    shard.settle();
    expect(hasPart(shard, "u1")).toBe(true);
  });

  test("race: leave no marker behind, although no write follows their removal", () => {
    const shard = new CollectedShard();
    wake(shard, 0, stage("u1"), named("u1"));
    wake(shard, ORPHAN_GRACE_MS, put("big"));
    expect(hasPart(shard, "1u")).toBe(true);
    for (const _ of range(2)) {
      shard.nowMs += ORPHAN_GRACE_MS;
      shard.settle();
    }
    expect([hasPart(shard, "u1"), hasPart(shard, "1u")]).toEqual([false, false]);
  });

  test("race: stay if a resumed import names them after they were marked, and get a new grace time", () => {
    const shard = new CollectedShard();
    wake(shard, 0, stage("u1"));
    wake(shard, ORPHAN_GRACE_MS, put("big"));
    expect(hasPart(shard, "1u")).toBe(true);
    wake(shard, ORPHAN_GRACE_MS, named("u1"));
    wake(shard, ORPHAN_GRACE_MS, put("big"));
    expect(hasPart(shard, "u1")).toBe(true);
  });

  test.each<[string, Mutation]>([
    ["expiry", { kind: "touch", ...BIG, ttlMs: 1 }],
    ["purge", { kind: "purge", scope: { kind: "prefix", namespace: "", prefix: "big" }, isSoft: false }],
  ])("race: stay for the short grace time after its %s, although each leader finds no space", (_, ending) => {
    const shard = new CollectedShard({ storageBytesMax: 1.5 * PART_BYTES, namespaces: new Map([["", {}]]) });
    shard.apply(stage("u1"), named("u1"), put("other", { ttlMs: ORPHAN_GRACE_MS }));
    shard.nowMs += ORPHAN_GRACE_MS / 2;
    shard.apply(ending);
    for (const isKept of [true, true, false]) {
      shard.collector.leadershipChanged();
      expect(shard.write(put("huge", { value: new Uint8Array(2 * PART_BYTES) }))).toHaveProperty("status");
      shard.settle();
      expect(hasPart(shard, "u1")).toBe(isKept);
      expect(shard.store.read(BIG.slot, BIG.key, shard.nowMs)).toBeUndefined();
      shard.nowMs += 0.6 * ORPHAN_GRACE_FULL_MS;
    }
    expect([shard.has("big"), shard.store.shardMetadata.purges]).toEqual([false, 0]);
  });

  test("keep no purge of other keys in memory while they outlive its expiry", () => {
    const shard = new CollectedShard({ storageBytesMax: 1.5 * PART_BYTES, namespaces: new Map([["", {}]]) });
    shard.apply(stage("u1"), named("u1"), { kind: "touch", ...BIG, ttlMs: 1 });
    shard.apply({ kind: "purge", scope: { kind: "prefix", namespace: "", prefix: "other" }, isSoft: false });
    shard.nowMs += 1_000;
    shard.collector.leadershipChanged();
    shard.write(stage("u2"));
    shard.settle();
    expect([hasPart(shard, "u1"), shard.store.shardMetadata.purges]).toEqual([true, 0]);
  });

  test("race: stay for the short grace time after its expiry, although many purges hurry the former leader", () => {
    const shard = new CollectedShard({ storageBytesMax: 1.5 * PART_BYTES, namespaces: new Map([["", {}]]) });
    shard.apply(stage("u1"), named("u1"), put("other", { ttlMs: ORPHAN_GRACE_MS }));
    shard.write(stage("u2"));
    shard.settle();
    shard.nowMs += ORPHAN_GRACE_MS / 2;
    shard.apply({ kind: "touch", ...BIG, ttlMs: 1 });
    for (let tag = 0; !shard.store.shardMetadata.isHalfFullOfPurges; tag++)
      shard.apply({ kind: "purge", scope: { kind: "tag", namespace: "", tag: `${tag}` }, isSoft: false });
    shard.nowMs += 1_000;
    shard.settle();
    expect(shard.store.shardMetadata.purges).toBe(0);
    shard.nowMs += ORPHAN_GRACE_FULL_MS / 2;
    shard.collector.leadershipChanged();
    shard.write(stage("u2"));
    shard.settle();
    expect(hasPart(shard, "u1")).toBe(true);
  });

  test("race: give way to a write that is refused just after they were marked", () => {
    const shard = new CollectedShard({ storageBytesMax: 1.5 * PART_BYTES, namespaces: new Map([["", {}]]) });
    shard.apply(stage("u1"), named("u1"), { kind: "delete", ...BIG });
    wake(shard, 6 * ORPHAN_GRACE_MS);
    expect(shard.write(stage("u2"))).toMatchObject({ status: "overloaded" });
    shard.settle();
    expect(shard.write(stage("u2"))).toEqual({ kind: "staged" });
  });
});

test("growth gives a quiescent leader turns until its pass has ended, unless it only replays an earlier term", () => {
  const shard = new CollectedShard();
  Object.assign(shard.core.status, { term: 2, quiescent: true, lastActivityMs: 0 });
  shard.apply(put("dead", { value: new Uint8Array(1024 * 1024), ttlMs: 1 }));
  shard.checkpoint();
  shard.nowMs += 1;
  const dueMs = () => shard.collector.nextTurnMs(shard.nowMs);
  shard.collector.applied(1, 0);
  expect(dueMs()).toBe(NEVER);
  shard.collector.applied(2, 0);
  for (let turns = 0; turns < 10 && dueMs() < NEVER; turns++, shard.commit()) shard.turn();
  expect([shard.has("dead"), dueMs()]).toEqual([false, NEVER]);
});

describe("a woken leader whose counters say that it is full", () => {
  const LIMITS = {
    quota: { storageBytesMax: 100_000, namespaces: new Map([["", { quotaBytesPerShard: 1_000, evict: false }]]) },
    budget: { storageBytesMax: 1_000, namespaces: new Map([["", { evict: false }]]) },
  };
  function woken(limit: keyof typeof LIMITS, ttlMs: number | undefined): CollectedShard {
    const shard = new CollectedShard(LIMITS[limit]);
    shard.apply(put("old", { value: new Uint8Array(850), ttlMs }));
    shard.nowMs += 60_000;
    return shard;
  }

  test.each([
    ["quota", 1_000, { kind: "stored" }],
    ["budget", 1_000, { kind: "stored" }],
    ["quota", 3_600_000, { status: "full" }],
    ["budget", 3_600_000, { status: "full" }],
  ] as const)("collects first, at its %s and with a lifetime of %i ms", (limit, ttlMs, answer) => {
    const shard = woken(limit, 1_000);
    shard.nowMs -= 60_000;
    shard.apply({ kind: "touch", slot: slotOf("old"), key: "old", ttlMs });
    shard.nowMs += 60_000;
    expect(shard.write(put("new"))).toEqual({ status: "overloaded", retryAfterMs: COLLECTION_WAIT_MS });
    shard.settle();
    expect(shard.write(put("new"))).toMatchObject(answer);
  });

  test.each([1, 3])("race: does not trust %i slices that had the clock of the last write", (slices) => {
    const shard = woken("quota", 1_000);
    shard.core.status.lastIndex += 1;
    for (const _ of range(slices)) shard.turn();
    expect(shard.write(put("new"))).toMatchObject({ status: "overloaded" });
    shard.settle();
    expect(shard.write(put("new"))).toMatchObject({ kind: "stored" });
  });

  test("says so to the first retry, even if its pass has not ended", () => {
    const shard = woken("quota", 1_000);
    shard.write(put("new"));
    shard.nowMs += COLLECTION_WAIT_MS;
    expect(shard.write(put("new"))).toMatchObject({ status: "full" });
  });

  test("collects expired locks before it says that locks have used their share", () => {
    const lock = (name: string) => put(systemKey("lock", "", name), { ttlMs: 1_000 });
    const shard = new CollectedShard(LIMITS.budget);
    shard.apply(lock("old"));
    shard.nowMs += 60_000;
    expect(shard.write(lock("new"))).toMatchObject({ status: "overloaded" });
    shard.settle();
    expect(shard.write(lock("new"))).toMatchObject({ kind: "stored" });
  });

  test("says so at once if no row can be dead, if the database is full, or if anonymous locks have used their share", () => {
    for (const ttlMs of [undefined, 3_600_000])
      expect(woken("quota", ttlMs).write(put("new"))).toMatchObject({ status: "full" });
    const shard = woken("budget", 1_000);
    const lock = put(systemKey("lock", "anon", "job"), { value: new Uint8Array(500) });
    expect(shard.write(lock)).toMatchObject({ status: "full", reason: expect.stringContaining("locks") });
    shard.admission.space.isFull = () => true;
    expect(shard.write(put("new"))).toMatchObject({ status: "full" });
  });
});
