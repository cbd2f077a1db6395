// The memory of all replicas that share an isolate, within the bound of common/memory-limits.ts. The platform may put
// any number of replicas into one isolate. Platform-free.
//
//   caches     shared by all replicas; the entries of a replica that has ended are unused, so they are dropped first
//   retained   unwritten rows, recent log entries and the like; a replica above its share frees what it can
//   waiting    writes that wait, parts of uploads included; a replica above its share refuses further ones
//
// A replica's memory counts under a reservation that expires, and the shared state has no reference to the replica.
// This is because an object may hibernate or be reset without running any code.
//
// The replicated state does not depend on this file: it changes only what is cached, when checkpoints are taken, and
// which writes are refused before they are proposed.

import { CachePool } from "../../../common/cache-pool.ts";
import { MemoryBudget, type MemoryReservation } from "../../../common/memory-budget.ts";
import {
  ENTRIES_BYTES_MAX,
  INDEXES_BYTES_MAX,
  RETAINED_BYTES_MAX,
  WAITING_BYTES_MAX,
} from "../../../common/memory-limits.ts";
import { indexCache } from "../../persistence/lsm/run-reader.ts";
import { DEFAULT_TREE_LIMITS } from "../../persistence/lsm/tree.ts";
import type { RaftNode } from "../../raft/raft-node.ts";
import type { Entry } from "../../store/model/entry.ts";
import { entryBytes } from "../../store/model/sizes.ts";
import { CACHED_ENTRY_BYTES_MAX, type EntryCache, type Store } from "../../store/store.ts";

/** In bytes, for all replicas of an isolate. */
export const ISOLATE_LIMITS = {
  entries: ENTRIES_BYTES_MAX,
  indexes: INDEXES_BYTES_MAX,
  retained: RETAINED_BYTES_MAX,
  waiting: WAITING_BYTES_MAX,
};

/** How long a replica's reservation lasts after its last turn or call. An idle object hibernates after 10 s. */
export const MEMORY_RESERVATION_MS = 30_000;
/** Unwritten rows that a replica may always keep. Smaller checkpoints would cost many rows and free little. */
export const DIRTY_BYTES_MIN = 256 * 1024;
/** Estimated memory of a range tombstone. */
const TOMBSTONE_BYTES = 80;
/** Estimated memory of the tables that each fork of a store copies, such as the last changes of keys. */
const FORK_BYTES = 64 * 1024;

export class IsolateMemory {
  readonly indexes: ReturnType<typeof indexCache>;
  readonly retained: MemoryBudget;
  readonly waiting: MemoryBudget;
  readonly #entries: CachePool;

  /** `group`: the other budgets of the isolate. */
  constructor(now: () => number, limits = ISOLATE_LIMITS, group: MemoryBudget[] = []) {
    this.indexes = indexCache(limits.indexes);
    this.retained = new MemoryBudget(now, limits.retained, group);
    this.waiting = new MemoryBudget(now, limits.waiting, group);
    this.#entries = new CachePool(limits.entries, CACHED_ENTRY_BYTES_MAX);
  }

  /** Returns the share of the replica with this name. */
  join(name: string, deps: ReplicaMemoryDeps): ReplicaMemory {
    return new ReplicaMemory(this, name, deps);
  }

  /** Returns a new, empty partition of the entry cache. Partitions never share entries, even within one replica. */
  entryCache(): EntryCache {
    return this.#entries.part<Entry>((entry, key) => entryBytes(entry) + key.length);
  }
}

export interface ReplicaMemoryDeps {
  readonly core: RaftNode;
  readonly store: Store;
  readonly commits: { readonly waitingBytes: number };
  /** The forks of the store that quorum reads share. */
  readonly tail: { readonly forks: readonly Store[]; drop(): void };
  /** The other parts that hold memory. */
  readonly holders: readonly { readonly heldBytes: number }[];
}

/** One replica's share of the memory of its isolate. */
export class ReplicaMemory {
  readonly #isolate: IsolateMemory;
  readonly #reservation: MemoryReservation;
  readonly #deps: ReplicaMemoryDeps;
  #isShort = false;

  constructor(isolate: IsolateMemory, name: string, deps: ReplicaMemoryDeps) {
    this.#isolate = isolate;
    this.#reservation = { caller: name, durationMs: MEMORY_RESERVATION_MS };
    this.#deps = deps;
  }

  /** Whether one more write may wait. The first always may, so that every replica makes progress. */
  mayQueue(bytes: number): boolean {
    const { waitingBytes } = this.#deps.commits;
    return this.#isolate.waiting.hold(this.#reservation, waitingBytes + bytes) || waitingBytes === 0;
  }

  /** Whether the replica is above its share. It then keeps no stored log entries in memory. */
  get isShort(): boolean {
    return this.#isShort;
  }

  /** Records what the replica holds. Returns whether it must take a checkpoint to free memory. */
  update(): boolean {
    const { commits, store, tail } = this.#deps;
    this.#isolate.waiting.hold(this.#reservation, commits.waitingBytes);
    this.#isShort = !this.#holdRetained();
    // Drops the forks first, because a read can make them again without writing anything.
    if (this.#isShort && tail.forks.length > 0) {
      tail.drop();
      this.#isShort = !this.#holdRetained();
    }
    return this.#isShort && store.dirtyBytes >= DIRTY_BYTES_MIN;
  }

  /** Returns whether the replica is within its share. */
  #holdRetained(): boolean {
    const { core, holders, store, tail } = this.#deps;
    let bytes = storeBytes(store) + DEFAULT_TREE_LIMITS.cacheBytes + core.status.logCacheBytes;
    for (const { heldBytes } of holders) bytes += heldBytes;
    for (const fork of tail.forks) bytes += FORK_BYTES + storeBytes(fork);
    return this.#isolate.retained.hold(this.#reservation, bytes);
  }
}

/** Estimated memory of the unwritten rows, purges and open transactions of a store. */
function storeBytes({ dirtyBytes, shardMetadata: { purges, transactions } }: Store): number {
  return dirtyBytes + purges * TOMBSTONE_BYTES + transactions.bytes;
}
