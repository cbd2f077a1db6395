// The data that a damaged or diverged replica no longer uses, but must not delete yet: the other replicas may be
// damaged too. The replica serves nothing from it. Only a shard repair reads it (shard-repair.ts).
//
// Invariant: it is deleted only when the replica again has everything that it acknowledged, or when the data that a
// leader sends does not fit beside it. Tables and the manifest are renamed, so it needs almost no space of its own.

import type { LogEntry } from "../raft/log/entry.ts";
import { type LogRow, readRecord, unpackRow } from "../raft/log/log-row.ts";
import { BlockTables } from "./block-tables.ts";
import type { MetaTable } from "./meta-table.ts";
import type { MeteredSql } from "./metered-sql.ts";
import { intactOrUndefined } from "./port/damage.ts";
import { tryWrite } from "./port/storage-limit.ts";
import { numberedTables } from "./schema.ts";

const LOG_PREFIX = "quarantined_log_";

interface Contents {
  /**
   * The quarantined checkpoint. `lastId` is the highest id of its segments and blobs. Absent if only the end of the log
   * is quarantined.
   */
  readonly checkpoint?: { readonly lastId: number; readonly keys: number };
}

export class Quarantine {
  readonly #sql: MeteredSql;
  readonly #meta: MetaTable;
  #contents: Contents | undefined;

  constructor(sql: MeteredSql, meta: MetaTable) {
    this.#sql = sql;
    this.#meta = meta;
    this.#contents = intactOrUndefined(() => meta.get<Contents>("quarantine"));
  }

  get isEmpty(): boolean {
    return this.#contents === undefined;
  }

  /** Number of keys in the quarantined checkpoint. Undefined: there is none. */
  get keys(): number | undefined {
    return this.#contents?.checkpoint?.keys;
  }

  /** Whether the segment or blob with this id must be kept. */
  holds(id: number): boolean {
    return Math.abs(id) <= (this.#contents?.checkpoint?.lastId ?? -1);
  }

  /** Copies the log's rows from the entry at `index` on, as far as they fit. The caller then deletes them. */
  addLogFrom(index: number): void {
    const tables = numberedTables(this.#sql, "log_");
    const holding = tables.filter((_, at) => (tables[at + 1] ?? Number.POSITIVE_INFINITY) > index);
    tryWrite(() => {
      this.#store(this.#contents ?? {});
      const copy = this.#nextTable();
      this.#sql.run(`CREATE TABLE ${copy} (last INTEGER NOT NULL, kinds TEXT, commit_idx INTEGER, data BLOB)`);
      for (const table of holding)
        this.#sql.run(
          `INSERT INTO ${copy} SELECT last, kinds, commit_idx, data FROM log_${table} WHERE last >= ?`,
          index,
        );
    });
  }

  /**
   * Quarantines the whole log and the checkpoint, which has `keys` keys. The caller opens the transaction, and then
   * opens the log again. Does nothing if a checkpoint is already quarantined, because the current data is then only an
   * unfinished replacement.
   */
  addAll(keys: number): void {
    if (this.keys !== undefined) return;
    for (const table of numberedTables(this.#sql, "log_"))
      this.#sql.run(`ALTER TABLE log_${table} RENAME TO ${this.#nextTable()}`);
    this.#meta.rename("checkpoint", "quarantined_checkpoint");
    // The manifest may be unreadable, so everything that exists is kept.
    const lastId = new BlockTables(this.#sql).ids().reduce((last, id) => Math.max(last, Math.abs(id)), 0);
    this.#store({ checkpoint: { lastId, keys } });
  }

  /** The intact log entries after `index`. Of two with the same index, the one that was quarantined later comes last. */
  *entriesAfter(index: number): Generator<LogEntry> {
    for (const table of numberedTables(this.#sql, LOG_PREFIX)) {
      const query = `SELECT last, kinds, commit_idx, data FROM ${LOG_PREFIX}${table} WHERE last > ?`;
      for (const record of [...this.#sql.exec(query, index).raw<LogRow>()].flatMap(unpackRow)) {
        const entry = record.index > index ? readRecord(record) : undefined;
        if (entry !== undefined) yield entry;
      }
    }
  }

  /** Deletes the quarantined log and manifest. The tree then deletes the segments as unused. */
  clear(): void {
    for (const table of numberedTables(this.#sql, LOG_PREFIX)) this.#sql.run(`DROP TABLE ${LOG_PREFIX}${table}`);
    this.#meta.delete("quarantined_checkpoint");
    this.#meta.delete("quarantine");
    this.#contents = undefined;
  }

  #nextTable(): string {
    return `${LOG_PREFIX}${1 + (numberedTables(this.#sql, LOG_PREFIX).at(-1) ?? 0)}`;
  }

  #store(contents: Contents): void {
    this.#meta.set("quarantine", contents);
    this.#contents = contents;
  }
}
