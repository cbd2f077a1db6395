// Orphans are parts of large values that no value names: after a replacement, an eviction or an abandoned upload. The
// garbage collector watches them here until their grace time is over. Platform-free.

import { chargedNamespaceOf, parsePartKey, partKey } from "../../../common/keys/keyspace.ts";
import { tryRead, UnreadableError } from "../../persistence/port/damage.ts";
import type { EntryHead } from "../../store/model/entry.ts";
import { accountedBytes } from "../../store/model/sizes.ts";
import type { Services } from "../mechanisms/services.ts";
import type { nameOf } from "./removals.ts";

/** How long a part that no value names is kept. During this time, an upload or a reader may still need it. */
export const ORPHAN_GRACE_MS = 10 * 60_000;
/**
 * Replaces ORPHAN_GRACE_MS while writes find no space. Large values that are often replaced leave many old parts. These
 * would fill the shard, and every write would be refused for ten minutes. A reader that is still busy gets an error, and
 * starts again. So does an upload that has paused (open-uploads.ts).
 */
export const ORPHAN_GRACE_FULL_MS = 30_000;
/**
 * Maximum number of parts without a value that are watched at once, about 1 GB. Further parts are watched when these
 * are deleted.
 */
export const ORPHANS_MAX = 1_024;

interface Orphan {
  readonly sinceMs: number;
  readonly bytes: number;
  /** Number of the last pass that has seen the part. */
  readonly pass: number;
}

type RowName = ReturnType<typeof nameOf>;
type OrphansDeps = Services<"store" | "admission">;

export class Orphans {
  readonly #deps: OrphansDeps;
  readonly #orphans = new Map<string, Orphan>();
  #bytes = 0;
  readonly #bytesIn = new Map<string, number>();
  /** Slots by key of the parts in `#orphans` whose value was evicted. No upload needs these. */
  readonly #evictedParts = new Map<string, number>();
  #passes = 0;

  constructor(deps: OrphansDeps) {
    this.#deps = deps;
  }

  get size(): number {
    return this.#orphans.size;
  }

  /** The space that the removal of the watched parts will free. */
  get bytes(): number {
    return this.#bytes;
  }

  bytesIn(namespace: string): number {
    return this.#bytesIn.get(namespace) ?? 0;
  }

  clear(): void {
    this.#orphans.clear();
    this.#bytes = 0;
    this.#bytesIn.clear();
    this.#evictedParts.clear();
  }

  passStarted(): void {
    this.#passes += 1;
  }

  /** A part that this pass has not seen is gone, or its slot is moving to another shard. */
  passEnded(): void {
    for (const [key, orphan] of this.#orphans) if (orphan.pass < this.#passes) this.#forget(key);
    for (const key of this.#evictedParts.keys()) if (!this.#orphans.has(key)) this.#evictedParts.delete(key);
  }

  /**
   * Whether the row is a part that no value has named for long enough. `hasSeenAll`: a whole pass has ended in this
   * leadership.
   */
  isExpired(row: EntryHead, clockMs: number, hasSeenAll: boolean): boolean {
    const part = parsePartKey(row.key);
    if (part === undefined) return false;
    this.#deps.admission.mayHaveParts = true;
    const owner = tryRead(() => this.#deps.store.peek(row.slot, part.key));
    if (owner instanceof UnreadableError) return false;
    if (owner?.extras?.parts?.upload === part.upload) {
      this.#forget(row.key);
      return false;
    }
    // Estimates since when no value names the part. Uses the log's times, so that parts age even if the group is
    // quiescent after every few requests. If another value has replaced the part's value, the time of the other value
    // counts. If the part's value was deleted, no row says when. But if a whole pass has ended in this leadership, the
    // value was deleted after that pass, so the part counts from now.
    const isNewOrphan = owner === undefined && hasSeenAll;
    const loggedMs = isNewOrphan ? clockMs : Math.max(row.modifiedMs, owner?.modifiedMs ?? 0);
    const sinceMs = this.#orphans.get(row.key)?.sinceMs ?? loggedMs;
    this.#forget(row.key);
    const { hasRefusedForSpace, uploads } = this.#deps.admission;
    const isUploading = uploads.has(part.upload);
    if (!isUploading && clockMs - sinceMs >= (hasRefusedForSpace ? ORPHAN_GRACE_FULL_MS : ORPHAN_GRACE_MS)) return true;
    // The parts of an open upload will free nothing. If they counted as removed, nothing would be evicted for the rest.
    this.#watch(row.key, sinceMs, isUploading ? 0 : accountedBytes(row));
    return false;
  }

  /** Watches the parts of an evicted value from now on. */
  evicted({ slot, key, extras }: EntryHead): void {
    const { parts } = extras ?? {};
    if (parts === undefined) return;
    const { clockMs } = this.#deps.store;
    for (let part = 0; part < parts.count; part++) {
      const name = partKey(key, parts.upload, part);
      this.#forget(name);
      this.#watch(name, clockMs, Math.ceil(parts.bytes / parts.count));
      if (this.#orphans.has(name)) this.#evictedParts.set(name, slot);
    }
  }

  /**
   * Returns up to `rowsMax` parts of evicted values whose space a write waits for, and stops watching them. The caller
   * removes them without a grace time.
   */
  takeEvicted(rowsMax: number): RowName[] {
    const rows: RowName[] = [];
    if (this.#evictedParts.size === 0) return rows;
    const { admission, store } = this.#deps;
    const isBudgetAwaited = admission.hasRefusedForSpace && admission.excessBytes(false) > 0;
    for (const [key, slot] of this.#evictedParts) {
      if (rows.length === rowsMax) break;
      if (!isBudgetAwaited && !admission.isQuotaAwaited(chargedNamespaceOf(key))) continue;
      this.#evictedParts.delete(key);
      this.#forget(key);
      const version = tryRead(() => store.peek(slot, key)?.version);
      if (typeof version === "number") rows.push({ slot, key, version });
    }
    return rows;
  }

  #watch(key: string, sinceMs: number, bytes: number): void {
    if (this.#orphans.size >= ORPHANS_MAX) return;
    this.#orphans.set(key, { sinceMs, bytes, pass: this.#passes });
    this.#count(key, bytes);
  }

  #forget(key: string): void {
    const known = this.#orphans.get(key);
    if (known === undefined) return;
    this.#orphans.delete(key);
    this.#count(key, -known.bytes);
  }

  #count(key: string, bytes: number): void {
    const namespace = chargedNamespaceOf(key);
    const sum = (this.#bytesIn.get(namespace) ?? 0) + bytes;
    if (sum > 0) this.#bytesIn.set(namespace, sum);
    else this.#bytesIn.delete(namespace);
    this.#bytes += bytes;
  }
}
