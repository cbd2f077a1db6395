// The replicated log. Entries that are stored together share a row (log-row.ts), because the platform bills rows. The
// log is divided into tables, which are dropped whole, because that bills no rows. Entries up to `startIndex`
// are ignored, and may exist until `eraseDeleted` removes them. Reading an entry that does not match its checksum throws DamagedStorageError.

import { invariant } from "../../common/invariant.ts";
import { entryBytes, type LogEntry } from "../raft/log/entry.ts";
import { type LogRecord, type LogRow, packRow, readRecord, recordOf, unpackRow } from "../raft/log/log-row.ts";
import type { MeteredSql } from "./metered-sql.ts";
import { DamagedStorageError } from "./port/damage.ts";
import { numberedTables } from "./schema.ts";
import type { SqlPort } from "./sql-port.ts";

export interface LogTableLimits {
  /** A new table starts after this many entries, or bytes of data. */
  readonly tableEntries: number;
  readonly tableBytes: number;
  /** Maximum size of a row with several entries. The platform allows 2 MB, but reading an entry reads its whole row. */
  readonly rowBytes: number;
}

export const DEFAULT_LOG_LIMITS: LogTableLimits = {
  tableEntries: 4_096,
  tableBytes: 4 * 1024 * 1024,
  rowBytes: 1024 * 1024,
};

const FIRST_PAGE_ROWS = 2;

export class LogTable {
  readonly #storage: SqlPort;
  readonly #sql: MeteredSql;
  readonly #limits: LogTableLimits;
  /** The tables, each by the index of its first entry, in ascending order. */
  #tables: number[];
  /** Offset at which the last table begins. */
  #tableOffset = 0;
  #startIndex: number;
  /** Index of the newest entry. If the log is empty: index of the entry before its first one. */
  lastIndex = 0;
  /**
   * Offsets of the log's first and last byte of data. Each row stores its own offset, so opening the log needs no sum
   * over its rows.
   */
  #startOffset = 0;
  #endOffset = 0;

  /** Opens the log. `startIndex`: index of the entry before its first one. */
  constructor(storage: SqlPort, sql: MeteredSql, startIndex: number, limits: LogTableLimits) {
    this.#storage = storage;
    this.#sql = sql;
    this.#limits = limits;
    this.#startIndex = startIndex;
    this.#tables = numberedTables(sql, "log_");
    this.#measure();
  }

  /** Sum of the entries' data. SQLite's own overhead is not counted. */
  get bytes(): number {
    return this.#endOffset - this.#startOffset;
  }

  /** Sum of the data of the entries after `index`, which is at most `lastIndex`. */
  bytesAfter(index: number): number {
    return index <= this.#startIndex ? this.bytes : this.#endOffset - this.#offsetOf(index, true);
  }

  /** The entry at `index`, without verifying its checksum. Undefined: the log does not have it. */
  record(index: number): LogRecord | undefined {
    const [record] = this.records(index, index);
    return record;
  }

  /** Entries `from` to `to` of the rows that match a condition, without verifying their checksums. Default: all. */
  *records(from = 0, to = this.lastIndex, condition = "TRUE"): Generator<LogRecord> {
    const start = Math.max(from, this.#startIndex + 1);
    for (const [at, table] of this.#tables.entries()) {
      const first = Math.max(start, table);
      if (first > to || (this.#tables[at + 1] ?? Number.POSITIVE_INFINITY) <= start) continue;
      for (const record of this.#pages(table, first, to, condition)) {
        if (record.index >= start && record.index <= to) yield record;
      }
    }
  }

  /** Reads pages of growing size, so that a caller that stops early has not read megabytes for nothing. */
  *#pages(table: number, from: number, to: number, condition: string): Generator<LogRecord> {
    for (let [next, pageRows] = [from, FIRST_PAGE_ROWS]; next <= to; pageRows *= 4) {
      const limit = Math.min(pageRows, to - next + 1);
      const records = this.#read(table, next, limit, condition);
      yield* records;
      if (records.length < limit) return;
      next = (records.at(-1)?.index ?? to) + 1;
    }
  }

  /** Entries `from` to `to`, up to `bytesMax`, but at least one. */
  entries(from: number, to: number, bytesMax: number): readonly LogEntry[] {
    const entries: LogEntry[] = [];
    let [next, bytes] = [Math.max(from, this.#startIndex + 1), 0];
    for (const record of this.records(from, to)) {
      bytes += entryBytes(record);
      if (bytes > bytesMax && entries.length > 0) return entries;
      // Copies the data: sending a view over RPC would serialize the whole row.
      const entry = readRecord({ ...record, data: record.data.slice() });
      if (entry?.index !== next) break;
      entries.push(entry);
      next += 1;
    }
    if (next > Math.min(to, this.lastIndex)) return entries;
    throw new DamagedStorageError(`the log holds a damaged row, at index ${next}`);
  }

  /** Indexes of the membership entries from `from` to `to`. */
  configs(from: number, to: number): readonly number[] {
    const records = [...this.records(from, to, "instr(kinds, 'c') > 0")];
    return records.filter(({ kind }) => kind === "config").map(({ index }) => index);
  }

  /** Writes `entries`. They replace all entries from the index of the first one on. */
  append(entries: readonly LogEntry[], commitIndex: number): void {
    const first = entries[0];
    if (first === undefined) return;
    invariant(first.index <= this.lastIndex + 1, "log rows are contiguous");
    if (first.index > this.lastIndex) {
      this.#insert(entries, commitIndex);
      return;
    }
    this.#storage.transactionSync(() => {
      this.deleteFrom(first.index);
      this.#insert(entries, commitIndex);
    });
  }

  /** Deletes the end of the log, which may begin inside a row. The caller opens the transaction. */
  deleteFrom(index: number): void {
    this.#drop((first) => first >= index);
    const table = this.#tables.at(-1);
    if (table !== undefined) {
      const kept = this.#read(table, index, 1).filter((record) => record.index < index);
      const offset = this.#offsetOf(index) - dataBytes(kept);
      this.#sql.run(`DELETE FROM log_${table} WHERE last >= ?`, index);
      // Writes the kept entries again, unless the previous row has them. A corrupt row may overlap that row.
      if (kept.length > 0 && this.record(index - 1) === undefined) this.#write(table, kept, offset);
    }
    this.#measure();
  }

  /**
   * Deletes the entries up to `index`. That may be beyond the last entry, because a read replica stores few or none.
   */
  deleteUpTo(index: number): void {
    this.#drop((_, next) => (next === undefined ? index > this.lastIndex : next <= index + 1));
    this.#startIndex = index;
    this.#measure();
  }

  /** No table holds an entry up to this index. */
  get erasedIndex(): number {
    return Math.min(this.#startIndex, (this.#tables[0] ?? Number.POSITIVE_INFINITY) - 1);
  }

  /** The last index that `eraseDeleted` has to write again. */
  get firstTableEnd(): number {
    return (this.#tables[1] ?? this.lastIndex + 1) - 1;
  }

  /**
   * Drops the first table, which begins with deleted entries. `kept` has its other entries. They move to a new table in
   * a few large rows, because deleting the old rows one by one would be billed. The caller opens the transaction.
   */
  eraseDeleted(kept: readonly LogEntry[], commitIndex: number): void {
    const [table, first] = [this.#tables[0], this.#startIndex + 1];
    let offset = this.#startOffset;
    this.#drop((each) => each === table);
    if (kept.length > 0) {
      this.#createTable(first);
      this.#tables.unshift(first);
    }
    for (const row of this.#rowsOf(kept, commitIndex)) {
      this.#write(first, row, offset);
      offset += dataBytes(row);
    }
    this.#measure();
  }

  /** Deletes all entries. The next one has the index `startIndex + 1`. */
  restartAfter(startIndex: number): void {
    this.#drop(() => true);
    this.deleteUpTo(startIndex);
  }

  /** All entries of up to `rows` rows, from the row with the entry `from` on. */
  #read(table: number, from: number, rows: number, condition = "TRUE"): readonly LogRecord[] {
    const query = `SELECT last, kinds, commit_idx, data FROM log_${table} WHERE last >= ? AND ${condition} ORDER BY last LIMIT ?`;
    // Reads the query to its end: SQLite cannot drop a table while a cursor is open.
    return [...this.#sql.exec(query, from, rows).raw<LogRow>()].flatMap(unpackRow);
  }

  #write(table: number, records: readonly LogRecord[], offset: number): void {
    this.#sql.insert(`INTO log_${table}`, offset, ...packRow(records));
  }

  #insert(entries: readonly LogEntry[], commitIndex: number): void {
    for (const row of this.#rowsOf(entries, commitIndex)) {
      this.#write(this.#tableFor(this.lastIndex + 1), row, this.#endOffset);
      this.lastIndex = row.at(-1)?.index ?? this.lastIndex;
      this.#endOffset += dataBytes(row);
    }
  }

  /** Divides successive entries into rows. */
  *#rowsOf(entries: readonly LogEntry[], commitIndex: number): Generator<readonly LogRecord[]> {
    let [row, rowBytes]: [LogRecord[], number] = [[], 0];
    for (const [at, entry] of entries.entries()) {
      row.push(recordOf(entry, commitIndex));
      rowBytes += entryBytes(entry);
      const next = entries[at + 1];
      if (next !== undefined && rowBytes + entryBytes(next) <= this.#limits.rowBytes) continue;
      yield row;
      [row, rowBytes] = [[], 0];
    }
  }

  #tableFor(index: number): number {
    const last = this.#tables.at(-1);
    const { tableEntries, tableBytes } = this.#limits;
    if (last !== undefined && index < last + tableEntries && this.#endOffset < this.#tableOffset + tableBytes)
      return last;
    this.#createTable(index);
    this.#tables.push(index);
    this.#tableOffset = this.#endOffset;
    return index;
  }

  #createTable(first: number): void {
    this.#sql.run(`CREATE TABLE log_${first} (
      offset INTEGER NOT NULL,
      last INTEGER PRIMARY KEY, kinds TEXT NOT NULL, commit_idx INTEGER NOT NULL, data BLOB NOT NULL
    )`);
  }

  #drop(isUnused: (first: number, next: number | undefined) => boolean): void {
    const unused = this.#tables.filter((first, at) => isUnused(first, this.#tables[at + 1]));
    for (const table of unused) this.#sql.run(`DROP TABLE log_${table}`);
    this.#tables = this.#tables.filter((table) => !unused.includes(table));
  }

  /** Finds the end and the size of the stored log. */
  #measure(): void {
    const lastOf = (table: number) => this.#sql.exec(`SELECT MAX(last) AS last FROM log_${table}`).one().last;
    const table = this.#tables.findLast((each) => lastOf(each) !== null);
    this.lastIndex = Math.max(this.#startIndex, table === undefined ? 0 : Number(lastOf(table)));
    this.#endOffset = this.#offsetOf(this.lastIndex, true);
    this.#startOffset = this.lastIndex === this.#startIndex ? this.#endOffset : this.#offsetOf(this.#startIndex + 1);
    // The last table is empty if a limit has refused its first row.
    this.#tableOffset = table === this.#tables.at(-1) ? this.#offsetOf(table ?? 0) : this.#endOffset;
  }

  /** Returns the offset at which an entry's data begins, or with `isEnd` where it ends. 0 if no row has the entry. */
  #offsetOf(index: number, isEnd = false): number {
    const table = this.#tables.findLast((first) => first <= index);
    if (table === undefined) return 0;
    const query = `SELECT * FROM log_${table} WHERE last >= ? ORDER BY last LIMIT 1`;
    const [found] = [...this.#sql.exec(query, index).raw<[number, ...LogRow]>()];
    if (found === undefined) return 0;
    const [offset, ...row] = found;
    return offset + dataBytes(unpackRow(row).filter((record) => record.index < index + Number(isEnd)));
  }
}

function dataBytes(records: readonly LogRecord[]): number {
  return records.reduce((sum, { data }) => sum + data.byteLength, 0);
}
