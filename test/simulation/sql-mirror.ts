// ReplicaStorage of an instance whose world runs the production adapter: SQLite answers, and the stand-in beside it, which the
// checkers look into, must say the same. What one of them does and the other does not is a violation by itself.

import { compareKeys } from "../../common/keys/keyspace.ts";
import type { IndexRange } from "../../common/keys/listing.ts";
import type {
  PinnedCheckpoint,
  ReplicaStorage,
  SnapshotCursor,
} from "../../durable/persistence/port/replica-storage.ts";
import type { SqlReplicaStorage } from "../../durable/persistence/sql-storage.ts";
import type { LogEntry } from "../../durable/raft/log/entry.ts";
import type { HardState, SnapshotMeta } from "../../durable/raft/log/log-reader.ts";
import { rowChecksum } from "../../durable/store/codec/row-checksum.ts";
import type {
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
} from "../../durable/store/model/entry.ts";
import type { SimStorage } from "./sim-storage.ts";

export class SqlMirror implements ReplicaStorage {
  readonly #sql: SqlReplicaStorage;
  readonly #model: SimStorage;
  readonly #differs: (what: string) => void;
  readonly recovered;

  constructor(sql: SqlReplicaStorage, model: SimStorage, differs: (what: string) => void) {
    this.#sql = sql;
    this.#model = model;
    this.#differs = differs;
    this.recovered = sql.recovered;
    this.#compareMemory("after opening");
    this.#same("recovered", sql.recovered, model.recovered);
    this.#same("shardMetadata", sorted(sql.shardMetadata()), sorted(model.shardMetadata()));
  }

  get hardState(): HardState {
    return this.#sql.hardState;
  }
  get snapshot(): SnapshotMeta {
    return this.#sql.snapshot;
  }
  get lastIndex(): number {
    return this.#sql.lastIndex;
  }
  get commitIndex(): number {
    return this.#sql.commitIndex;
  }
  get checkpointIndex(): number {
    return this.#sql.checkpointIndex;
  }
  get checkpointState(): StoreState {
    return this.#sql.checkpointState;
  }
  get rowsWritten(): number {
    return this.#sql.rowsWritten;
  }
  get rowsRead(): number {
    return this.#sql.rowsRead;
  }
  get logBytes(): number {
    return this.#sql.logBytes;
  }
  logBytesAfter(index: number): number {
    return this.#sql.logBytesAfter(index);
  }

  term(index: number): number | undefined {
    return this.#read("term", (storage) => storage.term(index));
  }
  entries(from: number, to: number, bytesMax: number): readonly LogEntry[] {
    return this.#read("entries", (storage) => storage.entries(from, to, bytesMax));
  }
  configEntries(): readonly LogEntry[] {
    return this.#read("configEntries", (storage) => storage.configEntries());
  }
  entry(slot: number, key: string): Entry | undefined {
    return this.#readRows("entry", (storage) => storage.entry(slot, key));
  }
  peek(slot: number, key: string): StoredRow | undefined {
    // Only SQLite leaves out large values. The checksum covers all fields, and the value too.
    this.#readRows("peek", (storage) => {
      const row = storage.peek(slot, key);
      return row && rowChecksum(row);
    });
    return this.#sql.peek(slot, key);
  }
  idempotency(slot: number, key: string, id: string): IdempotencyRecord | undefined {
    return this.#readRows("idempotency", (storage) => storage.idempotency(slot, key, id));
  }
  records(slot: number, after: RecordName, limit: number): readonly RecordName[] {
    return this.#readRows("records", (storage) => storage.records(slot, after, limit));
  }
  heads(slot: number, from: string, limit: number): readonly EntryHead[] {
    return this.#readRows("heads", (storage) => storage.heads(slot, from, limit));
  }
  headsAfter(after: RowPosition, limit: number): readonly EntryHead[] {
    return this.#readRows("headsAfter", (storage) => storage.headsAfter(after, limit));
  }
  index(range: IndexRange, reverse: boolean): Iterable<IndexRow> {
    // Only SQLite has tombstones.
    this.#readRows("index", (storage) => [...storage.index(range, reverse)].filter(({ head }) => head !== undefined));
    return this.#sql.index(range, reverse);
  }
  shardMetadata(): readonly MetadataRecord[] {
    return this.#readRows("shardMetadata", (storage) => sorted(storage.shardMetadata()));
  }
  assertNotFenced(): void {
    this.#read("assertNotFenced", (storage) => storage.assertNotFenced());
  }
  exportChunk(after: SnapshotCursor | undefined): {
    readonly bytes: Uint8Array;
    readonly next: SnapshotCursor | undefined;
  } {
    // They cut the same rows into different parts; what comes of them is compared where they are taken in.
    return this.#sql.exportChunk(after);
  }
  pinCheckpoint(): PinnedCheckpoint {
    return this.#sql.pinCheckpoint();
  }

  appendLog(entries: readonly LogEntry[], commitIndex: number): void {
    this.#write("appendLog", (storage) => storage.appendLog(entries, commitIndex));
  }
  saveHardState(state: HardState): void {
    this.#write("saveHardState", (storage) => storage.saveHardState(state));
  }
  markDamaged(keepsData?: boolean): void {
    this.#write("markDamaged", (storage) => storage.markDamaged(keepsData));
  }
  stageRows(rows: CheckpointRows): void {
    this.#write("stageRows", (storage) => storage.stageRows(rows));
  }
  saveCheckpoint(state: StoreState, index: number): void {
    this.#write("saveCheckpoint", (storage) => storage.saveCheckpoint(state, index));
  }
  compact(): boolean {
    // The stand-in has nothing to compact. What SQLite writes here becomes durable or is lost like any other write.
    this.#model.noteWrite();
    return this.#sql.compact();
  }
  compactLog(meta: SnapshotMeta): void {
    this.#write("compactLog", (storage) => storage.compactLog(meta));
  }
  get compactedIndex(): number {
    return this.#sql.compactedIndex;
  }
  get compactionRows(): number {
    return this.#sql.compactionRows;
  }
  beginCompaction(): void {
    this.#model.noteWrite();
    this.#sql.beginCompaction();
    this.#compareMemory("beginCompaction");
  }
  beginImport(): void {
    this.#write("beginImport", (storage) => storage.beginImport());
  }
  importChunk(bytes: Uint8Array): void {
    this.#write("importChunk", (storage) => storage.importChunk(bytes));
  }
  finishImport(meta: SnapshotMeta): void {
    this.#write("finishImport", (storage) => storage.finishImport(meta));
  }

  /**
   * Reads from the checkpoint. An instance that was replaced may still have the answer in memory, as the store may have it
   * in its cache.
   */
  #readRows<T>(what: string, read: (storage: ReplicaStorage) => T): T {
    return this.#model.isGone ? read(this.#sql) : this.#read(what, read);
  }

  #read<T>(what: string, read: (storage: ReplicaStorage) => T): T {
    const answer = attempted(() => read(this.#sql));
    const expected = attempted(() => read(this.#model));
    this.#same(what, answer, expected);
    if (answer.failure !== undefined) throw answer.failure.error;
    return answer.value as T;
  }

  #write(what: string, write: (storage: ReplicaStorage) => void): void {
    this.#read(what, write);
    this.#compareMemory(what);
  }

  #compareMemory(after: string): void {
    const memory = ({
      hardState,
      snapshot,
      lastIndex,
      checkpointIndex,
      checkpointState,
      logBytes,
    }: ReplicaStorage) => ({
      hardState,
      snapshot,
      lastIndex,
      checkpointIndex,
      checkpointState,
      logBytes,
    });
    this.#same(`memory after ${after}`, memory(this.#sql), memory(this.#model));
  }

  #same(what: string, answer: unknown, expected: unknown): void {
    if (isSame(answer, expected)) return;
    this.#differs(`${what}: SQLite has ${JSON.stringify(answer)}, and the stand-in ${JSON.stringify(expected)}`);
  }
}

interface Attempt<T> {
  readonly value?: T;
  readonly failure?: { readonly name: string; readonly error: unknown };
}

function attempted<T>(run: () => T): Attempt<T> {
  try {
    return { value: run() };
  } catch (error) {
    return { failure: { name: error instanceof Error ? error.name : "", error } };
  }
}

/** The same data. A field that is undefined is no field, and two errors of one name are the same. */
function isSame(one: unknown, other: unknown): boolean {
  if (Object.is(one, other)) return true;
  if (typeof one !== "object" || typeof other !== "object" || one === null || other === null) return false;
  if (one instanceof Error && other instanceof Error) return one.name === other.name;
  const [left, right] = [one as Record<string, unknown>, other as Record<string, unknown>];
  const isPart = (part: Record<string, unknown>, whole: Record<string, unknown>) =>
    Object.keys(part).every((name) => name in whole || part[name] === undefined);
  return isPart(right, left) && Object.keys(left).every((name) => isSame(left[name], right[name]));
}

function sorted(shardMetadata: readonly MetadataRecord[]): readonly MetadataRecord[] {
  const place = ({ kind, name }: MetadataRecord) => `${kind} ${name}`;
  return shardMetadata.toSorted((one, other) => compareKeys(place(one), place(other)));
}
