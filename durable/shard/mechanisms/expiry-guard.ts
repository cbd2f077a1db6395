// Finds reads whose answer depends on a log entry that is not applied yet. Platform-free.
//
// For a strong read, a value counts as expired or stale only once no entry with an earlier stamp can change it. An
// entry takes effect at its stamp, but is applied a commit later. If a value expired in between, a read would find it
// gone. A touch or a conditional write in that entry would still find the value, and bring it back:
//
//   ── stamp of the touch ── expiry ── read ── the touch is applied ──▶

import type { ConsistencyLevel } from "../../../common/keys/consistency-level.ts";
import { slotOf } from "../../../routing/slots.ts";
import type { RaftNode } from "../../raft/raft-node.ts";
import type { Batch } from "../../store/command.ts";
import { aliveAt } from "../../store/commands/target.ts";
import { keysOf } from "../../store/commands/transaction.ts";
import type { Entry } from "../../store/model/entry.ts";
import type { Store } from "../../store/store.ts";

interface Proposed {
  readonly index: number;
  readonly batch: Batch;
  /** The keys that the batch may change. Computed for the first read that needs them. */
  keys?: ReadonlySet<string>;
}

/** What a read asks for. `clockMs`: the shard's time at the read. `maxStaleMs`: as in `ReadRequest`. */
export interface ReadTime {
  readonly level: ConsistencyLevel;
  readonly clockMs: number;
  readonly maxStaleMs?: number | undefined;
}

interface ExpiryGuardDeps {
  readonly core: RaftNode;
  readonly store: Store;
}

export class ExpiryGuard {
  readonly #deps: ExpiryGuardDeps;
  /** Batches of clients' writes that this replica has proposed and not applied, oldest first. */
  #proposed: Proposed[] = [];

  constructor(deps: ExpiryGuardDeps) {
    this.#deps = deps;
  }

  proposed(index: number, batch: Batch): void {
    this.#proposed = [...this.#proposed.filter((one) => one.index < index), { index, batch }];
  }

  /** Called when the log is applied up to `index`. */
  applied(index: number): void {
    if (this.#proposed.length > 0) this.#proposed = this.#proposed.filter((one) => one.index > index);
  }

  /** Called when the entries after `index` were dropped. */
  dropped(index: number): void {
    this.#proposed = this.#proposed.filter((one) => one.index <= index);
  }

  /** Whether the read of a key must wait for the leader's log. */
  isUndecided(key: string, time: ReadTime): boolean {
    if (this.#finalUntilMs(key, time) >= time.clockMs) return false;
    const row = this.#deps.store.peek(slotOf(key), key);
    return row !== undefined && this.isRowUndecided(row, time);
  }

  /** Like `isUndecided`, for a stored row that the caller has already found. */
  isRowUndecided(row: Omit<Entry, "value">, time: ReadTime): boolean {
    const finalMs = this.#finalUntilMs(row.key, time);
    return finalMs < time.clockMs && changesAfter(finalMs, aliveAt(this.#deps.store, row, finalMs), time);
  }

  /**
   * Returns the earliest time at which an unapplied entry may change the key, or Infinity if the read may ignore such
   * entries.
   */
  #finalUntilMs(key: string, { level }: ReadTime): number {
    const { core, store } = this.#deps;
    // The weaker levels promise no order between reads.
    if (store.usage.expiring === 0 || level !== "strong") return Number.POSITIVE_INFINITY;
    if (core.status.isReadOnly && core.status.role === "leader") return Number.POSITIVE_INFINITY;
    // Only a leader knows all open entries, and only after it has committed one of its own term. Until then, an entry
    // that it lacks may still be committed by a later leader (Raft paper, figure 8).
    if (core.status.appliedIndex < (core.status.leadership?.startIndex ?? Number.POSITIVE_INFINITY))
      return store.clockMs;
    const open = this.#proposed.find((proposed) => {
      proposed.keys ??= keysIn(proposed.batch);
      return proposed.keys.has(key);
    });
    return Math.max(open?.batch.stampMs ?? Number.POSITIVE_INFINITY, store.clockMs);
  }
}

function keysIn({ mutations }: Batch): ReadonlySet<string> {
  return new Set(
    mutations.flatMap((one) => ("transaction" in one ? keysOf(one.transaction) : "key" in one ? keysOf(one) : [])),
  );
}

/** Whether the reader would see the entry differently at its own time than at `sinceMs`. */
export function changesAfter(
  sinceMs: number,
  entry: Omit<Entry, "value"> | undefined,
  time: Omit<ReadTime, "level">,
): boolean {
  if (entry === undefined) return false;
  const { staleMs = Number.POSITIVE_INFINITY, staleWhileRevalidateMs = 0 } = entry.extras ?? {};
  const tooStaleMs = staleMs + (time.maxStaleMs ?? -1) + 1;
  return [entry.expiresMs, staleMs, staleMs + staleWhileRevalidateMs, tooStaleMs].some(
    (atMs) => atMs !== undefined && sinceMs < atMs && atMs <= time.clockMs,
  );
}
