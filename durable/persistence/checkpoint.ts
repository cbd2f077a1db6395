// The last checkpoint: an LSM tree (lsm/tree.ts), and the state that was saved with it. The manifest (`checkpoint` in
// the `meta` table) lists the live segments, so a partial write before a crash has no effect.

import { invariant } from "../../common/invariant.ts";
import { VALUE_BYTES_MAX } from "../../common/keys/limits.ts";
import { type IndexRange, indexKeyOf } from "../../common/keys/listing.ts";
import {
  decodeSnapshotChunk,
  encodeSnapshotChunk,
  SNAPSHOT_CHUNK_BYTES_TARGET,
} from "../store/codec/snapshot-codec.ts";
import type {
  CheckpointReader,
  CheckpointRows,
  Entry,
  EntryHead,
  IdempotencyRecord,
  IndexRow,
  MetadataRecord,
  RecordName,
  RowPosition,
  StoredRow,
  StoreState,
} from "../store/model/entry.ts";
import { entryBytes, headBytes, idempotencyRecordBytes, metadataRecordBytes } from "../store/model/sizes.ts";
import { RangeHashes } from "../store/range-hashes.ts";
import { OutcomeQueues } from "../store/state/outcome-queues.ts";
import { BlockTables } from "./block-tables.ts";
import {
  ENTRIES,
  entryFromRow,
  headFromRow,
  INDEX,
  indexRowFromRow,
  indexRowKey,
  METADATA,
  metadataFromRow,
  RECORDS,
  recordFromRow,
  recordKey,
  slotKey,
  storedRowFromRow,
  tableOf,
  toTreeRows,
} from "./lsm/checkpoint-codec.ts";
import { DamagedBlockError, type KeyRange, type Row, successor } from "./lsm/row.ts";
import type { Run } from "./lsm/run-reader.ts";
import type { RunWriter } from "./lsm/segment.ts";
import { DEFAULT_TREE_LIMITS, idsOf, Tree, type TreeContent, type TreeLimits } from "./lsm/tree.ts";
import {
  type ManifestName,
  NO_CHECKPOINT,
  readManifest,
  runOf,
  type Saved,
  type StoredCheckpoint,
  storedRunOf,
} from "./manifest.ts";
import type { MetaTable } from "./meta-table.ts";
import type { MeteredSql } from "./metered-sql.ts";
import { intactOrUndefined } from "./port/damage.ts";
import type { SqlPort } from "./sql-port.ts";

export interface CheckpointStorageLimits extends TreeLimits {
  /** A chunk of a snapshot ends with the row that passes this size. */
  readonly snapshotPartBytes: number;
  /** Minimum size of a value that gets its own block. Default: BODY_BYTES_MIN. */
  readonly bodyBytes?: number;
}

export const DEFAULT_CHECKPOINT_STORAGE_LIMITS: CheckpointStorageLimits = {
  ...DEFAULT_TREE_LIMITS,
  snapshotPartBytes: SNAPSHOT_CHUNK_BYTES_TARGET,
};

/**
 * Maximum bytes on disk for each byte of live entries and of idempotency records, before a full compaction starts. The
 * second factor is lower, so that a day of records does not mask the space that deleted values still use.
 */
export const SPACE_AMPLIFICATION = { entries: 3 / 2, outcomes: 9 / 8 };
/** Replaces the factor for entries in a full database. */
const FULL_SPACE_AMPLIFICATION = 9 / 8;

/** How far a tree may exceed its former limit while it waits for its rewrite. This is space for the collection's tombstones. */
const DEFERRED_GROWTH = 9 / 8;

/** The stored size of live rows, as a share of their accounted size. Only tiny rows with many times come near it. */
export const STORED_SHARE_MAX = 5 / 4;

const START_OF_ALL = new Uint8Array([METADATA]);
const START_OF_ENTRIES = new Uint8Array([ENTRIES]);
const START_OF_RECORDS = new Uint8Array([RECORDS]);

/** A checkpoint as it was at one moment. */
export interface CheckpointVersion {
  readonly state: StoreState;
  readonly runs: readonly Run[];
  /** Ids of the segments and blobs of `runs`. */
  readonly ids: ReadonlySet<number>;
}

/** A snapshot whose chunks are arriving. */
interface Import {
  readonly writer: RunWriter;
  readonly ranges: RangeHashes;
  /** The state that the chunks contain. Undefined until the first chunk arrives. */
  state: StoreState | undefined;
}

export class Checkpoint implements CheckpointReader {
  readonly #storage: SqlPort;
  readonly #meta: MetaTable;
  readonly #limits: CheckpointStorageLimits;
  readonly #tree: Tree;
  #saved: Saved = NO_CHECKPOINT;
  /** The queues of `#saved`. */
  #outcomes: OutcomeQueues;
  /** The rows of the next checkpoint that have been written so far. */
  #staged: RunWriter | undefined;
  #import: Import | undefined;
  #isFull = false;
  /** See `StoredCheckpoint.deferredBytes`. */
  #deferredBytes: number | undefined;
  /** Whether opening found damage. The caller must then `reset` the checkpoint before it reads anything. */
  readonly isDamaged: boolean;

  /**
   * Opens the stored checkpoint. `isPinned` tells whether the caller still needs a segment or blob of an earlier
   * checkpoint. A quarantined checkpoint must only be read.
   */
  constructor(
    storage: SqlPort,
    sql: MeteredSql,
    meta: MetaTable,
    limits: CheckpointStorageLimits,
    isPinned: (id: number) => boolean,
    name: ManifestName = "checkpoint",
  ) {
    this.#storage = storage;
    this.#meta = meta;
    this.#limits = limits;
    const stored = readManifest(meta, name);
    if (stored !== undefined) this.#saved = { index: stored.index, state: stored.state, configs: stored.configs };
    this.#outcomes = new OutcomeQueues(this.#saved.state.outcomes);
    this.#deferredBytes = stored?.deferredBytes;
    const content: TreeContent = {
      isForgotten: (row) => tableOf(row) === RECORDS && this.#isForgotten(recordFromRow(row)),
      bytesMax: () => this.#bytesMax(),
      isPinned,
      pointIndex: () => pointIndexOf(this.#saved),
      defersMerge: (bytes) => !this.#isFull && bytes <= (this.#deferredBytes ?? 0),
    };
    const runs = (stored?.runs ?? []).map(runOf);
    this.#tree = new Tree(new BlockTables(sql), runs, limits, content, stored?.correction, stored?.rewrite);
    this.isDamaged = stored === undefined || intactOrUndefined(() => this.shardMetadata()) === undefined;
  }

  get saved(): Saved {
    return this.#saved;
  }

  // --- reading ---

  entry(slot: number, key: string): Entry | undefined {
    const row = this.#tree.get(slotKey(ENTRIES, slot, key));
    return row && entryFromRow(row);
  }

  peek(slot: number, key: string): StoredRow | undefined {
    const row = this.#tree.get(slotKey(ENTRIES, slot, key));
    return row && storedRowFromRow(row);
  }

  idempotency(slot: number, key: string, id: string): IdempotencyRecord | undefined {
    const row = this.#tree.get(recordKey(slot, key, id));
    const record = row && recordFromRow(row);
    return record === undefined || this.#isForgotten(record) ? undefined : record;
  }

  records(slot: number, after: RecordName, limit: number): readonly RecordName[] {
    const records: RecordName[] = [];
    const from = successor(recordKey(slot, after.key, after.id));
    for (const row of this.#tree.scan(from, slotKey(RECORDS, slot + 1, ""))) {
      if (records.length >= limit) break;
      const record = recordFromRow(row);
      if (!this.#isForgotten(record)) records.push({ key: record.key, id: record.id });
    }
    return records;
  }

  heads(slot: number, from: string, limit: number): readonly EntryHead[] {
    return headsOf(this.#tree.scan(slotKey(ENTRIES, slot, from), slotKey(ENTRIES, slot + 1, "")), limit);
  }

  /**
   * Returns up to `limit` heads after this position. With `skipsDamage`, it skips unreadable rows instead of throwing.
   */
  headsAfter({ slot, key }: RowPosition, limit: number, skipsDamage = false): readonly EntryHead[] {
    const from = slot < 0 ? START_OF_ENTRIES : successor(slotKey(ENTRIES, slot, key));
    const to = START_OF_RECORDS;
    return headsOf(skipsDamage ? this.#tree.salvage({ from, to }) : this.#tree.scan(from, to), limit);
  }

  *index({ from, to }: IndexRange, reverse: boolean): Generator<IndexRow, void> {
    for (const row of this.#tree.range(indexRowKey(from), indexRowKey(to), reverse)) yield indexRowFromRow(row);
  }

  /** See `RunReader.salvage`. */
  salvage(keys: KeyRange, onGap?: (gap: KeyRange) => void): Generator<Row, void> {
    return this.#tree.salvage(keys, onGap);
  }

  shardMetadata(): readonly MetadataRecord[] {
    return Array.from(this.#tree.scan(START_OF_ALL, START_OF_ENTRIES), metadataFromRow);
  }

  /**
   * Whether the record had expired or been dropped when the checkpoint was saved. The tree may keep such a record until
   * it is merged into the oldest run.
   */
  #isForgotten(record: IdempotencyRecord): boolean {
    return this.#outcomes.isForgotten(record, this.#saved.state.clockMs);
  }

  // --- writing ---

  stageRows(rows: CheckpointRows): void {
    this.#staged ??= this.#tree.newRun();
    for (const row of toTreeRows(rows, this.#limits.bodyBytes)) this.#staged.add(row);
  }

  save(saved: Saved): void {
    invariant(saved.index >= this.#saved.index, "checkpoints move forward");
    const staged = this.#staged;
    this.#storage.transactionSync(() => {
      if (staged !== undefined) this.#tree.add(staged);
      this.#store(saved);
    });
    this.#staged = undefined;
  }

  /** Runs a bounded amount of compaction. Returns whether more is due. Throws at a damaged block, but only once. */
  compact(isFull = false): boolean {
    this.#isFull = isFull;
    const result = this.#storage.transactionSync(() => {
      try {
        return this.#compactSteps(isFull);
      } catch (error) {
        if (!(error instanceof DamagedBlockError)) throw error;
        // Returns the error instead of throwing it, so that the transaction commits. The tree in memory already
        // reflects the earlier steps.
        this.#tree.freeze();
        this.#store(this.#saved);
        return error;
      }
    });
    if (result instanceof DamagedBlockError) throw result;
    return result;
  }

  #compactSteps(isFull: boolean): boolean {
    for (let steps = this.#tree.pace; steps > 0; steps--) {
      const progress = this.#tree.compact(isFull);
      if (progress === "idle") return false;
      if (progress === "changed") this.#store(this.#saved);
    }
    return true;
  }

  dropUnused(): void {
    this.#tree.dropUnused();
  }

  // --- periodic compaction ---

  /** The newest compaction point for which all runs were rewritten, or 0. */
  get compactedIndex(): number {
    const { rewrite } = this.#tree;
    return rewrite?.isDone === true ? rewrite.index : 0;
  }

  get compactionRows(): number {
    const liveBytes = this.#saved.state.bytes + this.#outcomes.bytes;
    return this.#tree.rewriteRows(STORED_SHARE_MAX * this.#tree.correction * liveBytes);
  }

  /** Makes a merge of all runs due. Discards an unfinished snapshot, which may be older than the compaction point. */
  beginCompaction(): void {
    if (this.#import !== undefined) this.#tree.discard(this.#import.writer);
    this.#import = undefined;
    this.#tree.requestRewrite();
  }

  /**
   * Whether this copy has yet to begin its merge for a periodic compaction. Merges for space wait for that turn.
   * Otherwise a collection that removes much would make all copies merge at once, and again in their turns.
   */
  #awaitsRewrite(saved: Saved): boolean {
    return saved.state.compaction?.collection !== undefined || pointIndexOf(saved) > (this.#tree.rewrite?.index ?? 0);
  }

  /** The size above which the tree of the saved checkpoint wastes too much space. */
  #bytesMax(): number {
    const { entries, outcomes } = SPACE_AMPLIFICATION;
    const factor = this.#isFull ? FULL_SPACE_AMPLIFICATION : entries;
    return factor * this.#saved.state.bytes + outcomes * this.#outcomes.bytes;
  }

  // --- snapshots ---

  get version(): CheckpointVersion {
    const { runs } = this.#tree;
    return { state: this.#saved.state, runs, ids: idsOf(runs) };
  }

  /**
   * Returns the next chunk of the snapshot, with the rows from the key `from` on, and the first key of the chunk that
   * follows. That key is undefined after the last chunk.
   */
  exportChunk(
    { state, runs }: CheckpointVersion,
    from: Uint8Array = START_OF_ALL,
  ): { readonly bytes: Uint8Array; readonly next: Uint8Array | undefined } {
    const outcomes = new OutcomeQueues(state.outcomes);
    const [entries, idempotency, shardMetadata]: [Entry[], IdempotencyRecord[], MetadataRecord[]] = [[], [], []];
    const index: EntryHead[] = [];
    let bytes = 0;
    let next: Uint8Array | undefined;
    for (const row of this.#tree.scan(from, undefined, runs)) {
      // The last row of a chunk may be as large as the largest value. A larger intent starts the next chunk.
      const needsOwnChunk = bytes > 0 && (row.value?.length ?? 0) > VALUE_BYTES_MAX;
      if (bytes >= this.#limits.snapshotPartBytes || needsOwnChunk) {
        next = new Uint8Array(row.key);
        break;
      }
      switch (tableOf(row)) {
        case METADATA:
          bytes += metadataRecordBytes(pushed(shardMetadata, metadataFromRow(row)));
          break;
        case ENTRIES:
          bytes += entryBytes(pushed(entries, entryFromRow(row)));
          break;
        case INDEX: {
          const { head } = indexRowFromRow(row);
          if (head !== undefined) bytes += headBytes(pushed(index, head));
          break;
        }
        default: {
          const record = recordFromRow(row);
          if (!outcomes.isForgotten(record, state.clockMs))
            bytes += idempotencyRecordBytes(pushed(idempotency, record));
        }
      }
    }
    return { bytes: encodeSnapshotChunk({ state, entries, idempotency, shardMetadata, index }), next };
  }

  /** Begins to receive a snapshot, and discards an unfinished earlier one. */
  beginImport(): void {
    if (this.#import !== undefined) this.#tree.discard(this.#import.writer);
    this.#import = { writer: this.#tree.newRun(), ranges: new RangeHashes(), state: undefined };
  }

  importChunk(bytes: Uint8Array): void {
    const { writer, ranges } = this.#importing();
    const { state, entries, idempotency, shardMetadata, index } = decodeSnapshotChunk(bytes);
    const rows = {
      upserts: entries,
      idempotencyUpserts: idempotency,
      metadataUpserts: shardMetadata,
      index: index.map((head) => ({ indexKey: indexKeyOf(head.key), head })),
      removals: [],
      metadataRemovals: [],
    };
    for (const row of toTreeRows(rows, this.#limits.bodyBytes)) writer.add(row);
    for (const entry of entries) ranges.added(entry);
    this.#import = { writer, ranges, state: { ...state, ranges: ranges.all() } };
  }

  /** Replaces the checkpoint by the received snapshot. `replaceLog` runs in the same transaction. */
  finishImport(index: number, replaceLog: () => void): void {
    const { writer, state } = this.#importing();
    invariant(state !== undefined, "something was imported");
    this.#storage.transactionSync(() => {
      replaceLog();
      this.#replaceTree(writer, { index, state, configs: [] });
    });
    this.#import = undefined;
  }

  /** Deletes everything. The caller opens the transaction. */
  reset(): void {
    this.#replaceTree(undefined, NO_CHECKPOINT);
  }

  #importing(): Import {
    invariant(this.#import !== undefined, "an import has begun");
    return this.#import;
  }

  #replaceTree(writer: RunWriter | undefined, saved: Saved): void {
    if (this.#staged !== undefined) this.#tree.discard(this.#staged);
    this.#staged = undefined;
    this.#tree.replaceBy(writer, pointIndexOf(saved));
    this.#store(saved);
  }

  /** Writes the manifest: the live segments, and the state that they contain. */
  #store(saved: Saved): void {
    const { runs, correction, rewrite } = this.#tree;
    // Takes the limit from the last checkpoint before the collection, which has not lost its dead rows yet.
    const deferredBytes = this.#awaitsRewrite(saved)
      ? (this.#deferredBytes ?? DEFERRED_GROWTH * correction * this.#bytesMax())
      : undefined;
    const stored: StoredCheckpoint = { ...saved, runs: runs.map(storedRunOf), correction, rewrite, deferredBytes };
    this.#meta.set("checkpoint", stored);
    this.#deferredBytes = deferredBytes;
    this.#saved = saved;
    this.#outcomes = new OutcomeQueues(saved.state.outcomes);
  }
}

function pointIndexOf({ state }: Saved): number {
  return state.compaction?.point?.index ?? 0;
}

function headsOf(rows: Iterable<Row>, limit: number): readonly EntryHead[] {
  const heads: EntryHead[] = [];
  for (const row of rows) {
    if (heads.length >= limit) break;
    heads.push(headFromRow(row));
  }
  return heads;
}

function pushed<T>(list: T[], item: T): T {
  list.push(item);
  return item;
}
