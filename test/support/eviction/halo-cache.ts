// Halo's eviction as a cache of fixed capacity: the production code over a table in memory. As in a replica,
// checkpoints write rows to the table. A checkpoint covers the same share of the capacity as in production.

import { EVICTION_START_SHARE, EVICTION_STOP_SHARE } from "../../../common/keys/budget.ts";
import { compareKeys } from "../../../common/keys/keyspace.ts";
import { EvictionScan } from "../../../durable/store/eviction/eviction-scan.ts";
import { EvictionPolicy } from "../../../durable/store/eviction/policy.ts";
import type { CheckpointReader, Entry, EntryHead, RowPosition } from "../../../durable/store/model/entry.ts";
import { accountedBytes } from "../../../durable/store/model/sizes.ts";
import { EMPTY_STORE_STATE, Store } from "../../../durable/store/store.ts";
import { slotOf } from "../../../routing/slots.ts";

/** Requests a key, and stores it if it is missing. Returns whether it was stored already. */
export type Cache = (key: number) => boolean;

/**
 * The number of unwritten rows that causes a checkpoint, as a share of the capacity. In a small shard, it is 8,192 of
 * 100,000.
 */
const UNWRITTEN_SHARE = 0.08;
/** The number of rows that the eviction scan reads at once, as a share of the capacity. */
const SLICE_SHARE = 0.01;
const VALUE = new Uint8Array(100);

/** Creates a cache with room for `capacity` keys. Keys are whole numbers below `keys`. */
export function haloCache(keys: number, capacity: number): Cache {
  const names = Array.from({ length: keys }, (_, key) => `key:${String(key).padStart(7, "0")}`);
  const table = new MemoryTable(names);
  // The store's own cache of rows does not influence eviction, and the table is already in memory.
  const store = new Store(table, EMPTY_STORE_STATE, { cacheBytesMax: 0 });
  const policy = new EvictionPolicy(1);
  const bytesMax = capacity * accountedBytes({ key: names[0], value: VALUE, contentType: "" } as Entry);
  let evictionScan = new EvictionScan(store, table);
  let stampMs = 0;
  const evict = () => {
    const rows = evictionScan.next(Math.max(16, Math.ceil(capacity * SLICE_SHARE)));
    if (rows === undefined) evictionScan = new EvictionScan(store, table);
    const victims = policy.victims(rows ?? [], store.state, store.usage.bytes - bytesMax * EVICTION_STOP_SHARE);
    store.apply({ stampMs, mutations: [{ kind: "reclaim", rows: victims, evicts: true }] });
  };
  return (number) => {
    stampMs += 1;
    const key = names[number] ?? "";
    const slot = slotOf(key);
    const isHit = store.read(slot, key, stampMs) !== undefined;
    policy.noteRead(key, isHit, store.usage.keys);
    if (isHit) return true;
    store.apply({ stampMs, mutations: [{ kind: "put", slot, key, value: VALUE, contentType: "", isEvictable: true }] });
    if (store.usage.bytes > bytesMax * EVICTION_START_SHARE) {
      policy.fit(store.usage.keys);
      while (store.usage.bytes > bytesMax * EVICTION_STOP_SHARE) evict();
    }
    if (store.dirtyKeys >= capacity * UNWRITTEN_SHARE) table.write(store);
    return false;
  };
}

/** A table of entries in order of slots and keys. All keys are known in advance, so each has a fixed place. */
class MemoryTable implements CheckpointReader {
  readonly #places: ReadonlyMap<string, number>;
  readonly #rows: (Entry | undefined)[] = [];

  constructor(names: readonly string[]) {
    const sorted = names.toSorted((one, other) => slotOf(one) - slotOf(other) || compareKeys(one, other));
    this.#places = new Map(sorted.map((name, place) => [name, place]));
  }

  entry(_slot: number, key: string): Entry | undefined {
    return this.#rows[this.#placeOf(key)];
  }

  readonly peek = this.entry;

  headsAfter({ key }: RowPosition, limit: number): readonly EntryHead[] {
    const heads: EntryHead[] = [];
    for (let place = this.#placeOf(key) + 1; place < this.#rows.length && heads.length < limit; place++) {
      const row = this.#rows[place];
      if (row !== undefined) heads.push({ ...row, size: row.value.byteLength });
    }
    return heads;
  }

  write(store: Store): void {
    const delta = store.checkpointDelta();
    for (const entry of delta.upserts) this.#rows[this.#placeOf(entry.key)] = entry;
    for (const { key } of delta.removals) this.#rows[this.#placeOf(key)] = undefined;
    store.markCheckpointed(delta);
  }

  // The simulation has no idempotency records and no range tombstones, and never scans.
  readonly idempotency = () => undefined;

  readonly records = () => [];
  readonly heads = () => [];
  readonly index = () => [];
  readonly shardMetadata = () => [];

  /** Returns the place of the key's row. The empty key has place -1, which is before all rows. */
  #placeOf(key: string): number {
    return this.#places.get(key) ?? -1;
  }
}
