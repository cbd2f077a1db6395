// The replicated log. Entries that are stored together share a row (log-row.ts), because the platform bills rows. The
// log is divided into tables, which are deleted as a whole: a deleted table costs no rows. Entries up to `startIndex`
// may still exist, but do not count. Reading an entry that does not match its checksum throws DamagedStorageError.

import { DamagedStorageError } from "../replica/damage.ts";
import { entryBytes, type LogEntry } from "../replication/entry.ts";
import { invariant } from "../replication/invariant.ts";
import {
  type LogRecord,
  type LogRow,
  packRow,
  RECORD_HEAD_BYTES,
  readRecord,
  recordOf,
  unpackRow,
} from "../replication/log-row.ts";
import type { MeteredSql } from "./metered-sql.ts";
import { numberedTables } from "./schema.ts";
import type { SqlPort } from "./sql-port.ts";

export interface LogTableLimits {
  /** Number of entries, and size of their data, at which a table ends. */
  readonly tableEntries: number;
  readonly tableBytes: number;
  /** Maximum size of a row with several entries. The platform allows 2 MB, but reading an entry reads its whole row. */
  readonly rowBytes: number;
}

export const DEFAULT_LOG_LIMITS: LogTableLimits = {
  tableEntries: 1_024,
  tableBytes: 4 * 1024 * 1024,
  rowBytes: 1024 * 1024,
};

export class LogTable {
  readonly #storage: SqlPort;
  readonly #sql: MeteredSql;
  readonly #limits: LogTableLimits;
  /** The tables, each by the index of its first entry, in ascending order. */
  #tables: number[];
  /** Size of the data in the last table. */
  #tableBytes = 0;
  #startIndex: number;
  /** Index of the newest entry. If the log is empty: index of the entry before its first one. */
  lastIndex = 0;
  /** Sum of the entries' data. SQLite's own overhead is not counted. */
  bytes = 0;

  /** Opens the log. `startIndex`: index of the entry before its first one. */
  constructor(storage: SqlPort, sql: MeteredSql, startIndex: number, limits: LogTableLimits) {
    this.#storage = storage;
    this.#sql = sql;
    this.#limits = limits;
    this.#startIndex = startIndex;
    this.#tables = numberedTables(sql, "log_");
    this.#measure();
  }

  /** The entry at `index`, without a check of its checksum. Undefined: the log does not have it. */
  record(index: number): LogRecord | undefined {
    const [record] = this.records(index, index);
    return record;
  }

  /** Entries `from` to `to` of the rows that match a condition, without a check of their checksums. Default: all. */
  *records(from = 0, to = this.lastIndex, condition = "TRUE"): Generator<LogRecord> {
    const start = Math.max(from, this.#startIndex + 1);
    for (const [at, table] of this.#tables.entries()) {
      const first = Math.max(start, table);
      if (first > to || (this.#tables[at + 1] ?? Number.POSITIVE_INFINITY) <= start) continue;
      for (const record of this.#read(table, first, to - first + 1, condition)) {
        if (record.index >= start && record.index <= to) yield record;
      }
    }
  }

  /** Entries `from` to `to`, up to `bytesMax`, but at least one. */
  entries(from: number, to: number, bytesMax: number): readonly LogEntry[] {
    const entries: LogEntry[] = [];
    let bytes = 0;
    for (const record of this.records(from, to)) {
      bytes += entryBytes(record);
      if (bytes > bytesMax && entries.length > 0) break;
      entries.push(entryOf(record));
    }
    return entries;
  }

  configEntries(): readonly LogEntry[] {
    const records = [...this.records(0, this.lastIndex, "instr(kinds, 'c') > 0")];
    return records.filter(({ kind }) => kind === "config").map(entryOf);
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
      this.#sql.run(`DELETE FROM log_${table} WHERE last >= ?`, index);
      // A damaged row may claim entries that the row before it has.
      if (kept.length > 0 && this.record(index - 1) === undefined) this.#write(table, kept);
    }
    this.#measure();
  }

  /** A read replica has no rows here, so `index` may be above the last one. */
  deleteUpTo(index: number): void {
    this.#drop((_, next) => next !== undefined && next <= index + 1);
    this.#startIndex = index;
    this.#measure();
  }

  /** Deletes all entries. The next one has the index `startIndex + 1`. */
  restartAfter(startIndex: number): void {
    this.#drop(() => true);
    this.deleteUpTo(startIndex);
  }

  /** All entries of up to `rows` rows, from the row with the entry `from` on. */
  #read(table: number, from: number, rows: number, condition = "TRUE"): readonly LogRecord[] {
    const query = `SELECT * FROM log_${table} WHERE last >= ? AND ${condition} ORDER BY last LIMIT ?`;
    // Reads the query to its end: SQLite deletes no table while one is open.
    return [...this.#sql.exec(query, from, rows).raw<LogRow>()].flatMap(unpackRow);
  }

  #write(table: number, records: readonly LogRecord[]): void {
    this.#sql.run(`INSERT INTO log_${table} VALUES (?, ?, ?, ?)`, ...packRow(records));
  }

  #insert(entries: readonly LogEntry[], commitIndex: number): void {
    let [row, rowBytes]: [LogRecord[], number] = [[], 0];
    for (const [at, entry] of entries.entries()) {
      row.push(recordOf(entry, commitIndex));
      rowBytes += entryBytes(entry);
      const next = entries[at + 1];
      if (next !== undefined && rowBytes + entryBytes(next) <= this.#limits.rowBytes) continue;
      this.#write(this.#tableFor(this.lastIndex + 1), row);
      this.lastIndex = entry.index;
      this.bytes += dataBytes(row);
      this.#tableBytes += dataBytes(row);
      [row, rowBytes] = [[], 0];
    }
  }

  #tableFor(index: number): number {
    const last = this.#tables.at(-1);
    const { tableEntries, tableBytes } = this.#limits;
    if (last !== undefined && index < last + tableEntries && this.#tableBytes < tableBytes) return last;
    this.#sql.run(`CREATE TABLE log_${index} (
      last INTEGER PRIMARY KEY, kinds TEXT NOT NULL, commit_idx INTEGER NOT NULL, data BLOB NOT NULL
    )`);
    this.#tables.push(index);
    this.#tableBytes = 0;
    return index;
  }

  #drop(isUnused: (first: number, next: number | undefined) => boolean): void {
    const unused = this.#tables.filter((first, at) => isUnused(first, this.#tables[at + 1]));
    for (const table of unused) this.#sql.run(`DROP TABLE log_${table}`);
    this.#tables = this.#tables.filter((table) => !unused.includes(table));
  }

  /** Finds the end and the size of the stored log. */
  #measure(): void {
    const start = this.#startIndex;
    [this.lastIndex, this.bytes] = [start, 0];
    for (const table of this.#tables) {
      const size = `TOTAL(LENGTH(data) - ${RECORD_HEAD_BYTES} * LENGTH(kinds))`;
      const query = `SELECT MAX(last) AS last, ${size} AS bytes FROM log_${table} WHERE last > ?`;
      const { last, bytes } = this.#sql.exec<{ last: number | null; bytes: number }>(query, start).one();
      const deleted = table > start ? [] : this.#read(table, start + 1, 1).filter(({ index }) => index <= start);
      this.lastIndex = last ?? this.lastIndex;
      this.bytes += bytes - dataBytes(deleted);
      this.#tableBytes = bytes;
    }
  }
}

function dataBytes(records: readonly LogRecord[]): number {
  return records.reduce((sum, { data }) => sum + data.byteLength, 0);
}

function entryOf(record: LogRecord): LogEntry {
  // Copies the data: a call would send the whole row with a view of it.
  const entry = readRecord({ ...record, data: record.data.slice() });
  if (entry === undefined) throw new DamagedStorageError(`the log holds a damaged row, at index ${record.index}`);
  return entry;
}
