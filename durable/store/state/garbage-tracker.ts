// Pure. Tracks since when a shard holds removed data, for periodic compaction (durable/COMPACTION.md). Only mutations
// change it. Tracking starts with the shard's first collection, so the state depends only on the log.
//
// Invariant: all data that was removed before `garbageSinceMs` is covered by the open collection or by `point`.

import { parsePartKey } from "../../../common/keys/keyspace.ts";
import { IDEMPOTENCY_RETENTION_MS } from "../../../common/keys/limits.ts";
import type { CompactionState, Entry, StoredRow } from "../model/entry.ts";
import { OUTCOME_EXPIRY_STEP_MS } from "./outcome-queues.ts";

/** What a collection had to leave in the shard. */
export interface Remains {
  /** The earliest expiry of a row, or the time of the oldest intent. Infinity if there is neither. */
  readonly sinceMs: number;
  /** Whether dead rows or purges have to wait for a grace time or a fill lease. */
  readonly hasLeftovers: boolean;
  readonly hasStoredResults: boolean;
}

export class GarbageTracker {
  #state: CompactionState | undefined;

  constructor(state: CompactionState | undefined) {
    this.#state = state;
  }

  /** Undefined until the first collection begins. */
  get state(): CompactionState | undefined {
    return this.#state;
  }

  /** Called when `entry` is written in place of `present`. */
  noteWrite(entry: Entry, present: StoredRow | undefined, clockMs: number): void {
    if (this.#state === undefined) return;
    // A row that arrives already expired is garbage from now on, because this shard did not hold it before.
    if (entry.expiresMs !== undefined) this.#noteGarbage(Math.max(entry.expiresMs, clockMs));
    // A touch keeps the version, and replaces no data.
    if (present?.version === entry.version) return;
    if (present !== undefined) this.noteRemoval(clockMs);
    const isPart = entry.value.byteLength > 0 && parsePartKey(entry.key) !== undefined;
    this.#countStaged(isPart ? 1 : -(entry.extras?.parts?.count ?? 0), clockMs);
  }

  /** An upload that never becomes a value leaves parts, although nothing is removed. */
  #countStaged(change: number, clockMs: number): void {
    // Does not lower the count during a collection. `begin` has reset it, so it may not include the parts of this value.
    // Subtracting them would hide the parts of another upload.
    if (change === 0 || (change < 0 && this.#state?.collection !== undefined)) return;
    const { parts, sinceMs } = this.#state?.staged ?? { parts: 0, sinceMs: clockMs };
    this.#state = { ...this.#state, staged: parts + change > 0 ? { parts: parts + change, sinceMs } : undefined };
  }

  #noteGarbage(sinceMs: number): void {
    const state = this.#state;
    if (state === undefined || sinceMs >= (state.garbageSinceMs ?? Number.POSITIVE_INFINITY)) return;
    this.#state = { ...state, garbageSinceMs: sinceMs };
  }

  /** Called when live data is deleted, overwritten, purged or evicted. */
  noteRemoval(clockMs: number): void {
    this.#noteGarbage(clockMs);
    this.#noteDeletion(clockMs);
  }

  /** Called when garbage collection deletes data that was already dead. An open collection covers that. */
  noteCollected(clockMs: number): void {
    if (this.#state?.collection === undefined) this.noteRemoval(clockMs);
    else this.#noteDeletion(clockMs);
  }

  /** Called with each step of a slot move. A move can make a collection miss dead rows, so the shard then stays due. */
  noteMove(clockMs: number): void {
    this.#noteGarbage(this.#state?.collection?.sinceMs ?? clockMs);
    this.noteRemoval(clockMs);
    // The last collection has not seen the rows that arrive, so it says nothing about the age of their leftovers.
    if (this.#state?.collectedMs !== undefined) this.#state = { ...this.#state, collectedMs: undefined };
  }

  #noteDeletion(clockMs: number): void {
    if (this.#state === undefined || this.#state.deletedMs === clockMs) return;
    this.#state = { ...this.#state, deletedMs: clockMs };
  }

  /** Opens a collection, which takes over an unfinished one. */
  begin(sinceMs: number, clockMs: number): void {
    // Before the first collection, anything may have been deleted, even a moment ago.
    const state = this.#state ?? { deletedMs: clockMs };
    const { collectedMs, deletedMs, point } = state;
    const collection = { begunMs: clockMs, sinceMs: Math.min(sinceMs, oldestGarbageMs(state) ?? sinceMs) };
    this.#state = { collectedMs, deletedMs, point, collection };
  }

  /** Closes the collection. If any data was deleted since the last point, the entry at `index` becomes the next one. */
  end(index: number, remains: Remains, clockMs: number): void {
    if (this.#state?.collection === undefined) return;
    const { collection, deletedMs, collectedMs = 0, ...rest } = this.#state;
    // Only `noteMove` dates garbage this far back. The scan may then have missed the rows that have arrived.
    const hasMoved = rest.garbageSinceMs !== undefined && rest.garbageSinceMs <= collection.sinceMs;
    this.#state = {
      ...rest,
      collectedMs: hasMoved ? undefined : collection.begunMs,
      ...(deletedMs !== undefined && { point: { index, atMs: clockMs, sinceMs: collection.sinceMs } }),
    };
    this.#noteGarbage(remains.sinceMs);
    // Leftovers are dead rows and purges that must wait for a grace time or a fill lease, so they still count as garbage.
    // They are no older than the previous collection: it has started the grace time of every row that was dead by then,
    // so this collection has been able to remove those rows.
    if (remains.hasLeftovers) this.#noteGarbage(Math.max(collection.sinceMs, collectedMs));
    // A stored result may contain an entry that was removed during the result's retention. Its queue names
    // its namespace for up to one step longer.
    const retainedSinceMs = clockMs - IDEMPOTENCY_RETENTION_MS;
    if (!remains.hasStoredResults || deletedMs === undefined) return;
    if (deletedMs <= retainedSinceMs - OUTCOME_EXPIRY_STEP_MS) return;
    this.#noteGarbage(Math.max(collection.sinceMs, retainedSinceMs));
    this.#noteDeletion(deletedMs);
  }
}

/** The time of the oldest removed data that no compaction point covers, or of the earliest expiry. Undefined if there is none. */
export function oldestGarbageMs({ collection, garbageSinceMs, staged }: CompactionState): number | undefined {
  const times = [garbageSinceMs, collection?.sinceMs, staged?.sinceMs].filter((ms) => ms !== undefined);
  return times.length === 0 ? undefined : Math.min(...times);
}
