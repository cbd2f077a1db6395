// Produces the chunks that the source of a move sends. First come the slot's rows and idempotency records, in chunks,
// while writes go on. Then comes what has changed meanwhile, and at the end the totals that the target must reach. Has
// no timers and makes no calls. Platform-free.
//
//   rows in the table ──▶ chunks ──▶ keys changed since ──▶ … ──▶ (frozen) last keys ──▶ count and digest
//
// Rows are sent as clients see them: a purged row is not sent, and a row that a purge has made stale is sent as stale.
// So the target needs none of the source's purges. After a purge during the move, all rows are checked again.

import { invariant } from "../../../common/invariant.ts";
import { keyAfter } from "../../../common/keys/listing.ts";
import type { Mutation } from "../../store/command.ts";
import { rowDigest } from "../../store/commands/moves.ts";
import type { ImportMutation } from "../../store/commands/slot-mutation.ts";
import type { CheckpointReader, Entry, EntryHead, IdempotencyRecord, RecordName } from "../../store/model/entry.ts";
import { entryBytes, idempotencyRecordBytes, removalBytes } from "../../store/model/sizes.ts";
import type { Store } from "../../store/store.ts";
import type { ArrivalSize } from "../../wire/move-protocol.ts";
import { CHANGED_MAX, DEFAULT_MOVE_LIMITS, LAST_ITEMS_MAX, type MoveLimits } from "../host/move-limits.ts";
import type { ArrivalCounter } from "./arrival-counter.ts";
import { itemsOf } from "./call-size.ts";

export type Chunk = Pick<ImportMutation, "chunk" | "rows" | "removals" | "records">;

type RowReader = Pick<CheckpointReader, "heads" | "records">;

export interface Total {
  readonly chunks: number;
  readonly rows: number;
  readonly digest: number;
}

export class SlotTransfer {
  readonly slot: number;
  readonly #store: Store;
  readonly #reader: RowReader;
  readonly #limits: MoveLimits;
  #chunks = 0;
  #reads = 0;
  /** Keys whose current rows are to be sent. */
  readonly #changed = new Set<string>();
  readonly #changedRecords = new Map<string, RecordName>();
  /** The key at which reading the table continues, or undefined once all keys were read. */
  #nextKey: string | undefined = "";
  #nextRecord: RecordName | undefined = { key: "", id: "" };
  /** The key at which the check after a purge continues, or undefined if no check is under way. */
  #recheckKey: string | undefined;
  /** Whether a purge was applied since the last check began. */
  #isPurged = false;

  /** Starts a move. From now on, the caller must pass every applied batch to `applied`. */
  constructor(store: Store, reader: RowReader, slot: number, limits = DEFAULT_MOVE_LIMITS) {
    this.#store = store;
    this.#reader = reader;
    this.#limits = limits;
    this.slot = slot;
    // Rows that are not in the table yet count as changed. Reading the table skips them, even if a checkpoint writes
    // them meanwhile.
    for (const entry of store.unwritten) if (entry.slot === slot) this.#changed.add(entry.key);
    for (const record of store.unwrittenRecords) if (record.slot === slot) this.#changeRecord(record);
  }

  /**
   * Number of changed keys and records that are still to be sent. Rows that were not read from the table yet do not
   * count.
   */
  get changed(): number {
    return this.#changed.size + this.#changedRecords.size;
  }

  /** Number of times that a row, its head or a record was read. */
  get reads(): number {
    return this.#reads;
  }

  /** Whether all rows and records were read once. */
  get hasReadAll(): boolean {
    return this.#nextKey === undefined && this.#nextRecord === undefined;
  }

  /** Whether all rows and records were read once, and the rows were checked again after the last purge. */
  get hasWalked(): boolean {
    return this.hasReadAll && this.#recheckKey === undefined && !this.#isPurged;
  }

  /** Whether one chunk can hold all that is still to be sent. */
  get fitsOneChunk(): boolean {
    if (!this.hasWalked || this.changed > Math.min(LAST_ITEMS_MAX, this.#limits.chunkItemsMax)) return false;
    let bytes = 0;
    for (const key of this.#changed) bytes += this.#store.sizeOf(this.slot, key) ?? 0;
    return bytes <= this.#limits.chunkBytesTarget;
  }

  get isOverrun(): boolean {
    return this.changed > CHANGED_MAX;
  }

  /**
   * Notes what a batch has changed in the slot. Called after each batch, before the next one is applied. The changed
   * rows come from the store, because a mutation may change a row with another key than its own.
   */
  applied(mutations: readonly Mutation[]): void {
    for (const { slot, key } of this.#store.changedRows) if (slot === this.slot) this.#changed.add(key);
    for (const mutation of mutations) {
      if (mutation.kind === "purge") this.#isPurged = true;
      const keyed = mutation.kind === "decide" ? mutation.transaction : mutation;
      if (keyed.idempotency !== undefined && keyed.slot === this.slot) {
        this.#changeRecord({ key: keyed.key, id: keyed.idempotency.id });
      }
    }
  }

  #beginRecheck(): void {
    this.#isPurged = false;
    this.#recheckKey = "";
    for (const entry of this.#store.unwritten) if (entry.slot === this.slot) this.#recheck(entry);
  }

  #changeRecord({ key, id }: RecordName): void {
    this.#changedRecords.set(`${key.length}:${key}${id}`, { key, id });
  }

  #recheck(row: Omit<Entry, "value">): void {
    if (this.#store.shardMetadata.survivor(row) !== row) this.#changed.add(row.key);
  }

  /**
   * Returns the next chunk, which the caller must send until it arrives. Returns undefined if there is nothing to send
   * at the moment.
   */
  next(): Chunk | undefined {
    if (this.hasWalked && this.changed === 0) return undefined;
    this.#chunks += 1;
    const chunk = new ChunkBuilder(this.#chunks, this.#limits);
    this.recheckPage();
    // Sends changes first once many have piled up. The rows of a large slot fill many chunks, so if changes always came
    // last, they would exceed CHANGED_MAX in every attempt.
    if (this.changed > CHANGED_MAX / 2) this.#takeChanged(chunk);
    if (this.#nextKey !== undefined) this.#walkRows(chunk, this.#nextKey);
    // Records go into the same chunk if they fit, so a small slot needs only one.
    if (this.#nextKey === undefined && this.#nextRecord !== undefined) this.#walkRecords(chunk, this.#nextRecord);
    this.#takeChanged(chunk);
    this.#reads += itemsOf(chunk);
    return chunk;
  }

  /**
   * Checks a page of rows after a purge. Returns whether this check has more pages. A further purge waits for the next
   * check, because frequent purges would otherwise let none finish.
   */
  recheckPage(): boolean {
    if (this.#recheckKey === undefined && this.#isPurged) this.#beginRecheck();
    if (this.#recheckKey === undefined) return false;
    const heads = this.#page(this.#recheckKey);
    for (const head of heads) if (!this.#store.isUnwritten(head.key)) this.#recheck(head);
    this.#recheckKey = this.#nextPage(heads);
    return this.#recheckKey !== undefined;
  }

  #page(from: string): readonly EntryHead[] {
    const heads = this.#reader.heads(this.slot, from, this.#limits.pageRows);
    this.#reads += heads.length;
    return heads;
  }

  /** Returns the key at which the next page starts, or undefined if `heads` was the last page. */
  #nextPage(heads: readonly EntryHead[]): string | undefined {
    const last = heads[this.#limits.pageRows - 1];
    return last && keyAfter(last.key);
  }

  #walkRows(chunk: ChunkBuilder, from: string): void {
    const heads = this.#page(from);
    for (const { key } of heads) {
      if (chunk.isFull) return;
      this.#nextKey = keyAfter(key);
      // An unwritten row is in `#changed`, and is sent from there.
      if (!this.#store.isUnwritten(key)) this.#take(chunk, key, false);
    }
    if (heads.length < this.#limits.pageRows) this.#nextKey = undefined;
  }

  #walkRecords(chunk: ChunkBuilder, from: RecordName): void {
    const records = this.#reader.records(this.slot, from, this.#limits.pageRows);
    this.#reads += records.length;
    for (const { key, id } of records) {
      if (chunk.isFull) return;
      this.#nextRecord = { key, id };
      chunk.addRecord(this.#store.remembered(this.slot, key, id));
    }
    if (records.length < this.#limits.pageRows) this.#nextRecord = undefined;
  }

  #takeChanged(chunk: ChunkBuilder): void {
    for (const key of this.#changed) {
      if (chunk.isFull) return;
      this.#changed.delete(key);
      this.#take(chunk, key, true);
    }
    for (const [name, { key, id }] of this.#changedRecords) {
      if (chunk.isFull) return;
      this.#changedRecords.delete(name);
      chunk.addRecord(this.#store.remembered(this.slot, key, id));
    }
  }

  #take(chunk: ChunkBuilder, key: string, mayHaveGone: boolean): void {
    const row = this.#store.find(this.slot, key);
    const shown = row === undefined ? undefined : this.#store.shardMetadata.survivor(row);
    invariant(!chunk.isFull, "a chunk stays within its limits");
    if (shown !== undefined) chunk.addRow(shown);
    else if (mayHaveGone) chunk.addRemoval(key);
  }

  /**
   * The space that the target needs for the slot, as budgets count it. This is an estimate, because writes go on.
   * Yields between steps, so that the caller can let other work run.
   */
  *size(counter: ArrivalCounter): Generator<undefined, ArrivalSize> {
    for (const at of this.#shownHeads()) {
      if (at === undefined) yield undefined;
      else counter.add(at);
    }
    return counter.size;
  }

  /**
   * The totals that the target must have when everything is sent. Must be called for a frozen slot. Yields between
   * steps, so that the caller can let other work run.
   */
  *total(): Generator<undefined, Total> {
    let rows = 0;
    let digest = 0;
    for (const at of this.#shownHeads()) {
      if (at === undefined) yield undefined;
      else {
        rows += 1;
        digest = (digest + rowDigest(at)) >>> 0;
      }
    }
    return { chunks: this.#chunks, rows, digest };
  }

  /** All rows as clients see them. Yields undefined between steps. */
  *#shownHeads(): Generator<Entry | EntryHead | undefined> {
    const { shardMetadata } = this.#store;
    const unwritten = [...this.#store.unwritten].filter(({ slot }) => slot === this.slot);
    // Remembers the keys of the unwritten rows. A checkpoint may write these rows to the table meanwhile, and reading
    // the table would find them again.
    const seen = new Set(unwritten.map(({ key }) => key));
    for (const entry of unwritten) {
      const shown = shardMetadata.survivor(entry);
      if (shown !== undefined) yield shown;
    }
    for (let from: string | undefined = ""; from !== undefined; ) {
      const heads = this.#page(from);
      for (const head of heads) {
        if (seen.has(head.key) || this.#store.isUnwritten(head.key)) continue;
        const shown = shardMetadata.survivor(head);
        if (shown !== undefined) yield shown;
      }
      from = this.#nextPage(heads);
      if (from !== undefined) yield undefined;
    }
  }
}

class ChunkBuilder implements Chunk {
  readonly chunk: number;
  readonly rows: Entry[] = [];
  readonly removals: string[] = [];
  readonly records: IdempotencyRecord[] = [];
  readonly #limits: MoveLimits;
  #bytes = 0;

  constructor(chunk: number, limits: MoveLimits) {
    this.chunk = chunk;
    this.#limits = limits;
  }

  get isFull(): boolean {
    return itemsOf(this) >= this.#limits.chunkItemsMax || this.#bytes >= this.#limits.chunkBytesTarget;
  }

  addRow(row: Entry): void {
    this.rows.push(row);
    this.#bytes += entryBytes(row);
  }

  addRemoval(key: string): void {
    this.removals.push(key);
    this.#bytes += removalBytes(key);
  }

  /** Adds an idempotency record. `record` is undefined if it has expired, and nothing is added then. */
  addRecord(record: IdempotencyRecord | undefined): void {
    // Leaves out the record of a purge, which says that this shard has applied the purge. A target that got the record
    // would skip that purge itself.
    if (record === undefined || record.outcome.kind === "purged") return;
    this.records.push(record);
    this.#bytes += idempotencyRecordBytes(record);
  }
}
