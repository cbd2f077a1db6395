// Since when a shard holds removed data, and the stored form of the command that reports it.

import { describe, expect, test } from "vitest";
import { IDEMPOTENCY_RETENTION_MS } from "../../../common/keys/limits.ts";
import { decodeBatch, encodeBatch } from "../../../durable/store/batch-codec.ts";
import { decodeSnapshotChunk, encodeSnapshotChunk } from "../../../durable/store/codec/snapshot-codec.ts";
import type { Mutation } from "../../../durable/store/command.ts";
import { OneShard, purge, put, remove, SLOT, stage, tag, touch } from "./one-shard.ts";

const begin = (sinceMs: number): Mutation => ({ kind: "compact", step: "begin", sinceMs });
const end = (index: number, rest = {}): Mutation => ({ kind: "compact", step: "end", index, ...rest });

/** A shard with the key `a`, whose first collection has ended at the time 100 and the index 5. */
function collected(): OneShard {
  const shard = new OneShard();
  shard.apply(50, put("a", "1"));
  shard.apply(100, begin(50), end(5));
  return shard;
}

test("a shard tracks nothing before its first collection, which always makes a point", () => {
  const shard = new OneShard();
  shard.apply(50, put("a", "1"), remove("a"));
  expect(shard.store.state).not.toHaveProperty("compaction");
  expect(collected().store.compaction).toMatchObject({ point: { index: 5, atMs: 100, sinceMs: 50 } });
});

test.for<[string, Mutation, number | undefined]>([
  ["a delete", remove("a"), 200],
  ["an overwrite", put("a", "2"), 200],
  ["a purge", purge(tag("t")), 200],
  ["an eviction", { kind: "reclaim", evicts: true, rows: [{ slot: SLOT, key: "a", version: 1 }] }, 200],
  ["a new lifetime", touch("a", { ttlMs: 500 }), 700],
  ["a new key that expires", put("b", "1", { ttlMs: 900 }), 1_100],
  ["a new key", put("b", "1"), undefined],
  ["a touch without an expiry", touch("a"), undefined],
])("after %s, the garbage has the right time, also after a restart", ([, mutation, sinceMs]) => {
  const shard = collected();
  shard.apply(200, mutation);
  shard.restart();
  expect(shard.store.compaction?.garbageSinceMs).toBe(sinceMs);
});

describe("a collection", () => {
  test("that has removed dead rows makes a point, and leaves nothing due", () => {
    const shard = collected();
    shard.apply(200, touch("a", { ttlMs: 1 }));
    shard.apply(300, begin(999), { kind: "reclaim", rows: [{ slot: SLOT, key: "a", version: 1 }] }, end(9));
    expect(shard.store.compaction?.point).toEqual({ index: 9, atMs: 300, sinceMs: 201 });
    expect(shard.store.compaction?.garbageSinceMs).toBeUndefined();
  });

  test("that has removed nothing keeps the last point, and records the earliest expiry", () => {
    const shard = collected();
    shard.apply(300, begin(300), end(9, { expiryMs: 5_000 }));
    expect(shard.store.compaction).toMatchObject({ point: { index: 5 }, garbageSinceMs: 5_000 });
  });

  test("does not cover the expiry of a row that is written meanwhile", () => {
    const shard = collected();
    shard.apply(300, begin(300), put("b", "1", { ttlMs: 100 }), end(9, { expiryMs: 5_000 }));
    expect(shard.store.compaction?.garbageSinceMs).toBe(400);
  });

  test("takes over the time of one that has not ended", () => {
    const shard = collected();
    shard.apply(200, remove("a"));
    shard.apply(300, begin(300));
    shard.apply(400, begin(400), end(9));
    expect(shard.store.compaction?.point?.sinceMs).toBe(200);
  });

  test("with leftovers stays due, until a second one has ended", () => {
    const shard = collected();
    shard.apply(200, remove("a"));
    shard.apply(300, begin(300), end(9, { hasLeftovers: true }));
    expect(shard.store.compaction?.garbageSinceMs).toBe(200);
    shard.apply(400, begin(400), end(12, { hasLeftovers: true }));
    expect(shard.store.compaction?.garbageSinceMs).toBe(300);
  });

  test("during which a slot moves stays due", () => {
    const shard = collected();
    shard.apply(200, remove("a"));
    shard.apply(300, begin(300), { kind: "move", step: "cancel", slot: SLOT, move: 1 }, end(9));
    expect(shard.store.compaction?.garbageSinceMs).toBe(200);
  });

  test("during which a slot moves does not limit the age of the next one's leftovers", () => {
    const shard = collected();
    shard.apply(300, begin(200), { kind: "move", step: "cancel", slot: SLOT, move: 1 }, end(9));
    // The health check has dated the rows that have arrived from the time 150.
    shard.apply(400, begin(150), end(12, { hasLeftovers: true }));
    expect(shard.store.compaction?.garbageSinceMs).toBe(150);
  });

  test("in which an older upload becomes a value still notes a newer one that breaks off", () => {
    const shard = collected();
    const [older, newer] = ["0".repeat(32), "1".repeat(32)] as const;
    shard.apply(200, stage("b", older, 0, "1"));
    shard.apply(300, begin(200), stage("c", newer, 0, "2"));
    const [stored] = shard.apply(400, put("b", "", { parts: { upload: older, count: 1, bytes: 1 } }), end(9));
    expect(stored?.kind).toBe("stored");
    expect(shard.store.compaction?.staged?.sinceMs).toBe(300);
  });

  test("is followed by another point if a stored result may contain a removed entry", () => {
    const shard = collected();
    shard.apply(200, remove("a", { idempotency: { id: "1", fingerprint: "f" } }));
    shard.apply(300, begin(300), end(9));
    expect(shard.store.compaction?.garbageSinceMs).toBe(200);
    shard.apply(2 * IDEMPOTENCY_RETENTION_MS, begin(300), end(12));
    expect(shard.store.compaction?.point?.index).toBe(12);
    expect(shard.store.compaction?.garbageSinceMs).toBeUndefined();
  });
});

test("compaction changes neither the state's hash nor its revision", () => {
  const other = new OneShard();
  other.apply(50, put("a", "1"));
  other.apply(100);
  expect(collected().store.stateHash()).toBe(other.store.stateHash());
});

test("a snapshot carries the state", () => {
  const shard = collected();
  shard.apply(200, begin(150), remove("a"));
  const chunk = { state: shard.store.state, entries: [], idempotency: [], shardMetadata: [], index: [] };
  expect(decodeSnapshotChunk(encodeSnapshotChunk(chunk)).state.compaction).toEqual(shard.store.compaction);
});

test("the commands of a collection keep their bytes, like those in the golden files", () => {
  const forget: Mutation = { kind: "forget_purges", revision: 7, except: [3] };
  const batch = { stampMs: 1, mutations: [begin(2), forget, end(9, { expiryMs: 5, hasLeftovers: true })] };
  expect(Buffer.from(encodeBatch(batch)).toString("hex")).toMatchInlineSnapshot(
    `"01920193931a0002930b079103951a010905c3"`,
  );
  expect(decodeBatch(encodeBatch(batch))).toEqual(batch);
});
