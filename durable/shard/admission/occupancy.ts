// How full a shard's budget and its namespaces' quotas are, and how much must be evicted or forgotten to keep them. Rows
// of all kinds count, and so do the idempotency records that give way. Kept records are rows. Platform-free.

import {
  FULL_CACHE_SHARE,
  NAMESPACE_OUTCOME_BYTES_MIN,
  OUTCOMES_SHARE,
  OUTCOMES_TRIM_SHARE,
  SPARE_FILL_SHARE,
} from "../../../common/keys/budget.ts";
import { isPinnedKey, isRecordKey } from "../../../common/keys/keyspace.ts";
import { isResizing } from "../../../routing/topology/resize.ts";
import { ruleOf } from "../../../settings/namespace-settings.ts";
import type { ForgetOutcomesMutation } from "../../store/command.ts";
import type { Store } from "../../store/store.ts";
import type { Ports, StorageOptions } from "../host/replica-options.ts";
import { ByteSums } from "./byte-sums.ts";
import type { KeptData } from "./kept-data.ts";
import { type Mark, QuotaWatch } from "./quota-watch.ts";
import type { Held } from "./reserve.ts";
import { evictionMarks, quotaOf, quotaShareOf } from "./storage-limits.ts";

/** A namespace above its quota, and the bytes to evict from it. */
export interface Excess {
  readonly namespace: string;
  readonly bytes: number;
}

type OccupancyDeps = Ports<"ownership"> & { readonly store: Store };

export class Occupancy {
  readonly #deps: OccupancyDeps;
  readonly #storage: StorageOptions;
  readonly #kept: KeptData;
  readonly #outcomeBytesMax: number;
  readonly #watch: QuotaWatch;
  /**
   * The namespaces that have been full caches during the running resize. They are remembered, because departing slots
   * and eviction make a full cache look less than full for a while.
   */
  readonly #fullCaches = new Set<string>();
  /**
   * By namespace: the size in bytes of a write that was refused for lack of space. Eviction starts a little below the
   * quota, so it frees enough for small values only. Without this, a large value would be refused forever, because
   * nothing would be evicted for it.
   */
  readonly #refusedBytes = new Map<string, number>();
  /** The same for the budget. */
  #refusedByBudget = 0;
  /** The kept bytes that writes in flight will add, at most. */
  readonly reserved = new ByteSums();
  /** The parts of `reserved` that are for kept idempotency records, and for locks and rate limits. */
  readonly reservedRecords = new ByteSums();
  readonly reservedPinned = new ByteSums();

  constructor(deps: OccupancyDeps, storage: StorageOptions, kept: KeptData) {
    const { outcomeBytesMax, storageBytesMax } = storage;
    this.#deps = deps;
    this.#storage = storage;
    this.#kept = kept;
    this.#outcomeBytesMax = outcomeBytesMax ?? Math.max(NAMESPACE_OUTCOME_BYTES_MIN, storageBytesMax * OUTCOMES_SHARE);
    this.#watch = new QuotaWatch(deps.store, (namespace) => this.#marksOf(namespace));
  }

  /**
   * The bytes that count towards the budget. Idempotency records above their limit do not: they are about to be
   * dropped.
   */
  get usedBytes(): number {
    const { outcomeQueues, usage } = this.#deps.store;
    const outcomeBytesMax = Math.min(this.#outcomeBytesMax, this.#storage.storageBytesMax * OUTCOMES_SHARE);
    return usage.bytes + Math.min(outcomeQueues.bytes, outcomeBytesMax);
  }

  /** The namespace's quota in each shard; infinite if there is no quota. */
  quota(namespace: string): number {
    const { namespaces, storageBytesMax } = this.#storage;
    const quota = quotaOf(this.#storage, namespace);
    const spareBytesMax = ruleOf(namespaces, namespace)?.spareBytesMax;
    if (spareBytesMax === undefined) return quota;
    const otherBytes = this.usedBytes - this.#deps.store.usage.of(namespace).bytes;
    return Math.max(0, Math.min(quota, spareBytesMax, storageBytesMax * SPARE_FILL_SHARE - otherBytes));
  }

  /** The part of `quota` that the namespace's idempotency records leave for rows. */
  rowQuota(namespace: string): number {
    const quota = this.quota(namespace);
    return quota - Math.min(this.#deps.store.outcomeQueues.bytesIn(namespace), quota * OUTCOMES_SHARE);
  }

  /** The sums in which a kept row counts while its write is in flight. */
  reservationsOf(key: string): readonly ByteSums[] {
    if (isRecordKey(key)) return [this.reserved, this.reservedRecords];
    return isPinnedKey(key) ? [this.reserved, this.reservedPinned] : [this.reserved];
  }

  /** What the namespace's quota cannot evict, or without a namespace the budget. */
  held(namespace?: string): Held {
    const { usage } = this.#deps.store;
    const { pinnedBytes, recordBytes = 0 } = namespace === undefined ? usage : usage.of(namespace);
    const keptBytes = namespace === undefined ? this.#kept.bytes : this.#kept.bytesIn(namespace);
    const inFlight = (sums: ByteSums): number => (namespace === undefined ? sums.total : sums.of(namespace));
    return {
      keptBytes: keptBytes + inFlight(this.reserved),
      recordBytes: recordBytes + inFlight(this.reservedRecords),
      pinnedBytes: pinnedBytes + inFlight(this.reservedPinned),
    };
  }

  /** The share of its quota that the namespace uses. */
  quotaShare(namespace: string): number {
    return quotaShareOf(this.#storage, this.#deps.store.usage.of(namespace));
  }

  /** Makes eviction free this many bytes of the namespace's quota, for a write that has not found them. */
  awaitQuota(namespace: string, bytes: number): void {
    this.#refusedBytes.set(namespace, Math.max(bytes, this.#refusedBytes.get(namespace) ?? 0));
  }

  /** Like `awaitQuota`, for the budget. */
  awaitBudget(bytes: number): void {
    this.#refusedByBudget = Math.max(bytes, this.#refusedByBudget);
  }

  /** Whether a write has found no space in the namespace's quota, and there is still none for it. */
  isQuotaAwaited(namespace: string): boolean {
    return this.#refusedBytes.has(namespace);
  }

  /** Returns how many bytes must be evicted for the budget, or 0. `isUnderWay` says whether eviction has started. */
  excessBytes(isUnderWay: boolean): number {
    const { storageBytesMax } = this.#storage;
    const { usedBytes } = this;
    // Spares a shard with space the visit of every namespace, because this runs in each turn.
    if (this.#refusedByBudget === 0 && usedBytes <= evictionMarks(storageBytesMax, 0).stopBytes) return 0;
    const keptBytes = usedBytes - this.#kept.evictableBytes;
    const { startBytes, stopBytes } = evictionMarks(storageBytesMax, keptBytes);
    const bytesMax = Math.max(keptBytes, storageBytesMax - this.#refusedByBudget);
    if (usedBytes <= bytesMax) this.#refusedByBudget = 0;
    const wantedBytes = this.#refusedByBudget === 0 ? 0 : usedBytes - bytesMax;
    return Math.max(wantedBytes, usedBytes > (isUnderWay ? stopBytes : startBytes) ? usedBytes - stopBytes : 0);
  }

  /** The namespaces above their quota that have values to evict. `isUnderWay`: whether eviction has started. */
  excesses(isUnderWay: boolean): readonly Excess[] {
    const found: Excess[] = [];
    for (const namespace of new Set([
      ...this.#watch.above(isUnderWay ? "stop" : "start"),
      ...this.#refusedBytes.keys(),
    ])) {
      const quota = this.rowQuota(namespace);
      const { bytes } = this.#deps.store.usage.of(namespace);
      const keptBytes = this.#kept.bytesIn(namespace);
      const { startBytes, stopBytes } = evictionMarks(quota, keptBytes);
      const bytesMax = Math.max(keptBytes, quota - (this.#refusedBytes.get(namespace) ?? 0));
      if (bytes <= bytesMax) this.#refusedBytes.delete(namespace);
      if (bytes <= Math.min(isUnderWay ? stopBytes : startBytes, bytesMax)) continue;
      found.push({ namespace, bytes: bytes - Math.min(stopBytes, bytesMax) });
      this.#fullCaches.add(namespace);
    }
    if (!isResizing(this.#deps.ports.ownership.view.topology)) this.#fullCaches.clear();
    return found;
  }

  /** The mutations that bring idempotency records back within their shares of quotas and of the budget. */
  outcomeExcesses(): readonly ForgetOutcomesMutation[] {
    const { outcomeQueues } = this.#deps.store;
    const found: ForgetOutcomesMutation[] = [];
    const check = (bytes: number, limit: number, namespace?: string): void => {
      if (bytes > limit)
        found.push({ kind: "forget_outcomes", bytesMax: Math.floor(limit * OUTCOMES_TRIM_SHARE), namespace });
    };
    for (const namespace of this.#watch.above("outcomes"))
      check(outcomeQueues.bytesIn(namespace), this.#outcomeBytesMaxIn(namespace), namespace);
    // Checks the shard's limit only when all namespaces are within theirs. Otherwise one namespace's excess would
    // displace the records of other namespaces.
    if (found.length === 0) check(outcomeQueues.bytes, this.#outcomeBytesMax);
    return found;
  }

  /** Whether the namespace evicts values to keep its quota in this shard, now or earlier in the running resize. */
  isFullCache(namespace: string): boolean {
    const { bytes } = this.#deps.store.usage.of(namespace);
    const isFull = bytes >= this.rowQuota(namespace) * FULL_CACHE_SHARE;
    if (isFull && bytes > this.#kept.bytesIn(namespace)) this.#fullCaches.add(namespace);
    return this.#fullCaches.has(namespace);
  }

  /** Whether the shard is above its budget, and eviction can change that. */
  get isEvictionBehind(): boolean {
    return this.usedBytes > this.#storage.storageBytesMax && this.#kept.evictableBytes > 0;
  }

  #outcomeBytesMaxIn(namespace: string): number {
    return Math.max(NAMESPACE_OUTCOME_BYTES_MIN, this.quota(namespace) * OUTCOMES_SHARE);
  }

  #marksOf(namespace: string): Record<Mark, boolean> {
    const { outcomeQueues, usage } = this.#deps.store;
    const { bytes } = usage.of(namespace);
    const { startBytes, stopBytes } = evictionMarks(this.rowQuota(namespace), this.#kept.bytesIn(namespace));
    const outcomes = outcomeQueues.bytesIn(namespace) > this.#outcomeBytesMaxIn(namespace);
    return { stop: bytes > stopBytes, start: bytes > startBytes, outcomes };
  }
}
