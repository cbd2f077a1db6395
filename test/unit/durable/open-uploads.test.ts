// Uploads of large values into a shard that is full, as a cache normally is.

import { expect, test } from "vitest";
import { partKey, storedKey } from "../../../common/keys/keyspace.ts";
import { PART_BYTES_MAX } from "../../../common/keys/limits.ts";
import { ORPHAN_GRACE_FULL_MS, ORPHAN_GRACE_MS } from "../../../durable/shard/maintenance/orphans.ts";
import { slotOf } from "../../../routing/slots.ts";
import { CollectedShard, cached, put, range } from "./collected-shard.ts";

const BUDGET_BYTES = 200_000;
/** Each part takes 1 % of the budget. Eviction keeps at most 4 % free. */
const PART_BYTES = 2_000;
const PARTS = 25;
/** How long a real part takes at 20 kB a second, the speed that docs/reference/limits.md promises. */
const SLOWEST_PART_MS = Math.ceil(PART_BYTES_MAX / 20);
const KEY = storedKey("kv", "big");
const STAGED = { kind: "staged" };

/** A shard whose values in `namespace` take 97 % of its budget. */
function fullShard(namespace: string): CollectedShard {
  const shard = new CollectedShard({ storageBytesMax: BUDGET_BYTES, namespaces: new Map() });
  for (let at = 0; shard.store.usage.bytes < 0.97 * BUDGET_BYTES; at++)
    shard.apply(cached(storedKey(namespace, `${at}`)));
  shard.checkpoint();
  return shard;
}

/** Sends a part, and repeats it after a turn of the collector if it was shed, as the edge does. */
function stage(shard: CollectedShard, upload: string, part: number) {
  const value = new Uint8Array(PART_BYTES);
  const send = () => shard.write({ kind: "stage", slot: slotOf(KEY), key: KEY, upload, part, value });
  const first = send();
  shard.settle();
  return "status" in first ? send() : first;
}

function named(upload: string, count: number) {
  return put(KEY, { value: new Uint8Array(0), parts: { upload, count, bytes: count * PART_BYTES } });
}

test("a cache evicts for a value that is larger than the space that it keeps free, and for the writes after it", () => {
  const shard = fullShard("");
  for (const part of range(PARTS)) expect(stage(shard, "u", part), `part ${part}`).toEqual(STAGED);
  expect(shard.write(named("u", PARTS))).toMatchObject({ kind: "stored" });
  for (const at of range(8)) {
    expect(shard.write(put(`later ${at}`, { value: new Uint8Array(PART_BYTES) }))).toMatchObject({ kind: "stored" });
    shard.settle();
  }
});

test("a shard of KV data refuses a value that does not fit as full, not as overloaded", () => {
  const shard = new CollectedShard({ storageBytesMax: BUDGET_BYTES, namespaces: new Map() });
  shard.apply(put(storedKey("kv", "kept"), { value: new Uint8Array(0.9 * BUDGET_BYTES) }));
  const refusals = range(PARTS).flatMap((part) => {
    const outcome = stage(shard, "u", part);
    return "status" in outcome ? outcome.status : [];
  });
  expect(new Set(refusals)).toEqual(new Set(["full"]));
});

test("while writes find no space, a slow upload keeps its parts, and an abandoned one loses them", () => {
  const shard = fullShard("kv");
  const refuseAWrite = () => {
    expect(shard.write(put("other", { value: new Uint8Array(BUDGET_BYTES / 10) }))).toHaveProperty("status");
    shard.settle();
  };
  const hasFirstPart = () => shard.has(partKey(KEY, "u", 0));
  for (let waitedMs = 0; waitedMs < 2 * ORPHAN_GRACE_MS; waitedMs += SLOWEST_PART_MS) {
    expect(stage(shard, "u", waitedMs === 0 ? 0 : 1)).toEqual(STAGED);
    shard.nowMs += SLOWEST_PART_MS;
    refuseAWrite();
    expect(hasFirstPart()).toBe(true);
  }
  shard.nowMs += ORPHAN_GRACE_FULL_MS;
  refuseAWrite();
  expect(hasFirstPart()).toBe(false);
});

test("the parts of a value that is replaced right after its upload count as removed", () => {
  const shard = fullShard("");
  for (const part of range(2)) stage(shard, "u", part);
  const evicted = shard.counters.rows_evicted;
  shard.write(named("u", 2));
  shard.write(put(KEY));
  for (let at = 0; shard.store.usage.bytes < 0.98 * BUDGET_BYTES; at++) shard.apply(put(`later ${at}`));
  shard.collector.leadershipChanged();
  shard.settle();
  expect(shard.counters.rows_evicted).toBe(evicted);
});
