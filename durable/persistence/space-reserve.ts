// Holds back space in case the database becomes full at a size that Halo does not know. Even deleting values needs
// space: for log entries, a checkpoint and a merge. So the first write that finds no space drops a table of filler
// rows. The database then counts as full until that table fits again, with a margin.

import type { MetaTable } from "./meta-table.ts";
import type { MeteredSql } from "./metered-sql.ts";
import { isAccountFull, limitOrThrow, tryWrite } from "./port/storage-limit.ts";
import { blob } from "./schema.ts";
import type { SqlPort } from "./sql-port.ts";

const ROW_BYTES = 1024 * 1024;
/** Size of the reserve, as a share of the other data. A database smaller than four filler rows has no reserve. */
const RESERVE_SHARE = 1 / 4;
/**
 * Minimum number of filler rows, unless all the data is smaller. The reserve must hold the changes of one checkpoint,
 * because deletions free no space until they are in a checkpoint.
 */
const ROWS_MIN = 7;
const ROWS_MAX = 32;
/** Merges leave this much of the released reserve to the log. */
const LOG_BYTES_MIN = 1024 * 1024;
/** Pause between two checks of whether the limit has risen, for example because the disk was enlarged. */
export const PROBE_INTERVAL_MS = 60_000;

interface Full {
  /** Size of the database when a write last found no space. */
  readonly bytes: number;
  readonly probedMs?: number | undefined;
  /** Whether that write has met the limit of the whole account. */
  readonly isOfAccount?: boolean | undefined;
}

export class SpaceReserve {
  readonly #storage: SqlPort;
  readonly #sql: MeteredSql;
  readonly #meta: MetaTable;
  #full: Full | undefined;

  constructor(storage: SqlPort, sql: MeteredSql, meta: MetaTable) {
    this.#storage = storage;
    this.#sql = sql;
    this.#meta = meta;
    this.#full = meta.get<Full>("full");
  }

  get isReleased(): boolean {
    return this.#full !== undefined;
  }

  /** Whether the reserve is released because the whole account is full. */
  get isAccountFull(): boolean {
    return this.#full?.isOfAccount === true;
  }

  /** Whether the released space is nearly used up. */
  get isSpent(): boolean {
    return this.#full !== undefined && this.#sql.bytes > this.#full.bytes - LOG_BYTES_MIN;
  }

  /** Lets the reserve grow with the data. */
  grow(): void {
    if (this.#full !== undefined || this.#sql.bytes * RESERVE_SHARE < ROW_BYTES) return;
    try {
      this.#fill(0);
    } catch (error) {
      if (limitOrThrow(error) === "full") this.release(error);
    }
  }

  /** Called when a write has found no space, with its error. Returns whether that may have freed some. */
  release(error: unknown): boolean {
    if (this.#full !== undefined) return false;
    const { bytes } = this.#sql;
    tryWrite(() => this.#sql.run("DROP TABLE IF EXISTS reserve"));
    this.#note({ bytes, isOfAccount: isAccountFull(error) });
    return true;
  }

  /**
   * Writes the reserve again if enough has been deleted, or the limit has risen. `owedBytes` is what the next
   * checkpoint has to write. Those bytes must fit too, or the log would grow while every checkpoint fails.
   */
  restore(nowMs: number, owedBytes: number): void {
    if (this.#full === undefined) return;
    const full = this.#full;
    const { bytes, probedMs } = full;
    const rows = rowsFor(this.#sql.bytes);
    const margin = 2 + Math.floor(rows / 4 + owedBytes / ROW_BYTES);
    const shouldFit = this.#sql.bytes + (rows + margin) * ROW_BYTES <= bytes;
    if (!shouldFit && nowMs < (probedMs ?? nowMs) + PROBE_INTERVAL_MS) {
      if (probedMs === undefined) this.#note({ ...full, probedMs: nowMs });
      return;
    }
    const limit = tryWrite(() =>
      this.#storage.transactionSync(() => {
        this.#fill(margin);
        this.#meta.delete("full");
      }),
    );
    if (limit === undefined) this.#full = undefined;
    // If the reserve should have fitted, the limit has fallen, so this lowers the recorded size.
    else
      this.#note({
        ...full,
        bytes: Math.min(bytes, this.#sql.bytes + (rows + margin - 1) * ROW_BYTES),
        probedMs: nowMs,
      });
  }

  /** Writes the missing rows. `margin`: number of further rows that must fit too, and are deleted again. */
  #fill(margin: number): void {
    this.#sql.run("CREATE TABLE IF NOT EXISTS reserve (id INTEGER PRIMARY KEY, filler BLOB NOT NULL)");
    const present = Number(this.#sql.exec("SELECT MAX(id) AS id FROM reserve").one().id);
    const rows = rowsFor(this.#sql.bytes - present * ROW_BYTES);
    for (let id = present + 1; id <= rows + margin; id++) {
      this.#sql.insert("INTO reserve", id, blob(new Uint8Array(ROW_BYTES)));
    }
    if (margin > 0 || present > rows) this.#sql.run("DELETE FROM reserve WHERE id > ?", rows);
  }

  /**
   * Records that the database is full. If even this row does not fit, the next instance finds out at its first write.
   */
  #note(full: Full): void {
    this.#full = full;
    tryWrite(() => this.#meta.set("full", full));
  }
}

function rowsFor(dataBytes: number): number {
  const rows = dataBytes / ROW_BYTES;
  return Math.floor(Math.min(ROWS_MAX, rows, Math.max(ROWS_MIN, rows * RESERVE_SHARE)));
}
