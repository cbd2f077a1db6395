// ReplicaStorage of one instance. Reads and writes see the instance's own writes at once; `onWrite` hands each write on to
// whoever flushes it. An instance that has been superseded or has died fails on every access, as on the platform; what the
// production adapter keeps in memory (hard state, indexes) can still be read, there as here.

import { compareKeys } from "../../common/keys/keyspace.ts";
import type { IndexRange } from "../../common/keys/listing.ts";
import { DamagedStorageError } from "../../durable/persistence/port/damage.ts";
import type {
  PinnedCheckpoint,
  ReplicaStorage,
  SnapshotCursor,
} from "../../durable/persistence/port/replica-storage.ts";
import { entryBytes, type LogEntry } from "../../durable/raft/log/entry.ts";
import type { HardState, SnapshotMeta } from "../../durable/raft/log/log-reader.ts";
import { type LogRecord, type Recovery, readRecord, recoveryOf } from "../../durable/raft/log/log-row.ts";
import { decodeMembership, type Membership } from "../../durable/raft/log/membership.ts";
import { rowChecksum } from "../../durable/store/codec/row-checksum.ts";
import {
  decodeSnapshotChunk,
  encodeSnapshotChunk,
  SNAPSHOT_CHUNK_BYTES_TARGET,
} from "../../durable/store/codec/snapshot-codec.ts";
import type {
  CheckpointRows,
  Entry,
  EntryHead,
  IdempotencyRecord,
  IndexRow,
  MetadataRecord,
  RecordName,
  RowPosition,
  StoreState,
} from "../../durable/store/model/entry.ts";
import {
  idempotencyRecordBytes,
  metadataRecordBytes,
  entryBytes as rowBytes,
} from "../../durable/store/model/sizes.ts";
import type { Coverage } from "./coverage.ts";
import {
  appendLog,
  beginImport,
  compactLog,
  type DiskContent,
  type DiskWrite,
  dropStaged,
  finishImport,
  idempotencyRowKey,
  importChunk,
  markChecksum,
  markDamaged,
  recordChecksum,
  recover,
  saveCheckpoint,
  stageRows,
  Tables,
} from "./disk.ts";

export class StorageGoneError extends Error {
  override readonly name = "StorageGoneError";
}

/** The platform has refused a write, which has changed nothing. The message is that of production. */
export class StorageLimitError extends Error {}

/** A write has failed for a reason that is no limit, and has changed nothing. */
export class StorageBrokenError extends Error {}

/** Rows in one part of a snapshot: few, so that streams of a small state have several parts. */
const PART_ROWS = 6;

interface RowCursor {
  readonly entriesDone: number;
  readonly recordsDone: number;
  readonly marksDone: number;
}

export class SimStorage implements ReplicaStorage {
  readonly content: DiskContent;
  readonly commitIndex: number;
  rowsWritten = 0;
  logBytes = 0;
  /** Number of pinned checkpoints. */
  pins = 0;
  /** Set when the instance is cut off from its storage. */
  isGone = false;
  /** Where rare paths are counted; a test without a simulator needs none. */
  coverage: Coverage | undefined;
  /** Rows in one part of a snapshot. */
  partRows = PART_ROWS;
  /** Called before each write, and throws to refuse it. `grows`: whether the write needs more space. */
  assertWritable: (grows: boolean) => void = () => {};
  /** A snapshot has replaced the state. */
  onReplaced: () => void = () => {};
  readonly #onWrite: (write: DiskWrite) => void;
  readonly #onAppend: (entries: readonly LogEntry[]) => void;
  readonly recovered: Recovery | undefined;
  /** The instance before had left a checkpoint half written. */
  readonly hadUnsavedRows: boolean;
  /** Something that was read is damaged. */
  onDamage: (error: DamagedStorageError) => void = () => {};

  /** `content`: a copy of what was durable when the instance started. */
  constructor(content: DiskContent, onWrite: (write: DiskWrite) => void, onAppend: SimStorage["noteAppend"]) {
    this.content = content;
    this.#onWrite = onWrite;
    this.#onAppend = onAppend;
    this.hadUnsavedRows = content.staged.length > 0;
    if (this.hadUnsavedRows) this.#write(dropStaged());
    this.recovered = this.#recover();
    this.commitIndex = Math.max(content.rows.at(-1)?.commitIndex ?? 0, content.checkpointIndex);
    for (const { entry } of content.rows) this.logBytes += entry.data.byteLength;
  }

  logBytesAfter(index: number): number {
    return this.content.rows.reduce((sum, { entry }) => sum + (entry.index > index ? entry.data.byteLength : 0), 0);
  }

  get hardState(): HardState {
    return this.content.hardState;
  }

  get snapshot(): SnapshotMeta {
    return this.content.compacted;
  }

  get lastIndex(): number {
    return this.content.lastIndex;
  }

  get checkpointIndex(): number {
    return this.content.checkpointIndex;
  }

  get checkpointState(): StoreState {
    return this.content.checkpointState;
  }

  term(index: number): number | undefined {
    return this.entries(index, index, 0)[0]?.term;
  }

  entries(from: number, to: number, bytesMax: number): readonly LogEntry[] {
    this.assertNotFenced();
    const entries: LogEntry[] = [];
    let bytes = 0;
    for (let index = from; index <= to; index++) {
      const row = this.content.row(index);
      if (row === undefined) break;
      const entry = this.#entryOf(logRecordOf(row), from);
      bytes += entryBytes(entry);
      if (entries.length > 0 && bytes > bytesMax) break;
      entries.push(entry);
    }
    return entries;
  }

  configEntries(): readonly LogEntry[] {
    this.assertNotFenced();
    const configs = this.content.rows.filter(({ entry }) => entry.kind === "config");
    return configs.map((row) => this.#entryOf(logRecordOf(row)));
  }

  entry(_slot: number, key: string): Entry | undefined {
    this.assertNotFenced();
    return this.#checkedEntry(this.content.tables.entries.get(key));
  }

  peek(slot: number, key: string): Entry | undefined {
    return this.entry(slot, key);
  }

  idempotency(_slot: number, key: string, id: string): IdempotencyRecord | undefined {
    this.assertNotFenced();
    return this.#checkedRecord(this.content.tables.idempotency.get(idempotencyRowKey(key, id)));
  }

  records(slot: number, after: RecordName, limit: number): readonly RecordName[] {
    this.assertNotFenced();
    const records = this.content.tables.records(slot, after, limit);
    for (const record of records) this.#checkedRecord(record);
    return records.map(({ key, id }) => ({ key, id }));
  }

  heads(slot: number, from: string, limit: number): readonly EntryHead[] {
    this.assertNotFenced();
    const isInside = ({ slot: at, key }: Entry) => at === slot && compareKeys(key, from) >= 0;
    return this.#headsOf(this.content.tables.sortedEntries().filter(isInside).slice(0, limit));
  }

  headsAfter({ slot, key }: RowPosition, limit: number): readonly EntryHead[] {
    this.assertNotFenced();
    const isAfter = (entry: Entry) => entry.slot > slot || (entry.slot === slot && compareKeys(entry.key, key) > 0);
    return this.#headsOf(this.content.tables.sortedEntries().filter(isAfter).slice(0, limit));
  }

  *index(range: IndexRange, reverse: boolean): Generator<IndexRow, void> {
    this.assertNotFenced();
    const { tables } = this.content;
    for (const row of tables.index(range, reverse)) {
      this.#checkedEntry(tables.entries.get(row.head?.key ?? ""));
      yield row;
    }
  }

  shardMetadata(): readonly MetadataRecord[] {
    this.assertNotFenced();
    if (!this.#areMarksIntact()) throw this.#damaged("a mark");
    return [...this.content.tables.shardMetadata.values()];
  }

  /** Has no quarantine: only an operator's repair reads one, and bit-rot.ts always leaves intact replicas. */
  markDamaged(_keepsData?: boolean): void {
    this.#write(markDamaged());
  }

  // --- damage, as the production adapter finds and settles it ---

  #recover(): Recovery | undefined {
    const { compacted, checkpointIndex, hardState } = this.content;
    const all = this.content.rows.map(logRecordOf);
    const rows = all.filter(({ index }) => index >= checkpointIndex);
    const hasDamagedMembers = all.some(
      (row) => row.kind === "config" && row.index <= checkpointIndex && !readRecord(row),
    );
    const isMarkedDamaged = this.content.isMarkedDamaged || !this.#areMarksIntact() || hasDamagedMembers;
    const recovery = recoveryOf({ rows, compacted, checkpointIndex, hardState, isMarkedDamaged });
    if (recovery !== undefined) this.#write(recover(recovery, this.#newestMembership()));
    return recovery;
  }

  #newestMembership(): Membership {
    let { membership } = this.content.compacted;
    for (const row of this.content.rows) {
      const entry = readRecord(logRecordOf(row));
      if (entry?.kind === "config") membership = decodeMembership(entry.data);
    }
    return membership;
  }

  #entryOf(row: LogRecord, from = row.index): LogEntry {
    const entry = readRecord(row);
    if (entry !== undefined) return entry;
    const error = new DamagedStorageError(`the log holds a damaged row, at ${row.index}`);
    if (from < this.checkpointIndex) this.markDamaged();
    this.onDamage(error);
    throw error;
  }

  #checkedEntry(entry: Entry | undefined, tables = this.content.tables): Entry | undefined {
    const checksum = tables.checksums.entries.get(entry?.key ?? "");
    if (entry !== undefined && checksum !== undefined && rowChecksum(entry) !== checksum)
      throw this.#damaged("an entry");
    return entry;
  }

  #headsOf(entries: readonly Entry[]): readonly EntryHead[] {
    return entries.map((entry) => {
      this.#checkedEntry(entry);
      const { value, ...rest } = entry;
      return { ...rest, size: value.byteLength };
    });
  }

  #checkedRecord(record: IdempotencyRecord | undefined, tables = this.content.tables): IdempotencyRecord | undefined {
    if (record === undefined) return undefined;
    const checksum = tables.checksums.idempotency.get(idempotencyRowKey(record.key, record.id));
    if (recordChecksum(record) !== checksum) throw this.#damaged("a record");
    return record;
  }

  #areMarksIntact(): boolean {
    const { shardMetadata, checksums } = this.content.tables;
    return [...shardMetadata].every(([name, mark]) => markChecksum(mark) === checksums.shardMetadata.get(name));
  }

  #damaged(what: string): DamagedStorageError {
    const error = new DamagedStorageError(`the checkpoint holds ${what} that is damaged`);
    this.markDamaged();
    this.onDamage(error);
    return error;
  }

  assertNotFenced(): void {
    if (this.isGone) throw new StorageGoneError("this instance has been superseded");
  }

  appendLog(entries: readonly LogEntry[], commitIndex: number): void {
    this.#admit(true);
    const from = entries[0]?.index ?? Number.POSITIVE_INFINITY;
    if (from <= this.lastIndex) {
      this.coverage?.count("log truncated");
      for (const { entry } of this.content.rows) if (entry.index >= from) this.logBytes -= entry.data.byteLength;
    }
    this.#write(appendLog(entries, commitIndex));
    for (const entry of entries) this.logBytes += entry.data.byteLength;
    this.noteAppend(entries);
  }

  /** For the checkers. */
  noteAppend(entries: readonly LogEntry[]): void {
    this.#onAppend(entries);
  }

  saveHardState(state: HardState): void {
    this.#admit(false);
    this.#write((content) => {
      content.hardState = state;
    });
  }

  stageRows(rows: CheckpointRows): void {
    this.#admitToTree(true);
    this.#write(stageRows(rows));
  }

  saveCheckpoint(state: StoreState, index: number): void {
    this.#admitToTree(false);
    this.coverage?.count(this.content.staged.length > 1 ? "checkpoint in slices" : "checkpoint");
    this.#write(saveCheckpoint(state, index));
  }

  compact(): boolean {
    this.assertNotFenced();
    return false;
  }

  /** These tables keep no replaced rows, so only the log can hold what a compaction point covers. */
  get compactedIndex(): number {
    return Math.min(this.snapshot.index, this.checkpointState.compaction?.point?.index ?? 0);
  }

  readonly compactionRows = 0;

  beginCompaction(): void {
    this.assertNotFenced();
  }

  /** The production adapter beside this storage writes something that changes nothing here. */
  noteWrite(): void {
    this.#write(() => {});
  }

  /** By index: entries that compaction has removed since a checker last cleared this map. */
  readonly compactedEntries = new Map<number, LogEntry>();

  compactLog(meta: SnapshotMeta): void {
    this.#admit(false);
    for (const { entry } of this.content.rows) {
      if (entry.index > meta.index) continue;
      this.logBytes -= entry.data.byteLength;
      this.compactedEntries.set(entry.index, entry);
    }
    this.#write(compactLog(meta));
    this.coverage?.count("log compacted");
  }

  pinCheckpoint(): PinnedCheckpoint {
    const pinned = { tables: new Tables(this.content.tables), checkpointState: this.checkpointState };
    this.pins++;
    return {
      exportChunk: (after) => this.exportChunk(after, pinned),
      hasObsoleteRows: () => false,
      release: () => void this.pins--,
    };
  }

  exportChunk(
    after: SnapshotCursor | undefined,
    { tables, checkpointState }: Pick<DiskContent, "tables" | "checkpointState"> = this.content,
  ): {
    readonly bytes: Uint8Array;
    readonly next: SnapshotCursor | undefined;
  } {
    this.assertNotFenced();
    const start: RowCursor = { entriesDone: 0, recordsDone: 0, marksDone: 0 };
    const { entriesDone, recordsDone, marksDone } = (after as RowCursor | undefined) ?? start;
    const shardMetadata = this.#partOf(tables.shardMetadata, marksDone, metadataRecordBytes);
    const entries = shardMetadata.length > 0 ? [] : this.#partOf(tables.entries, entriesDone, rowBytes);
    for (const entry of entries) this.#checkedEntry(entry, tables);
    const idempotency =
      shardMetadata.length + entries.length > 0
        ? []
        : this.#partOf(tables.idempotency, recordsDone, idempotencyRecordBytes);
    for (const record of idempotency) this.#checkedRecord(record, tables);
    const next: RowCursor = {
      entriesDone: entriesDone + entries.length,
      recordsDone: recordsDone + idempotency.length,
      marksDone: marksDone + shardMetadata.length,
    };
    return {
      bytes: encodeSnapshotChunk({ state: checkpointState, entries, idempotency, shardMetadata, index: [] }),
      next: entries.length + idempotency.length + shardMetadata.length === 0 ? undefined : next,
    };
  }

  /** As in production, the row that brings a part to its target size is its last. */
  #partOf<T>(rows: ReadonlyMap<string, T>, done: number, bytesOf: (row: T) => number): T[] {
    let bytes = 0;
    return [...rows.values()].slice(done, done + this.partRows).filter((row) => {
      const fits = bytes < SNAPSHOT_CHUNK_BYTES_TARGET;
      bytes += bytesOf(row);
      return fits;
    });
  }

  beginImport(): void {
    this.#admitToTree(false);
    this.#write(beginImport());
  }

  importChunk(bytes: Uint8Array): void {
    this.#admitToTree(true);
    this.#write(importChunk(decodeSnapshotChunk(bytes)));
  }

  finishImport(meta: SnapshotMeta): void {
    this.#admitToTree(false);
    this.#write(finishImport(meta));
    this.logBytes = 0;
    this.coverage?.count("snapshot installed");
    this.onReplaced();
  }

  /** An instance that was superseded fails for that reason first. */
  #admit(grows: boolean): void {
    if (!this.isGone) this.assertWritable(grows);
  }

  /** As in the production adapter, a refusal drops the unfinished checkpoint. */
  #admitToTree(grows: boolean): void {
    try {
      this.#admit(grows);
    } catch (error) {
      if (this.content.staged.length > 0) this.#write(dropStaged());
      throw error;
    }
  }

  #write(write: DiskWrite): void {
    this.assertNotFenced();
    this.rowsWritten++;
    write(this.content);
    this.#onWrite(write);
  }
}

function logRecordOf({
  entry: { index, term, kind, data },
  commitIndex,
  checksum,
}: DiskContent["rows"][number]): LogRecord {
  return { index, term, kind, data, commitIndex, checksum };
}
