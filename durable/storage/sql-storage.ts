// ReplicaStorage on a Durable Object's SQLite: log, checkpoint and metadata. Everything is synchronous,
// because the platform commits what is written between two awaits as one transaction.
//
// Everything has a checksum, which is checked whenever it is read. Opening the storage reads the log from the
// checkpoint on, and nothing else that grows with the data. If a read finds corruption, the instance aborts, and the
// next one repairs the storage when it opens it (`#recover`).

import type { IndexRange } from "../../common/keys/listing.ts";
import { invariant } from "../raft/invariant.ts";
import type { LogEntry } from "../raft/log/entry.ts";
import type { HardState } from "../raft/log/log-reader.ts";
import { type Recovery, readRecord, recoveryOf } from "../raft/log/log-row.ts";
import { decodeMembership, type Membership } from "../raft/membership/membership.ts";
import type { SnapshotMeta } from "../raft/message.ts";
import { DamagedStorageError } from "../shard/damage.ts";
import type { PinnedCheckpoint, ReplicaStorage, SnapshotCursor } from "../shard/ports.ts";
import { limitOf, tryWrite } from "../shard/storage-limit.ts";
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
} from "../store/entry.ts";
import { Checkpoint, type CheckpointVersion, DEFAULT_CHECKPOINT_STORAGE_LIMITS } from "./checkpoint.ts";
import { DEFAULT_LOG_LIMITS, LogTable } from "./log-table.ts";
import { MetaTable } from "./meta-table.ts";
import { MeteredSql } from "./metered-sql.ts";
import { META_SCHEMA } from "./schema.ts";
import { SpaceReserve } from "./space-reserve.ts";
import type { SqlPort } from "./sql-port.ts";

export const DEFAULT_STORAGE_LIMITS = { log: DEFAULT_LOG_LIMITS, checkpoint: DEFAULT_CHECKPOINT_STORAGE_LIMITS };

/** Size of the row of a write test. It needs new pages, because a full database may have room in those that it has. */
const WRITE_TEST_BYTES = 16 * 1024;

export type StorageLimits = typeof DEFAULT_STORAGE_LIMITS & {
  /** Whether the database holds space back (space-reserve.ts). Default: true. */
  readonly hasReserve?: boolean;
};

export class SqlReplicaStorage implements ReplicaStorage {
  readonly #storage: SqlPort;
  readonly #sql: MeteredSql;
  readonly #onDamage: (error: DamagedStorageError) => void;
  readonly #meta: MetaTable;
  readonly #limits: StorageLimits;
  readonly reserve: SpaceReserve;
  #log: LogTable;
  #checkpoint: Checkpoint;
  /** Kept here, because a refused write replaces `#checkpoint`. */
  readonly #pinned = new Set<CheckpointVersion>();
  #hardState: HardState;
  #snapshot: SnapshotMeta;
  #commitIndex: number;
  readonly recovered: Recovery | undefined;

  /**
   * Opens the storage, and repairs damage (`#recover`). `bootstrap`: the initial members, used only if the storage is
   * empty. `onDamage` is called when a read finds corruption: the instance must then abort. Throws DamagedStorageError
   * if the hard state or the start of the log is damaged: such a replica has lost its term and vote, so it must be
   * replaced.
   */
  constructor(
    storage: SqlPort,
    bootstrap: Membership,
    onDamage: (error: DamagedStorageError) => void = () => {},
    limits: StorageLimits = DEFAULT_STORAGE_LIMITS,
  ) {
    this.#storage = storage;
    this.#sql = new MeteredSql(storage.sql);
    this.#onDamage = onDamage;
    this.#limits = limits;
    this.#sql.exec(META_SCHEMA);
    this.#meta = new MetaTable(this.#sql);
    this.#hardState = this.#meta.get<HardState>("hard_state") ?? { term: 0, quiesced: true };
    this.#snapshot = this.#meta.get<SnapshotMeta>("compacted") ?? this.#bootstrap(bootstrap);
    this.#log = new LogTable(storage, this.#sql, this.#snapshot.index, limits.log);
    this.#checkpoint = new Checkpoint(storage, this.#sql, this.#meta, limits.checkpoint, this.#pinned);
    this.reserve = new SpaceReserve(storage, this.#sql, this.#meta);
    this.recovered = this.#recover();
    this.#commitIndex = Math.max(this.#log.record(this.lastIndex)?.commitIndex ?? 0, this.checkpointIndex);
  }

  get rowsWritten(): number {
    return this.#sql.rowsWritten;
  }

  get rowsRead(): number {
    return this.#sql.rowsRead;
  }

  get storedBytes(): number {
    return this.#sql.bytes;
  }

  get logBytes(): number {
    return this.#log.bytes;
  }

  logBytesAfter(index: number): number {
    return this.#log.bytesAfter(index);
  }

  get hardState(): HardState {
    return this.#hardState;
  }

  get snapshot(): SnapshotMeta {
    return this.#snapshot;
  }

  get lastIndex(): number {
    return this.#log.lastIndex;
  }

  get commitIndex(): number {
    return this.#commitIndex;
  }

  get checkpointIndex(): number {
    return this.#checkpoint.saved.index;
  }

  get checkpointState(): StoreState {
    return this.#checkpoint.saved.state;
  }

  // --- log ---

  term(index: number): number | undefined {
    return this.entries(index, index, 0)[0]?.term;
  }

  entries(from: number, to: number, bytesMax: number): readonly LogEntry[] {
    return this.#checked(() => this.#log.entries(from, to, bytesMax), from >= this.checkpointIndex);
  }

  configEntries(): readonly LogEntry[] {
    return this.#configs(this.lastIndex).flatMap((index) => this.entries(index, index, 0));
  }

  /** Indexes of the log's membership entries up to `upTo`, which is at least the checkpoint's index. */
  #configs(upTo: number): readonly number[] {
    const { index, configs } = this.#checkpoint.saved;
    return [...configs.filter((config) => config > this.#snapshot.index), ...this.#log.configs(index + 1, upTo)];
  }

  appendLog(entries: readonly LogEntry[], commitIndex: number): void {
    this.#writeLog(() => this.#log.append(entries, commitIndex));
  }

  compactLog(meta: SnapshotMeta): void {
    invariant(meta.index <= this.checkpointIndex, "the log is kept from the checkpoint on");
    this.#writeLog(() =>
      this.#storage.transactionSync(() => {
        this.#log.deleteUpTo(meta.index);
        this.#meta.set("compacted", meta);
      }),
    );
    this.#snapshot = meta;
  }

  saveHardState(state: HardState): void {
    this.#writeLog(() => this.#meta.set("hard_state", state));
    this.#hardState = state;
  }

  assertNotFenced(): void {
    this.#sql.exec("SELECT value FROM meta WHERE name = 'hard_state'").toArray();
  }

  // --- checkpoint ---

  entry(slot: number, key: string): Entry | undefined {
    return this.#checked(() => this.#checkpoint.entry(slot, key));
  }

  peek(slot: number, key: string): StoredRow | undefined {
    return this.#checked(() => this.#checkpoint.peek(slot, key));
  }

  idempotency(slot: number, key: string, id: string): IdempotencyRecord | undefined {
    return this.#checked(() => this.#checkpoint.idempotency(slot, key, id));
  }

  records(slot: number, after: RecordName, limit: number): readonly RecordName[] {
    return this.#checked(() => this.#checkpoint.records(slot, after, limit));
  }

  heads(slot: number, from: string, limit: number): readonly EntryHead[] {
    return this.#checked(() => this.#checkpoint.heads(slot, from, limit));
  }

  headsAfter(after: RowPosition, limit: number): readonly EntryHead[] {
    return this.#checked(() => this.#checkpoint.headsAfter(after, limit));
  }

  *index(range: IndexRange, reverse: boolean): Generator<IndexRow, void> {
    const rows = this.#checkpoint.index(range, reverse);
    const next = () => rows.next();
    for (let row = this.#checked(next); !row.done; row = this.#checked(next)) yield row.value;
  }

  shardMetadata(): readonly MetadataRecord[] {
    return this.#checked(() => this.#checkpoint.shardMetadata());
  }

  stageRows(rows: CheckpointRows): void {
    this.assertNotFenced();
    this.#writeTree(() => this.#checkpoint.stageRows(rows));
  }

  saveCheckpoint(state: StoreState, index: number): void {
    this.#writeTree(() => this.#checkpoint.save({ state, index, configs: this.#configs(index) }));
    if (this.#limits.hasReserve !== false) this.reserve.grow();
  }

  compact(isFull = false): boolean {
    return this.#writeTree(() => {
      if (this.reserve.isSpent) throw new Error("SQLITE_FULL: the rest of the reserve is for the log");
      return this.#checked(() => this.#checkpoint.compact(isFull));
    });
  }

  // --- snapshots ---

  exportChunk(
    after: SnapshotCursor | undefined,
    version = this.#checkpoint.version,
  ): {
    readonly bytes: Uint8Array;
    readonly next: SnapshotCursor | undefined;
  } {
    return this.#checked(() => this.#checkpoint.exportChunk(version, after as Uint8Array | undefined));
  }

  pinCheckpoint(): PinnedCheckpoint {
    const { version } = this.#checkpoint;
    this.#pinned.add(version);
    return {
      exportChunk: (after) => {
        // A deleted segment would look like damage, and the replica would delete its data.
        invariant(this.#pinned.has(version), "a checkpoint is read only while it is pinned");
        return this.exportChunk(after, version);
      },
      hasObsoleteRows: () => {
        const { ids } = this.#checkpoint.version;
        return [...version.ids].some((id) => !ids.has(id));
      },
      release: () => void this.#pinned.delete(version),
    };
  }

  beginImport(): void {
    this.assertNotFenced();
    this.#checkpoint.beginImport();
  }

  importChunk(bytes: Uint8Array): void {
    this.assertNotFenced();
    this.#writeTree(() => this.#checkpoint.importChunk(bytes));
  }

  finishImport(meta: SnapshotMeta): void {
    this.#writeTree(() =>
      this.#checkpoint.finishImport(meta.index, () => {
        this.#log.restartAfter(meta.index);
        this.#meta.set("compacted", meta);
      }),
    );
    this.#snapshot = meta;
    this.#commitIndex = meta.index;
  }

  // --- limits ---

  testWrite(): void {
    const rollback = new Error("a write test is always rolled back");
    try {
      this.#writeLog(() =>
        this.#storage.transactionSync(() => {
          this.#meta.set("write_test", " ".repeat(WRITE_TEST_BYTES));
          throw rollback;
        }),
      );
    } catch (error) {
      if (error !== rollback) throw error;
    }
  }

  /** Runs a write of the log or the hard state. If the database is full, it may use the reserve. */
  #writeLog(write: () => void): void {
    try {
      write();
    } catch (error) {
      const limit = limitOf(error);
      if (limit !== undefined) this.#reopenLog();
      if (limit !== "full" || !this.reserve.release()) throw error;
      this.#writeLog(write);
    }
  }

  /** Runs a write of the tree. If a limit stops it, the tree is opened again, as after a crash. */
  #writeTree<T>(write: () => T): T {
    try {
      return write();
    } catch (error) {
      const limit = limitOf(error);
      if (limit === undefined) throw error;
      this.#reopenLog();
      this.#checkpoint = new Checkpoint(this.#storage, this.#sql, this.#meta, this.#limits.checkpoint, this.#pinned);
      if (limit === "full") {
        this.reserve.release();
        tryWrite(() => this.#checkpoint.dropUnused());
      }
      throw error;
    }
  }

  /** A rollback restores the tables, but not what `#log` knows about them. */
  #reopenLog(): void {
    this.#log = new LogTable(this.#storage, this.#sql, this.#snapshot.index, this.#limits.log);
  }

  // --- opening and recovery ---

  /**
   * Stores the bootstrap configuration immediately: later starts use them, even if the deployment's settings name
   * others by then.
   */
  #bootstrap(membership: Membership): SnapshotMeta {
    const start: SnapshotMeta = { index: 0, term: 0, membership };
    this.#meta.set("compacted", start);
    return start;
  }

  condemn(): void {
    this.#meta.set("condemned", true);
  }

  /**
   * Repairs damage before anything is used. If only the end of the log is damaged, that end is deleted, and the leader
   * sends it again. Otherwise everything is deleted, and the replica starts like a new one. In both cases it remembers
   * how far it had acknowledged entries (`HardState.lost`).
   */
  #recover(): Recovery | undefined {
    const hasDamagedMembers = this.#configs(this.checkpointIndex).some((index) => {
      const record = this.#log.record(index);
      return record === undefined || readRecord(record) === undefined;
    });
    const recovery = recoveryOf({
      rows: this.#log.records(this.checkpointIndex),
      compacted: this.#snapshot,
      checkpointIndex: this.checkpointIndex,
      hardState: this.#hardState,
      isCondemned: this.#meta.has("condemned") || this.#checkpoint.isDamaged || hasDamagedMembers,
    });
    if (recovery === undefined) return undefined;
    this.#storage.transactionSync(() => {
      if (recovery.kind === "cut") this.#log.deleteFrom(recovery.from);
      else this.#reset();
      this.saveHardState({ ...this.#hardState, lost: recovery.lost });
    });
    return recovery;
  }

  #reset(): void {
    // The newest members that can still be read. They may be outdated, which is harmless: the replica cannot be elected
    // before it has caught up.
    let { membership } = this.#snapshot;
    for (const row of this.#log.records()) {
      const entry = readRecord(row);
      if (entry?.kind === "config") membership = decodeMembership(entry.data);
    }
    this.#meta.delete("condemned");
    this.#checkpoint.reset();
    this.#snapshot = this.#bootstrap(membership);
    this.#log.restartAfter(this.#snapshot.index);
  }

  /**
   * Runs a read. If it finds corruption, the instance aborts. `isCheckedAtStart`: whether the next instance will find
   * the damage by itself. If not, a flag is stored for it.
   */
  #checked<T>(read: () => T, isCheckedAtStart = false): T {
    try {
      return read();
    } catch (error) {
      if (error instanceof DamagedStorageError) {
        if (!isCheckedAtStart) this.condemn();
        this.#onDamage(error);
      }
      throw error;
    }
  }
}
