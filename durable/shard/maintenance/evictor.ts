// Which limits a shard exceeds, and which rows it evicts to get below them. garbage-collector.ts scans the rows, and
// proposes the removals. Platform-free.

import { isAnonymousNamespace } from "../../../common/keys/anonymous-namespace.ts";
import { ALL_NAMESPACES, namespaceOf } from "../../../common/keys/keyspace.ts";
import type { EntryHead } from "../../store/model/entry.ts";
import type { Excess } from "../admission/occupancy.ts";
import type { Ports } from "../host/replica-options.ts";
import type { Services } from "../mechanisms/services.ts";

type EvictorDeps = Ports<"evictionStarted"> & Services<"store" | "admission" | "eviction" | "locks" | "passes">;

export class Evictor {
  readonly #deps: EvictorDeps;
  /** The limits for which this instance has reported eviction. A full cache evicts all the time, so once is enough. */
  readonly #reportedLimits = new Set<string>();
  #overLimit: readonly string[] = [];

  constructor(deps: EvictorDeps) {
    this.#deps = deps;
  }

  /** The namespaces above their quota, and ALL_NAMESPACES if the shard is above its budget. */
  get overLimit(): readonly string[] {
    return this.#overLimit;
  }

  get isEvicting(): boolean {
    return this.overLimit.length > 0;
  }

  /** Returns those of the limits that are still exceeded. */
  stillOver(limits: readonly string[]): readonly string[] {
    const overLimit = new Set(this.#overLimit);
    return limits.filter((limit) => overLimit.has(limit));
  }

  leadershipChanged(): void {
    this.#overLimit = [];
  }

  /** Brings `overLimit` up to date. */
  checkLimits(): void {
    const namespaces = this.#excesses().map(({ namespace }) => namespace);
    const isOverBudget = this.#excessBytes() > 0 && this.#deps.admission.kept.evictableBytes > 0;
    this.#overLimit = isOverBudget ? [ALL_NAMESPACES, ...namespaces] : namespaces;
  }

  /** Chooses the rows of a slice that must go. */
  victims(alive: readonly EntryHead[]): readonly EntryHead[] {
    const { admission, eviction, locks, store } = this.#deps;
    if (!this.isEvicting) return [];
    const { revision, usage } = store;
    eviction.fit(usage.keys);
    const { kept } = admission;
    const excesses = this.#excesses();
    // Subtracts what the namespaces above their quota will free. Otherwise their writes in flight would evict values of
    // other namespaces.
    const excess = Math.max(
      0,
      excesses.reduce((left, { bytes }) => left - bytes, this.#excessBytes()),
    );
    // Skips values whose lock is stuck. The store evicts no locked value, so every pass would choose them in vain.
    const isStuck = (key: string) => store.shardMetadata.transactions.locks.has(key) && locks.isStuck;
    const free = alive.filter(({ key }) => !isStuck(key));
    const evictable = free.filter((row) => kept.isEvictable(row, "budget"));
    const chosen = new Set(
      excess === 0
        ? []
        : eviction.victims(
            evictable,
            { revision, keys: kept.evictableKeys, wantedShare: excess / kept.evictableBytes },
            excess,
          ),
    );
    const byNamespace = Map.groupBy(
      free.filter((row) => kept.isEvictable(row, "quota")),
      ({ key }) => namespaceOf(key),
    );
    for (const { namespace, bytes } of excesses) {
      const rows = byNamespace.get(namespace);
      if (rows === undefined) continue;
      const keys = kept.evictableKeysIn(namespace);
      const order = isAnonymousNamespace(namespace) ? "age" : "use";
      const wantedShare = bytes / (usage.of(namespace).bytes - kept.bytesIn(namespace));
      for (const row of eviction.victims(rows, { revision, keys, wantedShare }, bytes, order)) chosen.add(row);
    }
    if (chosen.size > 0) this.#report();
    return [...chosen];
  }

  /** Reports that eviction has begun, once for each limit. */
  #report(): void {
    for (const limit of this.overLimit) {
      if (!this.#reportedLimits.has(limit)) this.#deps.ports.evictionStarted?.(limit);
      this.#reportedLimits.add(limit);
    }
  }

  /**
   * How many bytes must still be evicted from the shard. Parts of evicted values count as removed, although readers may
   * still finish them. Otherwise too much would be evicted.
   */
  #excessBytes(): number {
    return Math.max(0, this.#deps.admission.excessBytes(this.isEvicting) - this.#deps.passes.orphans.all.total);
  }

  /**
   * Like `#excessBytes`, for each namespace above its quota. Parts without a value do not count as removed while a
   * write needs space: they may be the first parts of its own upload.
   */
  #excesses(): readonly Excess[] {
    const { admission, passes } = this.#deps;
    const removedIn = (name: string) => (admission.occupancy.isQuotaAwaited(name) ? 0 : passes.orphans.all.of(name));
    return admission.occupancy
      .excesses(this.isEvicting)
      .map(({ namespace, bytes }) => ({ namespace, bytes: bytes - removedIn(namespace) }))
      .filter(({ bytes }) => bytes > 0);
  }
}
