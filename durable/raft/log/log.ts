// Pure. The log as the core sees it: recent entries in memory, older ones in storage.
//
//   snapshot.index │ persisted, read through the port │ window (memory) … stableIndex │ … lastIndex (not yet persisted)
//
// The window drops its oldest persisted entries once it exceeds a number of bytes. Only recovery reads the terms of
// dropped entries.

import { invariant } from "../../../common/invariant.ts";
import { entryBytes, type LogEntry } from "./entry.ts";
import type { LogReader, LostEnd, SnapshotMeta } from "./log-reader.ts";

export class ReplicatedLog {
  #reader: LogReader;
  #window: LogEntry[] = [];
  #windowBytes = 0;
  #cacheBytesMax: number;
  #snapshot: SnapshotMeta;
  #lastIndex: number;
  #lastTerm: number;
  /** Index of the last entry that was given to storage. Falls only if a new leader replaces entries. */
  stableIndex: number;
  /**
   * Where this replica's log ended before its storage lost entries that it had acknowledged. Leaders have counted on
   * those entries. Until a leader has resent at least as much, this replica votes only for candidates whose log reaches
   * this far, and never for itself. Undefined: nothing is missing.
   */
  #lost: LostEnd | undefined;

  constructor(reader: LogReader, cacheBytesMax: number) {
    this.#reader = reader;
    this.#cacheBytesMax = cacheBytesMax;
    this.#snapshot = reader.snapshot;
    this.#lastIndex = Math.max(reader.lastIndex, reader.snapshot.index);
    this.stableIndex = this.#lastIndex;
    const lastTerm = this.term(this.#lastIndex);
    invariant(lastTerm !== undefined, "the last entry of the log has a term");
    this.#lastTerm = lastTerm;
    this.#lost = reader.hardState.lost;
    this.#settleLost();
  }

  get lost(): LostEnd | undefined {
    return this.#lost;
  }

  get lastIndex(): number {
    return this.#lastIndex;
  }

  get lastTerm(): number {
    return this.#lastTerm;
  }

  get firstIndex(): number {
    return this.#snapshot.index + 1;
  }

  /** Term of the entry at `index`; 0 for index 0. Undefined if the entry is compacted or does not exist yet. */
  term(index: number): number | undefined {
    if (index === 0) return 0;
    if (index === this.#snapshot.index) return this.#snapshot.term;
    if (index < this.#snapshot.index || index > this.#lastIndex) return undefined;
    const cached = this.#cached(index);
    return cached === undefined ? this.#reader.term(index) : cached.term;
  }

  /**
   * Whether a candidate's log is at least as new as this one. The log with the later last term is newer. If the terms
   * are equal, the longer log is newer (Raft, section 5.4.1).
   */
  isUpToDate(lastIndex: number, lastTerm: number): boolean {
    if (!this.#reachesLost(lastIndex, lastTerm)) return false;
    return lastTerm > this.#lastTerm || (lastTerm === this.#lastTerm && lastIndex >= this.#lastIndex);
  }

  /**
   * Entries from `from` to `to`, both included: about `bytesMax` bytes at most, but at least one entry. Undefined if
   * `from` is compacted.
   */
  slice(from: number, to: number, bytesMax: number): readonly LogEntry[] | undefined {
    if (from > to) return [];
    if (from < this.firstIndex) return undefined;
    const windowFirst = this.#window[0]?.index ?? this.#lastIndex + 1;
    const stored = from < windowFirst ? this.#reader.entries(from, Math.min(to, windowFirst - 1), bytesMax) : [];
    // Continues with the entries in memory. After a restart, a follower may lack both a stored entry and a new one, and
    // sending them separately would cost two calls and two rows.
    const start = from + stored.length - windowFirst;
    if (start < 0) return stored;
    let bytes = stored.reduce((sum, entry) => sum + entryBytes(entry), 0);
    let end = start;
    while (end < this.#window.length) {
      const entry = this.#window[end];
      if (entry === undefined || entry.index > to) break;
      bytes += entryBytes(entry);
      if (stored.length + end > start && bytes > bytesMax) break;
      end++;
    }
    return stored.concat(this.#window.slice(start, end));
  }

  /**
   * Appends entries and replaces conflicting ones. The caller must have checked that no committed entry is replaced.
   */
  append(entries: readonly LogEntry[]): void {
    const first = entries[0];
    const last = entries.at(-1);
    if (first === undefined || last === undefined) return;
    invariant(
      first.index <= this.#lastIndex + 1 && first.index > this.#snapshot.index,
      "appended entries are contiguous",
    );
    if (first.index <= this.#lastIndex) this.truncateFrom(first.index);
    for (const entry of entries) {
      this.#window.push(entry);
      this.#windowBytes += entryBytes(entry);
    }
    this.#lastIndex = last.index;
    this.#lastTerm = last.term;
    this.#settleLost();
  }

  /** Entries that are not in storage yet. */
  unstable(): readonly LogEntry[] {
    if (this.stableIndex === this.#lastIndex) return [];
    const windowFirst = this.#window[0]?.index ?? 0;
    return this.#window.slice(this.stableIndex + 1 - windowFirst);
  }

  /** Size of the entries in memory. */
  get cacheBytes(): number {
    return this.#windowBytes;
  }

  /**
   * Records that all entries are stored. If `keepsCache` is false, recent entries are dropped from memory too, and are
   * read from storage when they are needed.
   */
  markStable(keepsCache = true): void {
    this.stableIndex = this.#lastIndex;
    this.#dropWhile(() => this.#windowBytes > (keepsCache ? this.#cacheBytesMax : 0));
  }

  /**
   * The largest index up to `index` whose term is at most `term`. Another log with `term` at `index` can agree with
   * this one at most up to there. Each answer skips a whole term (Raft, end of section 5.3).
   */
  findConflictByTerm(index: number, term: number): { readonly index: number; readonly term: number } {
    let candidate = Math.min(index, this.#lastIndex);
    for (;;) {
      const candidateTerm = this.term(candidate);
      if (candidateTerm === undefined) return { index: candidate, term: 0 };
      if (candidateTerm <= term) return { index: candidate, term: candidateTerm };
      candidate--;
    }
  }

  /** Drops entries up to the snapshot. The driver deletes them from storage in the same turn. */
  compactTo(snapshot: SnapshotMeta): void {
    invariant(
      snapshot.index >= this.#snapshot.index && snapshot.index <= this.#lastIndex,
      "the log is compacted forwards, up to its last entry at most",
    );
    this.#snapshot = snapshot;
    this.#dropWhile(({ index }) => index <= snapshot.index);
  }

  /** Replaces the whole log by a received snapshot. */
  resetTo(snapshot: SnapshotMeta): void {
    this.#snapshot = snapshot;
    this.#window = [];
    this.#windowBytes = 0;
    this.#lastIndex = snapshot.index;
    this.#lastTerm = snapshot.term;
    this.stableIndex = snapshot.index;
    this.#settleLost();
  }

  /**
   * Called when this log equals a leader's log up to its end. Clears `#lost` if the log reaches at least as far as
   * before the loss: it then holds every committed entry that was lost (Raft, section 5.4.3).
   */
  #settleLost(): void {
    if (this.#reachesLost(this.#lastIndex, this.#lastTerm)) this.#lost = undefined;
  }

  #reachesLost(lastIndex: number, lastTerm: number): boolean {
    const lost = this.#lost;
    if (lost === undefined || lastTerm > lost.term) return true;
    return lastTerm === lost.term && lastIndex >= lost.index;
  }

  #cached(index: number): LogEntry | undefined {
    const windowFirst = this.#window[0]?.index;
    return windowFirst === undefined || index < windowFirst ? undefined : this.#window[index - windowFirst];
  }

  truncateFrom(index: number): void {
    const keep = this.#window.findIndex((entry) => entry.index >= index);
    const removed = keep === -1 ? [] : this.#window.splice(keep);
    for (const entry of removed) this.#windowBytes -= entryBytes(entry);
    this.#lastIndex = index - 1;
    this.#lastTerm = this.term(index - 1) ?? 0;
    this.stableIndex = Math.min(this.stableIndex, this.#lastIndex);
  }

  /** Drops the oldest entries of the window. */
  #dropWhile(isDropped: (entry: LogEntry) => boolean): void {
    let count = 0;
    for (const entry of this.#window) {
      if (!isDropped(entry)) break;
      this.#windowBytes -= entryBytes(entry);
      count++;
    }
    if (count > 0) this.#window.splice(0, count);
  }
}
