// What housekeeping removes, what it leaves, and when it pauses.

import { describe, expect, test } from "vitest";
import { partKey, storedKey } from "../../../common/keys/keyspace.ts";
import { PART_BYTES_MAX } from "../../../common/keys/limits.ts";
import { ORPHANS_MAX } from "../../../durable/shard/admission/orphan-list.ts";
import { COLLECTION_WAIT_MS, PASS_PAUSE_MS, SHORT_PAUSE_MS } from "../../../durable/shard/admission/pass-schedule.ts";
import { SOFTEN_BYTES_MAX } from "../../../durable/shard/maintenance/garbage-collector.ts";
import { ORPHAN_GRACE_FULL_MS, ORPHAN_GRACE_MS } from "../../../durable/shard/maintenance/orphans.ts";
import { SLICE_ROWS } from "../../../durable/shard/maintenance/pass.ts";
import type { AppendMutation, TransactionOperation } from "../../../durable/store/command.ts";
import { PURGE_NAMES_CHARS_MAX, RANGE_TOMBSTONES_MAX } from "../../../durable/store/state/shard-metadata.ts";
import { slotOf } from "../../../routing/slots.ts";
import type { Namespaces } from "../../../settings/namespace-settings.ts";
import { CollectedShard, cached, put, range, START_MS } from "./collected-shard.ts";

const TTL_MS = 10_000;
const NO_NAMESPACES: Namespaces = new Map();

function purgeOf(tag: string, isSoft = false) {
  return { kind: "purge", scope: { kind: "tag", namespace: "", tag }, isSoft } as const;
}

function reclaimedKeys({ proposed }: CollectedShard): string[] {
  return proposed.flatMap((mutation) => (mutation.kind === "reclaim" ? mutation.rows.map(({ key }) => key) : []));
}

describe("expired rows", () => {
  test("are removed in slices of limited size, from memory and from the table, and then there is nothing left to do", () => {
    const keeping = new CollectedShard();
    keeping.apply(...range(700).map((number) => put(`table-${number}`, { ttlMs: TTL_MS })));
    keeping.checkpoint();
    keeping.apply(...range(300).map((number) => put(`memory-${number}`, { ttlMs: TTL_MS })));
    keeping.apply(put("lasting"));
    keeping.nowMs += TTL_MS;
    keeping.settle();
    expect(keeping.store.usage).toMatchObject({ keys: 1, expiring: 0 });
    expect(keeping.has("lasting")).toBe(true);
    const sizes = keeping.proposed.map((mutation) => (mutation.kind === "reclaim" ? mutation.rows.length : 0));
    expect(Math.max(...sizes)).toBeLessThanOrEqual(SLICE_ROWS);
    const reads = keeping.table.headReads;
    keeping.nowMs += 10 * PASS_PAUSE_MS;
    keeping.settle();
    expect(keeping.table.headReads).toBe(reads);
  });

  test("are removed at one slice a second while slots move", () => {
    const keeping = new CollectedShard();
    keeping.apply(...range(1_000).map((number) => put(`k${number}`, { ttlMs: TTL_MS })));
    keeping.topology.moves = [{}];
    keeping.nowMs += TTL_MS;
    for (const endMs = keeping.nowMs + 1_500; keeping.nowMs < endMs; keeping.commit()) keeping.turn();
    expect(keeping.counters.rows_reclaimed).toBe(2 * SLICE_ROWS);
  });

  test("never go early, and a shard without new expired rows is not walked over again", () => {
    const keeping = new CollectedShard();
    keeping.apply(...range(10).map((number) => put(`k${number}`, { ttlMs: 10 * PASS_PAUSE_MS })));
    keeping.checkpoint();
    keeping.settle();
    const reads = keeping.table.headReads;
    expect(reads).toBe(0);
    keeping.nowMs = START_MS + 10 * PASS_PAUSE_MS - 1_000;
    keeping.settle();
    expect(keeping.table.headReads).toBe(reads);
    expect(keeping.proposed).toEqual([]);
    keeping.nowMs = START_MS + 10 * PASS_PAUSE_MS;
    keeping.settle();
    expect(keeping.store.usage.keys).toBe(0);
  });

  test("stay while background work is paused, and go when the pause ends by itself; eviction goes on", () => {
    const keeping = new CollectedShard();
    keeping.apply(...range(10).map((number) => put(`k${number}`, { ttlMs: TTL_MS })));
    keeping.nowMs += TTL_MS;
    keeping.background.until(keeping.nowMs + 60_000);
    keeping.settle();
    expect([keeping.proposed, keeping.table.headReads]).toEqual([[], 0]);
    keeping.nowMs += 60_000;
    keeping.settle();
    expect(keeping.store.usage.keys).toBe(0);

    const pressed = new CollectedShard({ storageBytesMax: 2_000, namespaces: NO_NAMESPACES });
    pressed.background.until(pressed.nowMs + 60_000);
    pressed.apply(...range(40).map((number) => cached(`k${number}`)));
    pressed.settle();
    expect(pressed.store.usage.bytes).toBeLessThanOrEqual(2_000);
  });

  test("stay if they were written again between the look and the removal", () => {
    const keeping = new CollectedShard();
    keeping.apply(put("k", { ttlMs: TTL_MS }));
    keeping.nowMs += TTL_MS;
    keeping.turn();
    expect(reclaimedKeys(keeping)).toEqual(["k"]);
    keeping.store.apply({ stampMs: keeping.nowMs, mutations: [put("k", { value: new Uint8Array(7) })] });
    keeping.commit();
    expect(keeping.store.find(slotOf("k"), "k")?.value.byteLength).toBe(7);
  });

  test("are judged by the log's clock while a batch is in flight, because an access in it may extend them", () => {
    const keeping = new CollectedShard();
    keeping.apply(put("k", { slidingMs: TTL_MS }));
    const access = { kind: "touch", slot: slotOf("k"), key: "k", isAccess: true } as const;
    const stampMs = keeping.nowMs + TTL_MS - 1;
    // A client's write is proposed and not applied yet.
    keeping.core.status.lastIndex += 1;
    keeping.nowMs += 2 * TTL_MS;
    keeping.turn();
    expect(keeping.proposed).toEqual([]);
    keeping.store.apply({ stampMs, mutations: [access] });
    keeping.commit();
    expect(keeping.store.read(slotOf("k"), "k", stampMs + TTL_MS)).toBeDefined();
  });

  test("of the table are judged by their newest access", () => {
    const keeping = new CollectedShard();
    keeping.apply(put("k", { slidingMs: TTL_MS }), put("other", { ttlMs: TTL_MS }));
    keeping.checkpoint();
    keeping.nowMs += TTL_MS;
    keeping.apply({ kind: "touch", slot: slotOf("k"), key: "k", isAccess: true });
    keeping.nowMs += TTL_MS / 2;
    keeping.settle();
    expect(reclaimedKeys(keeping)).toEqual(["other"]);
  });

  test("are looked for again in a new leadership, so that purges outlast removals that were never applied", () => {
    const keeping = new CollectedShard();
    keeping.apply(put("k", { tags: ["t"] }), purgeOf("t"));
    keeping.turn();
    expect(reclaimedKeys(keeping)).toEqual(["k"]);
    // Another leader has cut the removal off the log.
    keeping.log.length = 0;
    keeping.core.status.lastIndex = keeping.core.status.appliedIndex;
    keeping.collector.leadershipChanged();
    keeping.settle();
    expect(keeping.has("k")).toBe(false);
    expect(keeping.store.shardMetadata.purges).toBe(0);
  });

  test("are removed once: the next slice waits until the last removal is applied", () => {
    const keeping = new CollectedShard();
    keeping.apply(...range(3 * SLICE_ROWS).map((number) => put(`k${number}`, { ttlMs: TTL_MS })));
    keeping.nowMs += TTL_MS;
    for (const _ of range(5)) keeping.turn();
    expect(keeping.proposed).toHaveLength(1);
    keeping.settle();
    const keys = reclaimedKeys(keeping);
    expect(new Set(keys).size).toBe(keys.length);
    expect(keys).toHaveLength(3 * SLICE_ROWS);
  });

  test("are left alone by a follower, a sleeping leader, and a leader that transfers its leadership", () => {
    const keeping = new CollectedShard();
    keeping.apply(put("k", { ttlMs: 1 }));
    keeping.nowMs += 1;
    for (const state of [
      { role: "follower" },
      { quiescent: true, lastActivityMs: 0 },
      { canPropose: false },
    ] as const) {
      const before = { ...keeping.core.status };
      Object.assign(keeping.core.status, state);
      keeping.turn();
      expect(keeping.proposed).toEqual([]);
      Object.assign(keeping.core.status, {
        role: before.role,
        quiescent: before.quiescent,
        canPropose: before.canPropose,
      });
    }
    keeping.turn();
    expect(reclaimedKeys(keeping)).toEqual(["k"]);
    expect(keeping.core.activities).toBe(0);
  });

  test("are all found although a checkpoint moves rows behind the walk", () => {
    const keeping = new CollectedShard();
    keeping.apply(...range(3 * SLICE_ROWS).map((number) => put(`k${number}`, { ttlMs: TTL_MS, tags: ["t"] })));
    keeping.apply(purgeOf("t"));
    keeping.turn();
    keeping.commit();
    keeping.checkpoint();
    keeping.settle();
    expect(keeping.store.usage.keys).toBe(0);
    expect(keeping.store.shardMetadata.purges).toBe(0);
  });
});

describe("purges", () => {
  test("purged rows are removed and the purge is forgotten", () => {
    const keeping = new CollectedShard();
    keeping.apply(put("a", { tags: ["t"] }), put("b"), purgeOf("t"));
    keeping.settle();
    expect(reclaimedKeys(keeping)).toEqual(["a"]);
    expect(keeping.store.shardMetadata.purges).toBe(0);
    expect(keeping.has("b")).toBe(true);
  });

  test("a purge during a pass outlasts the pass: it covers rows that the pass has already seen", () => {
    const keeping = new CollectedShard();
    keeping.apply(...range(SLICE_ROWS + 10).map((number) => put(`k${number}`, { tags: ["late"] })));
    keeping.apply(put("early", { tags: ["early"] }), purgeOf("early"));
    keeping.turn();
    keeping.apply(purgeOf("late"));
    while (!keeping.proposed.some(({ kind }) => kind === "forget_purges")) {
      keeping.turn();
      keeping.commit();
    }
    expect(keeping.store.shardMetadata.purges).toBe(1);
    for (const number of range(SLICE_ROWS + 10)) {
      expect(keeping.store.read(slotOf(`k${number}`), `k${number}`, keeping.nowMs)).toBeUndefined();
    }
    keeping.nowMs += PASS_PAUSE_MS;
    keeping.settle();
    expect(keeping.store.usage.keys).toBe(0);
    expect(keeping.store.shardMetadata.purges).toBe(0);
  });

  test("a soft purge is remembered while a row from before it exists", () => {
    const keeping = new CollectedShard();
    keeping.apply(put("old", { tags: ["t"] }), purgeOf("t", true));
    keeping.settle();
    expect(keeping.store.shardMetadata.purges).toBe(1);
    expect(keeping.store.read(slotOf("old"), "old", keeping.nowMs)?.extras?.staleMs).toBe(START_MS);
    keeping.apply(put("old", { tags: ["t"] }));
    keeping.nowMs += PASS_PAUSE_MS;
    keeping.settle();
    expect(keeping.store.shardMetadata.purges).toBe(0);
  });

  test("one softly purged row that is never written again does not fill the memory for purges", () => {
    const namespaces: Namespaces = new Map([["", { evict: false }]]);
    const keeping = new CollectedShard({ storageBytesMax: 1e9, namespaces });
    keeping.apply(put("old", { tags: ["t"], ttlMs: 1e9, staleIfErrorMs: 1e9 }), purgeOf("t", true));
    const purged = (from: number, to: number) => {
      for (let number = from; number < to; number++) keeping.apply(purgeOf(`other-${number}`));
    };
    purged(0, RANGE_TOMBSTONES_MAX / 2 - 1);
    keeping.settle();
    // There is room for the purge, so the row is not rewritten.
    expect(keeping.store.shardMetadata.purges).toBe(RANGE_TOMBSTONES_MAX / 2);
    expect(keeping.store.find(slotOf("old"), "old")?.extras?.purgedMs).toBeUndefined();
    purged(RANGE_TOMBSTONES_MAX / 2 - 1, RANGE_TOMBSTONES_MAX / 2 + 10);
    keeping.nowMs += PASS_PAUSE_MS;
    keeping.settle();
    expect(keeping.store.shardMetadata.purges).toBe(0);
    expect(keeping.store.read(slotOf("old"), "old", keeping.nowMs)?.extras?.staleMs).toBe(START_MS);
    // A later purge covers the row like any other.
    keeping.apply(purgeOf("t"));
    expect(keeping.store.read(slotOf("old"), "old", keeping.nowMs)).toBeUndefined();
  });

  test("a caller that has used its share of purges soon has capacity again, although a stale row keeps them all", () => {
    const keeping = new CollectedShard();
    keeping.apply(put("old", { tags: ["t"], ttlMs: 1e9, staleIfErrorMs: 1e9 }), purgeOf("t", true));
    keeping.settle();
    const mine = (number: number) => keeping.apply({ ...purgeOf(`mine-${number}`, true), owner: "token:a" });
    for (let number = 0; number < RANGE_TOMBSTONES_MAX; number++) mine(number);
    const { purges } = keeping.store.shardMetadata;
    expect(purges).toBeLessThan(RANGE_TOMBSTONES_MAX / 2);
    keeping.nowMs += SHORT_PAUSE_MS;
    keeping.settle();
    expect(keeping.store.shardMetadata.purges).toBe(0);
    expect(keeping.store.read(slotOf("old"), "old", keeping.nowMs)?.extras?.staleMs).toBe(START_MS);
  });

  test("purges are recorded in rows a few at a time, also with long names and large values", () => {
    const keeping = new CollectedShard();
    const size = SOFTEN_BYTES_MAX / 2;
    for (const number of range(5)) keeping.apply(put(`k${number}`, { tags: ["t"], value: new Uint8Array(size) }));
    keeping.apply(purgeOf("t", true));
    const prefix = "p".repeat(1_000);
    for (let number = 0; number < PURGE_NAMES_CHARS_MAX / 2_000 + 1; number++) {
      const scope = { kind: "prefix", namespace: "", prefix: `${prefix}${number}` } as const;
      keeping.apply({ kind: "purge", scope, isSoft: false });
    }
    keeping.settle();
    const softened = () =>
      keeping.proposed.flatMap((mutation) =>
        mutation.kind === "reclaim" && mutation.softens === true ? [mutation.rows.length] : [],
      );
    expect(softened()).toEqual([2]);
    expect(keeping.store.shardMetadata.purges).toBeGreaterThan(0);
    for (const _ of range(2)) {
      keeping.nowMs += PASS_PAUSE_MS;
      keeping.settle();
    }
    expect(softened()).toEqual([2, 2, 1]);
    expect(keeping.store.shardMetadata.purges).toBe(0);
  });

  test("purges since a right to load a value was granted are forgotten when it ends", () => {
    const keeping = new CollectedShard();
    const wish = { slot: slotOf("k"), key: "k", holder: "h", tags: [], untilMs: keeping.nowMs + 30_000 };
    expect(keeping.fills.grant(wish, keeping.nowMs)).toBeDefined();
    keeping.apply(purgeOf("t"));
    keeping.settle();
    expect(keeping.store.shardMetadata.purges).toBe(1);
    keeping.nowMs += PASS_PAUSE_MS;
    keeping.settle();
    expect(keeping.store.shardMetadata.purges).toBe(0);
  });
});

describe("parts of large values", () => {
  const stage = (upload: string, part: number) =>
    ({ kind: "stage", slot: slotOf("big"), key: "big", upload, part, value: new Uint8Array(50) }) as const;
  const named = (upload: string) => put("big", { value: new Uint8Array(0), parts: { upload, count: 2, bytes: 100 } });

  test("go when no value has named them for the grace period; those of a value stay", () => {
    const keeping = new CollectedShard();
    keeping.apply(stage("u1", 0), stage("u1", 1), named("u1"), stage("u2", 0), stage("u2", 1), named("u2"));
    keeping.settle();
    keeping.nowMs += ORPHAN_GRACE_MS - PASS_PAUSE_MS;
    keeping.settle();
    expect(keeping.has(partKey("big", "u1", 0))).toBe(true);
    keeping.nowMs += 2 * PASS_PAUSE_MS;
    keeping.settle();
    expect(keeping.has(partKey("big", "u1", 0))).toBe(false);
    expect(keeping.has(partKey("big", "u1", 1))).toBe(false);
    expect(keeping.has(partKey("big", "u2", 1))).toBe(true);
    const reads = keeping.table.headReads;
    keeping.nowMs += 2 * PASS_PAUSE_MS;
    keeping.settle();
    keeping.nowMs += 2 * PASS_PAUSE_MS;
    keeping.settle();
    // One pass sees what the last one has changed, and then no pass starts.
    expect(keeping.table.headReads - reads).toBeLessThanOrEqual(2);
  });

  test("of a deleted value stay for the grace period, for clients that still read it", () => {
    const keeping = new CollectedShard();
    keeping.apply(stage("u1", 0), stage("u1", 1), named("u1"));
    keeping.settle();
    keeping.nowMs += 2 * ORPHAN_GRACE_MS;
    keeping.apply({ kind: "delete", slot: slotOf("big"), key: "big" });
    keeping.settle();
    keeping.nowMs += ORPHAN_GRACE_MS - PASS_PAUSE_MS;
    keeping.settle();
    expect(keeping.has(partKey("big", "u1", 0))).toBe(true);
    keeping.nowMs += 2 * PASS_PAUSE_MS;
    keeping.settle();
    expect(keeping.has(partKey("big", "u1", 0))).toBe(false);
  });

  test("of an unfinished upload go after the grace period, even if the group sleeps between all requests", () => {
    const keeping = new CollectedShard();
    keeping.apply(stage("u1", 0), stage("u1", 1));
    for (let waits = 0; waits * PASS_PAUSE_MS < ORPHAN_GRACE_MS; waits++) {
      expect(keeping.has(partKey("big", "u1", 0))).toBe(true);
      keeping.nowMs += PASS_PAUSE_MS;
      keeping.collector.leadershipChanged();
      keeping.settle();
    }
    keeping.nowMs += PASS_PAUSE_MS;
    keeping.collector.leadershipChanged();
    keeping.settle();
    expect([keeping.has(partKey("big", "u1", 0)), keeping.has(partKey("big", "u1", 1))]).toEqual([false, false]);
  });

  test.each([
    ["a shard", NO_NAMESPACES],
    ["a namespace that evicts nothing", new Map([["", { quotaBytesPerShard: 8_000, evict: false }]])],
  ])(
    "that replaced values have left fill %s for a short grace only, also while background work is paused",
    (_, namespaces) => {
      const keeping = new CollectedShard({ storageBytesMax: namespaces.size === 0 ? 8_000 : 1_000_000, namespaces });
      keeping.background.until(START_MS + 60 * ORPHAN_GRACE_MS);
      const part = (upload: string, at: number) => ({ ...stage(upload, at), value: new Uint8Array(500) });
      const replace = (upload: string) => [keeping.write(part(upload, 0)), keeping.write(part(upload, 1))];
      let uploads = 0;
      for (; uploads < 10; uploads++) {
        if (replace(`u${uploads}`).some((outcome) => "status" in outcome)) break;
        keeping.apply(named(`u${uploads}`));
        keeping.settle();
      }
      expect(uploads).toBeGreaterThan(1);
      expect(uploads).toBeLessThan(10);
      keeping.nowMs += ORPHAN_GRACE_FULL_MS / 2;
      keeping.settle();
      expect(keeping.has(partKey("big", "u0", 0))).toBe(true);
      for (const attempt of range(2)) {
        keeping.nowMs += PASS_PAUSE_MS;
        replace(`refused${attempt}`);
        keeping.settle();
      }
      expect(keeping.has(partKey("big", "u0", 0))).toBe(false);
      expect(replace("again")).toEqual([{ kind: "staged" }, { kind: "staged" }]);
    },
  );

  test("stay if a value names them within the grace period", () => {
    const keeping = new CollectedShard();
    keeping.apply(stage("u1", 0), stage("u1", 1));
    keeping.settle();
    keeping.nowMs += ORPHAN_GRACE_MS - 1_000;
    keeping.apply(named("u1"));
    keeping.nowMs += 10 * PASS_PAUSE_MS;
    keeping.settle();
    expect(keeping.has(partKey("big", "u1", 1))).toBe(true);
  });
});

describe("eviction", () => {
  /** Bytes of a row that `cached` makes. Its key counts twice. */
  const ROW_BYTES = 64 + 100 + 2 * 8;
  const named = (number: number) => `k${String(number).padStart(7, "0")}`;

  test("starts above the high watermark, stops at the low one, and spares rows that are read", () => {
    const keeping = new CollectedShard({ storageBytesMax: 2_000 * ROW_BYTES, namespaces: NO_NAMESPACES });
    const popular = range(100).map((number) => named(number * 17));
    for (const number of range(1_960)) keeping.write(cached(named(number)));
    for (const _ of range(8)) for (const key of popular) keeping.eviction.noteRead(key, true, 1_960);
    keeping.checkpoint();
    keeping.settle();
    expect(keeping.counters.rows_evicted).toBe(0);
    keeping.write(cached(named(1_960)));
    keeping.settle();
    expect(keeping.counters.rows_evicted).toBeGreaterThan(0);
    expect(keeping.store.usage.bytes).toBeLessThanOrEqual(1_920 * ROW_BYTES);
    expect(keeping.store.usage.bytes).toBeGreaterThan(1_910 * ROW_BYTES);
    for (const key of popular) expect(keeping.has(key)).toBe(true);
    // Newly written rows are spared, because no client has had time to read them.
    expect(keeping.has(named(1_960))).toBe(true);
  });

  test.each([
    ["kv", false],
    ["kv.sessions", false],
    ["kv-migration", false],
    ["kvetch", true],
  ])("without any setting, a full shard evicts from the namespace %s: %s", (namespace, isEvicted) => {
    const keeping = new CollectedShard({ storageBytesMax: 100 * 200, namespaces: new Map() });
    const key = (number: number) => storedKey(namespace, String(number).padStart(4, "0"));
    for (const number of range(300)) keeping.write(cached(key(number)));
    const held = keeping.store.usage.keys;
    keeping.settle();
    expect(keeping.store.usage.keys < held).toBe(isEvicted);
    expect(keeping.write(cached(key(500)))).toMatchObject(isEvicted ? { kind: "stored" } : { status: "full" });
    // A slot of another shard fits only if this shard can evict for it.
    expect(keeping.admission.arrivals.problem({ bytes: 5_000, keptBytes: 5_000 }, []) === undefined).toBe(isEvicted);
  });

  test("a new shard that is nearly full of values that must stay refuses no slot over cached values", () => {
    const keeping = new CollectedShard({ storageBytesMax: 20_000, namespaces: NO_NAMESPACES });
    keeping.apply(cached(storedKey("kv", "large"), { value: new Uint8Array(19_300) }));
    keeping.apply(cached("cached", { value: new Uint8Array(1_000) }));
    const takes = (keptBytes: number, isNewShard: boolean) =>
      keeping.admission.arrivals.problem({ bytes: 5_000, keptBytes }, [], isNewShard) === undefined;
    expect([takes(100, true), takes(1_000, true), takes(100, false)]).toEqual([true, false, false]);
  });

  test("only a new shard takes a slot into its reserve, and only as far as writes could have filled that", () => {
    const { admission } = new CollectedShard({ storageBytesMax: 16_000, namespaces: NO_NAMESPACES });
    const takes = (bytes: number, recordBytes: number, pinnedBytes: number, isNewShard = true) => {
      const namespaces = [{ namespace: "", bytes, recordBytes, pinnedBytes, sourceQuotaShare: 0 }];
      return admission.arrivals.problem({ bytes, keptBytes: bytes, namespaces }, [], isNewShard) === undefined;
    };
    expect([takes(17_000, 5_000, 0), takes(18_000, 5_000, 3_000)]).toEqual([true, true]);
    expect([takes(17_001, 5_000, 0), takes(18_001, 5_000, 3_000), takes(16_001, 0, 0)]).not.toContain(true);
    expect(takes(17_000, 5_000, 0, false)).toBe(false);
  });

  test.each([
    { bytes: 9_000, evict: true, isFull: false },
    { bytes: 9_500, evict: true, isFull: true },
    { bytes: 9_500, evict: false, isFull: false },
  ])("$bytes bytes in a quota of 10,000 with evict $evict are a full cache: $isFull", ({ bytes, evict, isFull }) => {
    const namespaces = new Map([["app", { quotaBytesPerShard: 10_000, evict }]]);
    const keeping = new CollectedShard({ storageBytesMax: 100_000, namespaces });
    keeping.apply(cached(storedKey("app", "k"), { value: new Uint8Array(bytes) }));
    expect(keeping.admission.occupancy.isFullCache("app")).toBe(isFull);
  });

  test("race: a cache that eviction has just halved counts as full until the resize ends", () => {
    const namespaces = new Map([["app", { quotaBytesPerShard: 10_000 }]]);
    const keeping = new CollectedShard({ storageBytesMax: 100_000, namespaces });
    keeping.topology.moves = [{}];
    keeping.apply(...["a", "b"].map((key) => cached(storedKey("app", key), { value: new Uint8Array(5_000) })));
    keeping.settle();
    expect([keeping.store.usage.keys, keeping.admission.occupancy.isFullCache("app")]).toEqual([1, true]);
    keeping.topology.moves = [];
    keeping.settle();
    expect(keeping.admission.occupancy.isFullCache("app")).toBe(false);
  });

  describe("a shard that is full of values that must stay", () => {
    const session = (number: number) => storedKey("kv.sessions", String(number).padStart(5, "0"));
    /** Holds many slices of rows, of which the collector has seen none. */
    function filled(options: { ttlMs?: number }, cachedBytes?: number) {
      const shard = new CollectedShard({ storageBytesMax: 10 * SLICE_ROWS * 200, namespaces: new Map() });
      if (cachedBytes !== undefined) shard.write(cached("cached", { value: new Uint8Array(cachedBytes) }));
      let number = 0;
      while (shard.store.usage.bytes < 10 * SLICE_ROWS * 200 - 200) shard.write(cached(session(number++), options));
      shard.checkpoint();
      return shard;
    }
    const large = cached(session(99_999), { value: new Uint8Array(1_000) });

    test.each([
      ["nothing", undefined, "full"],
      ["less than the write", 10, "full"],
      ["enough", 2_000, "stored"],
    ])("and may evict %s answers from its counters, if no pass ends in time", (_, cachedBytes, answer) => {
      const shard = filled({ ttlMs: 3_600_000 }, cachedBytes);
      shard.write(large);
      shard.nowMs += COLLECTION_WAIT_MS;
      expect(shard.write(large)).toMatchObject(answer === "full" ? { status: answer } : { kind: answer });
    });

    test("does not search its rows again and again", () => {
      const shard = filled({});
      shard.settle();
      const { headReads } = shard.table;
      shard.nowMs += PASS_PAUSE_MS;
      expect(shard.write(large)).toMatchObject({ status: "full" });
      shard.settle();
      expect(shard.table.headReads).toBe(headReads);
    });

    test("takes writes again once they have expired, even while background work is paused", () => {
      const shard = filled({ ttlMs: 1_000 });
      shard.nowMs += 2_000;
      shard.background.until(shard.nowMs + 3_600_000);
      expect(shard.write(large)).toMatchObject({ status: "overloaded" });
      shard.nowMs += COLLECTION_WAIT_MS;
      expect(shard.write(large)).toMatchObject({ status: "full" });
      shard.settle();
      expect(shard.write(large)).toMatchObject({ kind: "stored" });
    });
  });

  test("spares no-evict namespaces, locks and limits; with nothing else left, writes are refused as full", () => {
    const namespaces: Namespaces = new Map([["ledger", { evict: false }]]);
    const keeping = new CollectedShard({ storageBytesMax: 100 * 200, namespaces });
    const key = (number: number) => storedKey("ledger", String(number).padStart(4, "0"));
    const replies = range(200).map((number) => keeping.write(cached(key(number))));
    expect(replies.at(-1)).toMatchObject({ status: "full" });
    const held = keeping.store.usage.keys;
    const turns = keeping.settle();
    expect(turns).toBeLessThan(100);
    expect(keeping.store.usage.keys).toBe(held);
    expect(keeping.evictionReports).toEqual([]);
    expect(keeping.write(cached(key(500)))).toMatchObject({ status: "full" });
    // Writes that need no room are accepted, and the refusals end once there is room.
    expect(keeping.write(cached(key(0)))).toMatchObject({ kind: "stored", created: false });
    for (const number of range(20)) keeping.write({ kind: "delete", slot: slotOf(key(number)), key: key(number) });
    keeping.settle();
    expect(keeping.write(cached(key(500)))).toMatchObject({ kind: "stored" });
    // Race: the result of the last pass counts until the next one may begin, even if there was room in between.
    const again = range(30).map((number) => keeping.write(cached(key(501 + number))));
    keeping.settle();
    expect(again.at(-1)).toMatchObject({ status: "full" });
    // Then the next pass looks again.
    keeping.nowMs += PASS_PAUSE_MS;
    expect(keeping.write(cached(key(600)))).toMatchObject({ status: "full" });
    keeping.settle();
    expect(keeping.write(cached(key(600)))).toMatchObject({ status: "full" });
  });

  test("takes rows from a namespace above its quota, and not from others", () => {
    const namespaces: Namespaces = new Map([["pages", { quotaBytesPerShard: 100 * 200 }]]);
    const keeping = new CollectedShard({ storageBytesMax: 1e9, namespaces });
    for (const number of range(300)) keeping.write(cached(named(number)));
    for (const number of range(400)) {
      keeping.write(cached(storedKey("pages", named(number))));
      if (number % 10 === 0) keeping.settle();
    }
    // While eviction is behind, the writer is asked to retry.
    const ahead = range(50).map((number) => keeping.write(cached(storedKey("pages", named(1_000 + number)))));
    expect(ahead.at(-1)).toMatchObject({ status: "overloaded" });
    keeping.settle();
    expect(keeping.store.usage.of("pages").bytes).toBeLessThanOrEqual(100 * 200);
    expect(keeping.store.usage.of("pages").keys).toBeGreaterThan(50);
    expect(keeping.store.usage.of("").keys).toBe(300);
  });

  test("frees capacity for a value that is larger than the space between the watermarks, but not for one above the quota", () => {
    const quotaBytesPerShard = 20_000;
    const namespaces: Namespaces = new Map([["pages", { quotaBytesPerShard }]]);
    const keeping = new CollectedShard({ storageBytesMax: 1e9, namespaces });
    const page = (number: number, bytes = 3_000) =>
      cached(storedKey("pages", named(number)), { value: new Uint8Array(bytes) });
    for (const number of range(6)) expect(keeping.write(page(number))).toMatchObject({ kind: "stored" });
    // 18,500 bytes are below the mark at which eviction starts, but the seventh value does not fit.
    expect(keeping.write(page(6))).toMatchObject({ status: "overloaded" });
    keeping.settle();
    expect(keeping.write(page(6))).toMatchObject({ kind: "stored" });
    expect(keeping.counters.rows_evicted).toBe(1);
    // Once the value has got its room, no more is made for it.
    keeping.settle();
    expect(keeping.counters.rows_evicted).toBe(1);
    expect(keeping.write(page(7, quotaBytesPerShard))).toMatchObject({ status: "full" });
    keeping.settle();
    expect(keeping.counters.rows_evicted).toBe(1);
  });

  test("of a no-evict namespace never happens: its quota refuses as full, its size limit as invalid, and its lifetime is the default", () => {
    const settings = { quotaBytesPerShard: 1_000, evict: false, maxValueBytes: 200, ttlMs: 60_000 };
    const keeping = new CollectedShard({ storageBytesMax: 1e9, namespaces: new Map([["q", settings]]) });
    const key = (number: number) => storedKey("q", `${number}`);
    expect(keeping.write(cached(key(0)))).toMatchObject({ kind: "stored", expiresMs: START_MS + 60_000 });
    expect(keeping.write(cached(key(0), { ttlMs: 5 }))).toMatchObject({ expiresMs: START_MS + 5 });
    expect(keeping.write(cached(key(1), { value: new Uint8Array(201) }))).toMatchObject({ status: "invalid" });
    const replies = range(10).map((number) => keeping.write(cached(key(number))));
    expect(replies.at(-1)).toMatchObject({ status: "full" });
    keeping.settle();
    expect(keeping.write(cached(key(9)))).toMatchObject({ status: "full" });
    expect(keeping.store.usage.of("q").bytes).toBeLessThanOrEqual(1_000);
    expect(keeping.write(cached("elsewhere"))).toMatchObject({ kind: "stored" });
  });

  test("a repeated write with its idempotency key gets the first outcome, although there is no capacity any more", () => {
    const settings = { quotaBytesPerShard: 1_000, evict: false };
    const keeping = new CollectedShard({ storageBytesMax: 1e9, namespaces: new Map([["q", settings]]) });
    const key = (number: number) => storedKey("q", `${number}`);
    const once = cached(key(0), { idempotency: { id: "once", fingerprint: "f" } });
    const first = keeping.write(once);
    expect(first).toMatchObject({ kind: "stored" });
    keeping.write({ kind: "delete", slot: slotOf(key(0)), key: key(0) });
    for (const number of range(10)) keeping.write(cached(key(number + 1)));
    expect(keeping.write(cached(key(0)))).toMatchObject({ status: "full" });
    expect(keeping.write(once)).toEqual(first);
    expect(keeping.store.read(slotOf(key(0)), key(0), START_MS)).toBeUndefined();
  });

  test("a namespace's size limit and lifetime hold in the branch of a transaction that is done", () => {
    const keeping = new CollectedShard({
      storageBytesMax: 1e9,
      namespaces: new Map([["q", { maxValueBytes: 200, ttlMs: 60_000 }]]),
    });
    const key = (name: string) => storedKey("q", `{t}${name}`);
    const slot = slotOf(key("a"));
    const append = (name: string, bytes: number): AppendMutation => {
      return { kind: "append", slot, key: key(name), value: new Uint8Array(bytes), contentType: "" };
    };
    const transaction = (onSuccess: readonly TransactionOperation[], onFailure: readonly TransactionOperation[] = []) =>
      keeping.write({ kind: "transaction", slot, key: key("a"), compare: [], onSuccess, onFailure });
    const increment = { kind: "increment", slot, key: key("n"), by: "1" } as const;
    const lasting = { kind: "stored", expiresMs: START_MS + 60_000 };
    expect(transaction([cached(key("a")), append("b", 200), increment])).toMatchObject({
      kind: "transaction",
      results: [lasting, lasting, { kind: "number", expiresMs: START_MS + 60_000 }],
    });
    expect(transaction([cached(key("a"), { ttlMs: 5 })])).toMatchObject({ results: [{ expiresMs: START_MS + 5 }] });
    // Only one of the two branches is done, so their appends do not add up.
    expect(transaction([append("c", 150)], [append("c", 150)])).toMatchObject({ kind: "transaction" });
    const tooLarge: readonly (readonly TransactionOperation[])[] = [
      [cached(key("d"), { value: new Uint8Array(201) })],
      [append("c", 51)],
      [append("d", 150), append("d", 51)],
      [cached(key("b"), { value: new Uint8Array(1) }), append("b", 200)],
    ];
    for (const operations of tooLarge) {
      expect(transaction(operations)).toMatchObject({ status: "invalid" });
      expect(transaction([], operations)).toMatchObject({ status: "invalid" });
    }
    expect(keeping.has(key("d"))).toBe(false);
  });

  test("a namespace's size limit counts the value that an append extends, and all earlier parts of an upload", () => {
    const maxValueBytes = PART_BYTES_MAX + 10;
    const keeping = new CollectedShard({ storageBytesMax: 1e9, namespaces: new Map([["q", { maxValueBytes }]]) });
    const target = { slot: slotOf(storedKey("q", "k")), key: storedKey("q", "k") };
    const append = (bytes: number) =>
      keeping.write({ kind: "append", ...target, value: new Uint8Array(bytes), contentType: "" });
    expect(append(PART_BYTES_MAX)).toMatchObject({ kind: "stored" });
    expect(append(11)).toMatchObject({ status: "invalid" });
    const stage = (part: number, bytes: number) =>
      keeping.write({ kind: "stage", ...target, upload: "u", part, value: new Uint8Array(bytes) });
    expect(stage(0, PART_BYTES_MAX)).toEqual({ kind: "staged" });
    expect(stage(1, 11)).toMatchObject({ status: "invalid" });
    expect(stage(1, 10)).toEqual({ kind: "staged" });
    const named = (count: number, bytes: number) =>
      keeping.write(cached(target.key, { value: new Uint8Array(0), parts: { upload: "u", count, bytes } }));
    expect(named(2, PART_BYTES_MAX + 11)).toMatchObject({ status: "invalid" });
    expect(named(2, maxValueBytes)).toMatchObject({ kind: "stored" });
  });

  test("a part needs capacity beside the old value, and none if it is already stored", () => {
    const namespaces = new Map([["", { quotaBytesPerShard: 50_000, evict: false }]]);
    const keeping = new CollectedShard({ storageBytesMax: 1e9, namespaces });
    const target = { slot: slotOf("k"), key: "k" };
    const stage = (part: number) =>
      keeping.write({ kind: "stage", ...target, upload: "u", part, value: new Uint8Array(19_000) });
    expect(keeping.write(cached("k", { value: new Uint8Array(20_000) }))).toMatchObject({ kind: "stored" });
    expect(stage(0)).toEqual({ kind: "staged" });
    expect(stage(1)).toMatchObject({ status: "full" });
    expect(stage(0)).toEqual({ kind: "staged" });
  });

  test("takes no living rows while parts of replaced values are about to free capacity, even after a new election", () => {
    const keeping = new CollectedShard({ storageBytesMax: 180_000, namespaces: NO_NAMESPACES });
    const slot = slotOf("big");
    keeping.apply(...range(690).map((number) => cached(named(number))));
    for (const upload of ["u1", "u2"]) {
      keeping.apply({
        kind: "stage",
        slot,
        key: "big",
        upload,
        part: 0,
        value: new Uint8Array(30_000),
        isEvictable: true,
      });
      keeping.apply(cached("big", { value: new Uint8Array(0), parts: { upload, count: 1, bytes: 30_000 } }));
    }
    expect(keeping.store.usage.bytes).toBeGreaterThan(0.98 * 180_000);
    keeping.collector.leadershipChanged();
    keeping.settle();
    expect(keeping.counters.rows_evicted).toBe(0);
    for (const number of range(100)) keeping.apply(cached(named(1_000 + number)));
    keeping.settle();
    expect(keeping.counters.rows_evicted).toBe(0);
  });

  test("counts the parts of an evicted value as removed at once, so that nothing else is evicted for them", () => {
    const keeping = new CollectedShard({ storageBytesMax: 100_000, namespaces: NO_NAMESPACES });
    const slot = slotOf("big");
    keeping.apply({
      kind: "stage",
      slot,
      key: "big",
      upload: "u",
      part: 0,
      value: new Uint8Array(30_000),
      isEvictable: true,
    });
    keeping.apply(cached("big", { value: new Uint8Array(0), parts: { upload: "u", count: 1, bytes: 30_000 } }));
    for (const number of range(400)) {
      keeping.apply(cached(named(number)));
      for (const _ of range(3)) keeping.eviction.noteRead(named(number), true, 400);
    }
    expect(keeping.store.usage.bytes).toBeGreaterThan(98_000);
    keeping.settle();
    expect(keeping.has("big")).toBe(false);
    expect(keeping.counters.rows_evicted).toBe(1);
    expect(keeping.has(partKey("big", "u", 0))).toBe(true);
    keeping.nowMs += ORPHAN_GRACE_MS + PASS_PAUSE_MS;
    keeping.settle();
    expect(keeping.has(partKey("big", "u", 0))).toBe(false);
  });

  test("in a namespace above its quota counts the parts of an evicted value as removed, too", () => {
    const keeping = new CollectedShard({
      storageBytesMax: 1e9,
      namespaces: new Map([["", { quotaBytesPerShard: 100_000 }]]),
    });
    keeping.apply({
      kind: "stage",
      slot: slotOf("big"),
      key: "big",
      upload: "u",
      part: 0,
      value: new Uint8Array(30_000),
      isEvictable: true,
    });
    keeping.apply(cached("big", { value: new Uint8Array(0), parts: { upload: "u", count: 1, bytes: 30_000 } }));
    for (const number of range(400)) keeping.write(cached(named(number)));
    keeping.settle();
    expect(keeping.has("big")).toBe(false);
    expect(keeping.counters.rows_evicted).toBe(1);
  });

  test("is reported when it begins, once for each limit", () => {
    const keeping = new CollectedShard({
      storageBytesMax: 100_000,
      namespaces: new Map([["q", { quotaBytesPerShard: 20_000 }]]),
    });
    const fill = (namespace: string, first: number, count: number) => {
      for (const number of range(count)) keeping.apply(cached(storedKey(namespace, named(first + number))));
      keeping.checkpoint();
      keeping.nowMs += PASS_PAUSE_MS;
      keeping.settle();
      return [...keeping.evictionReports];
    };
    expect(fill("q", 0, 10)).toEqual([]);
    expect(fill("q", 10, 150)).toEqual(["q"]);
    const evicted = keeping.counters.rows_evicted;
    expect(fill("q", 160, 150)).toEqual(["q"]);
    expect(keeping.counters.rows_evicted).toBeGreaterThan(evicted);
    expect(fill("", 0, 700)).toEqual(["q", "*"]);
  });

  test("does not pause for one namespace because another has nothing to evict", () => {
    const namespaces: Namespaces = new Map(["stuck", "pages"].map((name) => [name, { quotaBytesPerShard: 20_000 }]));
    const keeping = new CollectedShard({ storageBytesMax: 1e9, namespaces });
    const key = storedKey("stuck", "unfinished");
    keeping.apply({
      kind: "stage",
      slot: slotOf(key),
      key,
      upload: "u",
      part: 0,
      value: new Uint8Array(19_800),
      isEvictable: true,
    });
    // Beyond this number, parts without a value are not counted as removed.
    for (const number of range(2 * ORPHANS_MAX))
      keeping.apply({ kind: "stage", slot: slotOf(key), key, upload: `${number}`, part: 0, value: new Uint8Array(1) });
    keeping.checkpoint();
    keeping.settle();
    for (const number of range(150)) keeping.apply(cached(storedKey("pages", named(number))));
    keeping.checkpoint();
    keeping.settle();
    expect(keeping.store.usage.of("pages").bytes).toBeLessThanOrEqual(20_000);
  });

  test("race: does not pause because the quota was reached when a pass had seen all rows", () => {
    const keeping = new CollectedShard({
      storageBytesMax: 1e9,
      namespaces: new Map([["", { quotaBytesPerShard: 20_000 }]]),
    });
    keeping.apply(cached("expiring", { ttlMs: 10 * PASS_PAUSE_MS }));
    keeping.settle();
    keeping.apply(cached("new"));
    keeping.nowMs += PASS_PAUSE_MS;
    keeping.turn();
    for (const number of range(150)) keeping.apply(cached(named(number)));
    keeping.settle();
    expect(keeping.store.usage.bytes).toBeLessThanOrEqual(20_000);
  });
});
