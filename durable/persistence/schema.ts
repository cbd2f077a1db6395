// The tables of one replica:
//
//   meta         the replica's metadata, by name (meta-table.ts)
//   reserve      filler rows, which are dropped when the database is full (space-reserve.ts)
//   quarantined_log_N   log rows of a damaged replica (quarantine.ts)
//   log_N        a part of the log, from index N on (log-table.ts)
//   segment_N    pages of the checkpoint (block-tables.ts)
//
// The last two kinds are created on demand and dropped whole. WITHOUT ROWID makes an upsert of a text key
// cost one written row instead of two.

import type { MeteredSql } from "./metered-sql.ts";

/**
 * Creates the table `meta` in a new replica. In any other replica, it only reads, and no rows. Once the day's rows are
 * used up, Cloudflare refuses even a `CREATE TABLE IF NOT EXISTS` that would change nothing.
 */
export function ensureMetaTable(sql: MeteredSql): void {
  try {
    sql.exec("SELECT 1 FROM meta LIMIT 0").toArray();
  } catch (error) {
    if (!String(error).includes("no such table: meta")) throw error;
    sql.exec(
      "CREATE TABLE IF NOT EXISTS meta (name TEXT PRIMARY KEY, value TEXT NOT NULL, checksum INTEGER NOT NULL) WITHOUT ROWID",
    );
  }
}

/** Numbers of the existing tables whose names are `prefix` and a number, in ascending order. */
export function numberedTables(sql: MeteredSql, prefix: string): number[] {
  const query = "SELECT name FROM sqlite_master WHERE type = 'table' AND name GLOB ?";
  const names = sql.exec<{ name: string }>(query, `${prefix}[0-9]*`).toArray();
  return names.map(({ name }) => Number(name.slice(prefix.length))).sort((left, right) => left - right);
}

/** Lets a view be bound without a copy: the platform accepts views, but its types allow only buffers. */
export function blob(bytes: Uint8Array): ArrayBuffer {
  return bytes as unknown as ArrayBuffer;
}
