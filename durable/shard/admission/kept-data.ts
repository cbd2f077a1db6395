// Pure. Tells kept data from evictable data, for a row, a write, a namespace and the whole shard.
//
// Invariant: a value stays until it expires or is removed, unless its write or its namespace allows its eviction. Only
// `isEvictable` lets the garbage collector choose a live row. Locks, rate limits and kept idempotency records
// are always kept.
//
// Sizes come from the store's counters, so they include dead rows until those are collected.

import { invariant } from "../../../common/invariant.ts";
import { isAnonymousNamespace } from "../../../common/keys/anonymous-namespace.ts";
import { PINNED_SHARE } from "../../../common/keys/budget.ts";
import { chargedNamespaceOf, isPinnedKey, isRecordKey, parsePartKey } from "../../../common/keys/keyspace.ts";
import { evictionOf, type Limit, type Namespaces, valueNamespaceOf } from "../../../settings/namespace-settings.ts";
import type { Growth } from "../../store/commands/command.ts";
import { aliveAt } from "../../store/commands/target.ts";
import type { Entry, StoredRow } from "../../store/model/entry.ts";
import { accountedBytes } from "../../store/model/sizes.ts";
import type { Store } from "../../store/store.ts";
import type { NamespaceSize } from "../../wire/move-protocol.ts";
import { ByteSums } from "./byte-sums.ts";
import { NamespaceSum } from "./namespace-sum.ts";
import type { Purpose } from "./reserve.ts";

type Row = Pick<Entry, "key" | "extras">;
type Counts = Omit<NamespaceSize, "namespace">;

/** The bytes of a namespace that eviction cannot free for `limit`. */
export function keptBytesOf(namespaces: Namespaces, namespace: string, counts: Counts, limit: Limit): number {
  const { bytes, pinnedBytes, evictableBytes = 0, recordBytes = 0 } = counts;
  return bytes - evictablePart(namespaces, namespace, limit, bytes - pinnedBytes - recordBytes, evictableBytes);
}

/** How much of the namespace's values may be evicted, if `flagged` of `all` were written as evictable. */
function evictablePart(namespaces: Namespaces, namespace: string, limit: Limit, all: number, flagged: number): number {
  const eviction = evictionOf(namespaces, namespace, limit);
  if (eviction === "flagged") return flagged;
  return eviction === "all" ? all : 0;
}

export class KeptData {
  readonly #store: Store;
  readonly #namespaces: Namespaces;
  readonly #bytes: NamespaceSum;
  /** By key: the size of end users' evictable rows that are in flight. A later write can make such a row kept. */
  readonly evictableInFlight = new ByteSums();

  constructor(store: Store, namespaces: Namespaces) {
    this.#store = store;
    this.#namespaces = namespaces;
    this.#bytes = new NamespaceSum(store, (size) => keptBytesOf(namespaces, size.namespace, size, "budget"));
  }

  /** Whether the row is a value that may be evicted to keep `limit`. */
  isEvictable({ key, extras }: Row, limit: Limit): boolean {
    const namespace = valueNamespaceOf(key);
    if (namespace === undefined) return false;
    const eviction = evictionOf(this.#namespaces, namespace, limit);
    return eviction === "flagged" ? extras?.isEvictable === true : eviction === "all";
  }

  /** Whether eviction cannot free the row's bytes. A part is freed with its value. */
  isKept({ key, extras }: Row, limit: Limit): boolean {
    return !this.isEvictable({ key: parsePartKey(key)?.key ?? key, extras }, limit);
  }

  /** Whether the write leaves a kept row. */
  isKeptWrite({ key, isEvictable }: Growth, limit: Limit): boolean {
    return this.isKept({ key, extras: { isEvictable } }, limit);
  }

  /** The bytes that the write adds to the shard, once the parts of the value that it replaces are gone. This may read a row. */
  addedBytes(growth: Growth): number {
    const { slot, key, rowKey = key, rowBytes, valueBytes, isAppended, isInParts, valueBytesAfter } = growth;
    const present = this.#store.peek(slot, rowKey);
    if (present === undefined) return rowBytes;
    if (isAppended === true) return valueBytes;
    if (valueBytesAfter !== undefined && "value" in present)
      return Math.max(0, valueBytesAfter(present.value) - present.value.byteLength);
    const freedBytes = Math.max(0, this.#bytesInParts(present) - (isInParts === true ? valueBytes : 0));
    return Math.max(0, rowBytes - accountedBytes(present) - freedBytes);
  }

  /** What the row is for, which decides its claim to the reserve. This may read a row. */
  purposeOf({ slot, key, rowKey = key, valueBytes, valueBytesAfter }: Growth, limit: Limit): Purpose {
    if (isRecordKey(key)) return "record";
    if (isPinnedKey(key)) return "pinned";
    const isPart = parsePartKey(rowKey) !== undefined;
    const present = isPart || valueBytesAfter !== undefined ? this.#store.peek(slot, key) : undefined;
    if (present === undefined) return "data";
    if (!isPart) return "counter";
    // Eviction makes room for the successor of an evictable value.
    return this.isKept(present, limit) && valueBytes <= this.#bytesInParts(present) ? "shortening" : "data";
  }

  /** 0 for a dead value, whose parts may have been collected already. */
  #bytesInParts(row: StoredRow): number {
    const bytes = row.extras?.parts?.bytes;
    return bytes !== undefined && aliveAt(this.#store, row, this.#store.clockMs) !== undefined ? bytes : 0;
  }

  /** The kept bytes that the write adds. They include those of an evictable row that it turns into a kept one. */
  addedKeptBytes(growth: Growth, limit: Limit): number {
    if (!this.isKeptWrite(growth, limit)) return 0;
    const { slot, key, rowKey = key, rowBytes, valueBytes, isRewritten, valueBytesAfter } = growth;
    const present = this.#store.peek(slot, rowKey);
    const evictableBytes = present === undefined || this.isKept(present, limit) ? 0 : accountedBytes(present);
    if (isRewritten !== true) return evictableBytes > 0 ? rowBytes : this.addedBytes(growth);
    const turnedBytes = Math.max(evictableBytes, this.evictableInFlight.of(key));
    if (turnedBytes > 0) return turnedBytes + valueBytes;
    // Counts at least a byte if the row may come from a prepared transaction. Only a counter is small enough to rely on the locks.
    const isKnown = valueBytesAfter !== undefined && !this.#store.shardMetadata.transactions.locks.has(key);
    return Math.max(isKnown ? 0 : 1, this.addedBytes(growth));
  }

  /** The bytes that a full shard cannot evict. */
  get bytes(): number {
    return this.#bytes.total;
  }

  /** The most bytes that a full shard can evict. */
  get evictableBytes(): number {
    return this.#store.usage.bytes - this.bytes;
  }

  /** The bytes that the namespace's quota cannot evict. */
  bytesIn(namespace: string): number {
    return keptBytesOf(this.#namespaces, namespace, this.#store.usage.of(namespace), "quota");
  }

  /** The number of values that a full shard can evict. */
  get evictableKeys(): number {
    return this.#store.usage.sumOf((namespace, { keys, evictableKeys = 0 }) =>
      evictablePart(this.#namespaces, namespace, "budget", keys, evictableKeys),
    );
  }

  /** The number of values that the namespace's quota can evict. */
  evictableKeysIn(namespace: string): number {
    const { keys, evictableKeys = 0 } = this.#store.usage.of(namespace);
    return evictablePart(this.#namespaces, namespace, "quota", keys, evictableKeys);
  }

  /**
   * The budget that the kept data needs, without `deadBytes` of it. The cluster grows for this. Anonymous namespaces do
   * not count, because they evict to stay within their own quotas.
   */
  neededBytes(deadBytes: number): number {
    const { usage } = this.#store;
    let pinnedMax = 0;
    let bytes = 0;
    const allBytes = usage.sumOf((namespace, counts) => {
      const keptBytes = keptBytesOf(this.#namespaces, namespace, counts, "budget");
      if (isAnonymousNamespace(namespace)) return keptBytes;
      pinnedMax = Math.max(pinnedMax, counts.pinnedBytes);
      bytes += keptBytes;
      return keptBytes;
    });
    invariant(allBytes === this.bytes, "the running sum of kept bytes has missed no change");
    // A namespace may hold only as much of PINNED_SHARE as stays free.
    return Math.max(bytes - deadBytes, pinnedMax === 0 ? 0 : (pinnedMax + usage.pinnedBytes) / PINNED_SHARE);
  }
}

/** The most that a kept row of this size adds to `KeptData.neededBytes`. */
export function neededBytesOf(key: string, bytes: number): number {
  if (isAnonymousNamespace(chargedNamespaceOf(key))) return 0;
  return isPinnedKey(key) ? (2 * bytes) / PINNED_SHARE : bytes;
}
