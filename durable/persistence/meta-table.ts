// Stores the replica's metadata by name. Each is JSON with a checksum.

import { hash32 } from "../../routing/hash.ts";
import type { MeteredSql } from "./metered-sql.ts";
import { DamagedStorageError } from "./port/damage.ts";

export type MetaName =
  /** Term, vote and the rest of the persistent Raft state (`HardState`). */
  | "hard_state"
  /** The entry before the first one of the log, with the members at that point (`SnapshotMeta`). */
  | "compacted"
  /** The manifest of the last checkpoint: its index, its state and its live segments (`StoredCheckpoint`). */
  | "checkpoint"
  /** Set while the reserve is released (space-reserve.ts). */
  | "full"
  /** Written by a write test, which is always rolled back. */
  | "write_test"
  /**
   * Set when corruption was found, so that the next instance starts empty. That instance quarantines the data if the
   * value is true, and deletes it otherwise.
   */
  | "marked_damaged"
  /** The slots in which a shard's only voter has found damaged blocks. */
  | "damaged_slots"
  /** What is quarantined, and the manifest of the quarantined checkpoint (quarantine.ts). */
  | "quarantine"
  | "quarantined_checkpoint";

export class MetaTable {
  readonly #sql: MeteredSql;

  constructor(sql: MeteredSql) {
    this.#sql = sql;
  }

  /**
   * Returns the value with this name. Undefined: there is none. Throws DamagedStorageError if the value does not match
   * its checksum.
   */
  get<T>(name: MetaName): T | undefined {
    const query = "SELECT value, checksum FROM meta WHERE name = ?";
    const [row] = this.#sql.exec<{ value: string; checksum: number }>(query, name).toArray();
    if (row === undefined) return undefined;
    if (hash32(row.value) !== row.checksum) throw new DamagedStorageError(`the stored value ${name} is damaged`);
    return JSON.parse(row.value) as T;
  }

  has(name: MetaName): boolean {
    return this.#sql.exec("SELECT 1 FROM meta WHERE name = ?", name).toArray().length > 0;
  }

  set(name: MetaName, value: unknown): void {
    const text = JSON.stringify(value);
    this.#sql.insert("OR REPLACE INTO meta (name, value, checksum)", name, text, hash32(text));
  }

  /** Renames a value without reading it, so this also works for a damaged value. */
  rename(from: MetaName, to: MetaName): void {
    this.#sql.run("UPDATE OR REPLACE meta SET name = ? WHERE name = ?", to, from);
  }

  delete(name: MetaName): void {
    this.#sql.run("DELETE FROM meta WHERE name = ?", name);
  }
}
