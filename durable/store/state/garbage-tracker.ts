// Pure. Tracks since when a shard holds removed data, for periodic compaction (durable/COMPACTION.md). Only mutations
// change it. Tracking starts with the shard's first collection, so the state depends only on the log.
//
// Invariant: all data that was removed before `garbageSinceMs` is covered by the open collection or by `point`.

import { IDEMPOTENCY_RETENTION_MS } from "../../../common/keys/limits.ts";
import type { CompactionState } from "../model/entry.ts";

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

  /** Called when a row is written that expires at `expiresMs`. */
  noteExpiry(expiresMs: number): void {
    const state = this.#state;
    if (state === undefined || expiresMs >= (state.garbageSinceMs ?? Number.POSITIVE_INFINITY)) return;
    this.#state = { ...state, garbageSinceMs: expiresMs };
  }

  /** Called when live data is deleted, overwritten, purged or evicted. */
  noteRemoval(clockMs: number): void {
    this.noteExpiry(clockMs);
    this.#noteDeletion(clockMs);
  }

  /** Called when garbage collection deletes data that was already dead. An open collection covers that. */
  noteCollected(clockMs: number): void {
    if (this.#state?.collection === undefined) this.noteRemoval(clockMs);
    else this.#noteDeletion(clockMs);
  }

  /** Called with each step of a slot move. A move can make a collection miss dead rows, so the shard then stays due. */
  noteMove(clockMs: number): void {
    this.noteExpiry(this.#state?.collection?.sinceMs ?? clockMs);
    this.noteRemoval(clockMs);
  }

  #noteDeletion(clockMs: number): void {
    if (this.#state === undefined || this.#state.deletedMs === clockMs) return;
    this.#state = { ...this.#state, deletedMs: clockMs };
  }

  /** Opens a collection, which takes over an unfinished one. `bytes`: the size of the shard's rows. */
  begin(sinceMs: number, bytes: number, clockMs: number): void {
    // Before the first collection, anything may have been deleted, even a moment ago.
    const { garbageSinceMs = sinceMs, collection, ...rest } = this.#state ?? { deletedMs: clockMs, bytesBefore: 0 };
    this.#state = {
      ...rest,
      bytesBefore: Math.max(bytes, collection === undefined ? 0 : rest.bytesBefore),
      collection: { begunMs: clockMs, sinceMs: Math.min(sinceMs, garbageSinceMs, collection?.sinceMs ?? sinceMs) },
    };
  }

  /** Closes the collection. If any data was deleted since the last point, the entry at `index` becomes the next one. */
  end(index: number, remains: Remains, clockMs: number): void {
    if (this.#state?.collection === undefined) return;
    const { collection, deletedMs, collectedMs = 0, ...rest } = this.#state;
    this.#state = {
      ...rest,
      collectedMs: collection.begunMs,
      ...(deletedMs !== undefined && { point: { index, atMs: clockMs, sinceMs: collection.sinceMs } }),
    };
    this.noteExpiry(remains.sinceMs);
    // The previous collection has started the grace time of all earlier leftovers, so these are younger than it.
    if (remains.hasLeftovers) this.noteExpiry(Math.max(collection.sinceMs, collectedMs));
    // A stored result may contain an entry that was removed during the result's retention.
    const retainedSinceMs = clockMs - IDEMPOTENCY_RETENTION_MS;
    if (!remains.hasStoredResults || deletedMs === undefined || deletedMs <= retainedSinceMs) return;
    this.noteExpiry(Math.max(collection.sinceMs, retainedSinceMs));
    this.#noteDeletion(deletedMs);
  }
}
