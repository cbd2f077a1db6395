// Stores the pages of the LSM tree, one SQLite row each. Each segment is a table, because dropping a table bills no
// rows. All blobs share the table of segment 0, and are deleted one by one.

import { blockChecksum } from "./lsm/block.ts";
import type { BlockAddress } from "./lsm/row.ts";
import type { BlockStorage } from "./lsm/segment.ts";
import type { MeteredSql } from "./metered-sql.ts";
import { DamagedStorageError } from "./port/damage.ts";
import { blob, numberedTables } from "./schema.ts";

export class BlockTables implements BlockStorage {
  readonly #sql: MeteredSql;
  readonly #tables: Set<number>;

  constructor(sql: MeteredSql) {
    this.#sql = sql;
    this.#tables = new Set(numberedTables(sql, "segment_"));
  }

  ids(): readonly number[] {
    const blobs = () => [...this.#sql.exec("SELECT page FROM segment_0").raw<[number]>()].flat();
    return [...this.#tables].flatMap((table) => (table === 0 ? blobs() : table));
  }

  write(id: number, page: number, bytes: Uint8Array): void {
    const table = Math.max(0, id);
    if (!this.#tables.has(table)) {
      this.#sql.run(`CREATE TABLE segment_${table} (page INTEGER PRIMARY KEY, data BLOB NOT NULL)`);
      this.#tables.add(table);
    }
    this.#sql.insert(`INTO segment_${table}`, page, blob(bytes));
  }

  read({ id, page, start, length, checksum }: BlockAddress): Uint8Array {
    const table = Math.max(0, id);
    // Reports a missing table as corruption. An SQLite error would instead cause restarts that never fix it.
    if (!this.#tables.has(table)) throw new DamagedStorageError(`the checkpoint has lost its segment ${table}`);
    const query = `SELECT substr(data, ?, ?) AS data FROM segment_${table} WHERE page = ?`;
    const [row] = this.#sql.exec<{ data: ArrayBuffer }>(query, start + 1, length, page).toArray();
    const bytes = row === undefined ? undefined : new Uint8Array(row.data);
    if (bytes !== undefined && blockChecksum(bytes) === checksum) return bytes;
    throw new DamagedStorageError(`the checkpoint holds a damaged block: in page ${page} of segment ${table}`);
  }

  drop(id: number): void {
    if (this.#tables.delete(id)) this.#sql.run(`DROP TABLE segment_${id}`);
    else if (id < 0 && this.#tables.has(0)) this.#sql.run("DELETE FROM segment_0 WHERE page = ?", id);
  }
}
