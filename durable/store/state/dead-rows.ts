// Pure. Knows whether a shard may hold dead rows: expired ones, purged ones, those of slots that have left, and parts
// without a value. The counters include such rows, and only a pass over all rows finds them
// (durable/shard/maintenance/README.md).
//
// Invariant: while `mayExist` is false, the store has no dead row. Each mutation that can kill a row says so here, and only
// the result of a whole pass takes that back.

import { parsePartKey } from "../../../common/keys/keyspace.ts";
import { PART_BYTES_MAX } from "../../../common/keys/limits.ts";
import type { DeadRowsState, Entry, StoreState } from "../model/entry.ts";
import type { ShardMetadata } from "./shard-metadata.ts";
import type { UsageCounter } from "./usage.ts";

/** The most unfinished uploads that are told apart. Further ones count as abandoned. */
export const UPLOADS_MAX = 8;

/** What may have died since some moment. */
export class DeadRows {
  #fromMs: number;
  #hasRemovals: boolean;
  #hasMoved: boolean;
  readonly #uploads: Set<string>;

  constructor({ fromMs, hasRemovals, hasMoved, uploads }: DeadRowsState = {}) {
    this.#fromMs = fromMs ?? Number.POSITIVE_INFINITY;
    this.#hasRemovals = hasRemovals === true;
    this.#hasMoved = hasMoved === true;
    this.#uploads = new Set(uploads);
  }

  /** Whether a caller has made room that only a pass can free: by a purge, or by ending a value in parts. */
  get hasRemovals(): boolean {
    return this.#hasRemovals;
  }

  /** Whether slots have moved. The counters then do not match the slots that the shard owns. */
  get hasMoved(): boolean {
    return this.#hasMoved;
  }

  get state(): DeadRowsState {
    return {
      ...(Number.isFinite(this.#fromMs) && { fromMs: this.#fromMs }),
      ...(this.#hasRemovals && { hasRemovals: true }),
      ...(this.#hasMoved && { hasMoved: true }),
      ...(this.#uploads.size > 0 && { uploads: [...this.#uploads] }),
    };
  }

  /** `open`: the uploads that the caller knows to be under way. */
  mayExist(atMs: number, open?: { has(upload: string): boolean }): boolean {
    if (this.#hasRemovals || this.#hasMoved || atMs >= this.#fromMs) return true;
    return this.#uploads.size > 0 && [...this.#uploads].some((upload) => open?.has(upload) !== true);
  }

  /** A row is dead from this time on, or may be. */
  noteEnd(atMs: number): void {
    this.#fromMs = Math.min(this.#fromMs, atMs);
  }

  noteRemoval(): void {
    this.#hasRemovals = true;
  }

  noteMove(): void {
    this.#hasMoved = true;
  }

  /** The shard has a part of an upload that no value names yet. */
  noteUpload(upload: string, clockMs: number): void {
    if (this.#uploads.size < UPLOADS_MAX) this.#uploads.add(upload);
    else if (!this.#uploads.has(upload)) this.noteEnd(clockMs);
  }

  noteWrite(entry: Entry, clockMs: number): void {
    if (entry.expiresMs !== undefined) this.noteEnd(entry.expiresMs);
    const upload = entry.extras?.parts?.upload;
    if (upload !== undefined) this.#uploads.delete(upload);
    const part = parsePartKey(entry.key);
    if (part !== undefined) this.noteUpload(part.upload, clockMs);
  }
}

/** What is known of a checkpoint without notes. Each upload begins with a full part. */
export function notesOfCounters(store: { usage: UsageCounter; shardMetadata: ShardMetadata }): DeadRowsState {
  const { shardMetadata, usage } = store;
  const hasRecords = shardMetadata.purges > 0 || shardMetadata.slots.isBootstrapped;
  return usage.expiring > 0 || usage.bytes >= PART_BYTES_MAX || hasRecords ? { fromMs: 0 } : {};
}

/** For a state whose rows or slots were changed without a mutation, as by a repair or a recovery. */
export function withUnknownDeadRows<State extends Pick<StoreState, "deadRows">>(state: State): State {
  return state.deadRows === undefined ? state : { ...state, deadRows: { ...state.deadRows, fromMs: 0 } };
}

/** The scans that can run at the same time. */
export type ScanName = "collector" | "compaction";

/**
 * Keeps the same notes in several places. Only mutations change `stored`, so every replica has it, and it outlasts
 * hibernation. A leader's `known` is more exact from the end of its pass until it has put the result into the log.
 */
export class DeadRowsTracker {
  #stored: DeadRows;
  #known: DeadRows;
  /** What has died since each running scan began. */
  readonly #scans = new Map<ScanName, DeadRows>();

  constructor(notes: DeadRowsState) {
    this.#stored = new DeadRows(notes);
    this.#known = new DeadRows(notes);
  }

  get stored(): DeadRows {
    return this.#stored;
  }

  get known(): DeadRows {
    return this.#known;
  }

  note(change: (rows: DeadRows) => void): void {
    change(this.#stored);
    change(this.#known);
    for (const rows of this.#scans.values()) change(rows);
  }

  /** Returns the notes of a scan that begins now. The scan adds what it leaves behind. */
  scanBegan(name: ScanName): DeadRows {
    const rows = new DeadRows();
    this.#scans.set(name, rows);
    return rows;
  }

  /** Called when a scan has seen all rows, and its removals are applied. */
  scanEnded(rows: DeadRows): void {
    this.#known = new DeadRows(rows.state);
  }

  /** Applies the result of a pass from the log. */
  record(state: DeadRowsState): void {
    this.#stored = new DeadRows(state);
    this.#known = new DeadRows(state);
  }
}
