// The format of an object's storage (common/format.ts). The key, and the plain integer under it, stay the same in every
// release.
//
// Invariant: an object that stores anything also stores its format, and none of its data is of a later format. So an
// earlier release refuses the object before it can misread a row, or drop a field that it does not know.

import { FORMATS, UnsupportedFormatError } from "../../common/format.ts";
import { tryWrite } from "./port/storage-limit.ts";
import type { SqlDatabase, SqlPort } from "./sql-port.ts";

export const FORMAT_KEY = "format";

/** The format of all data that this release writes. */
const WRITTEN_FORMAT = FORMATS.max;

/** Finds any table that Halo has created. The names of the runtime's own tables begin with an underscore. */
const OWN_TABLE = "SELECT 1 FROM sqlite_master WHERE type = 'table' AND name NOT GLOB '_*' LIMIT 1";

/** The part of `DurableObjectStorage` that is used here. */
export interface FormattedStorage {
  readonly sql: SqlDatabase;
  readonly kv: {
    get(key: string): unknown;
    put(key: string, value: unknown): void;
    list(options: { limit: number }): Iterable<unknown>;
  };
}

/**
 * Returns the object's format, and writes nothing. An empty object has the format that its first write will store.
 * Throws UnsupportedFormatError if this release must not touch the storage.
 */
export function checkFormat({ kv, sql }: FormattedStorage): number {
  const format = kv.get(FORMAT_KEY);
  if (format === undefined) {
    if ([...kv.list({ limit: 1 }), ...sql.exec(OWN_TABLE)].length === 0) return WRITTEN_FORMAT;
    throw new UnsupportedFormatError("the stored data has no format number");
  }
  if (!Number.isInteger(format)) throw new UnsupportedFormatError("the stored format is not an integer");
  if (Number(format) >= FORMATS.min && Number(format) <= FORMATS.max) return Number(format);
  throw new UnsupportedFormatError(`the stored data has format ${format}`);
}

/**
 * Like `checkFormat`, but raises an earlier format. An empty object stays empty. If a full database or the daily quota
 * refuses the write, the object keeps its format, so that it can still serve reads.
 */
export function openFormat(storage: FormattedStorage): number {
  const format = checkFormat(storage);
  if (format >= WRITTEN_FORMAT) return format;
  return tryWrite(() => storeFormat(storage)) === undefined ? WRITTEN_FORMAT : format;
}

/**
 * Stores the format number, unless it is stored already. Call this before a write that may be the object's first in
 * this format, without an await in between.
 */
export function storeFormat({ kv }: Pick<FormattedStorage, "kv">): void {
  if (Number(kv.get(FORMAT_KEY) ?? 0) < WRITTEN_FORMAT) kv.put(FORMAT_KEY, WRITTEN_FORMAT);
}

/** Like `kv.put`, for a write that may be the object's first in this format. */
export function putWithFormat(storage: Pick<FormattedStorage, "kv">, key: string, value: unknown): void {
  storeFormat(storage);
  storage.kv.put(key, value);
}

/**
 * Returns the SQLite for a replica's tables, and stores the format of an empty object. If `openFormat` has met a limit,
 * each insert first stores the format, because the limit may end at any moment. Deletions need no new format, and can
 * free the space for it.
 */
export function tablesWithFormat(storage: FormattedStorage & SqlPort): SqlPort {
  const format = storage.kv.get(FORMAT_KEY);
  if (format === undefined) storeFormat(storage);
  if (format === undefined || Number(format) >= WRITTEN_FORMAT) return storage;
  return {
    sql: {
      exec(query, ...bindings) {
        // Checks before every insert, because a transaction that is rolled back takes the number with it.
        if (query.startsWith("INSERT")) storeFormat(storage);
        return storage.sql.exec(query, ...bindings);
      },
      get databaseSize() {
        return storage.sql.databaseSize;
      },
    },
    transactionSync: (run) => storage.transactionSync(run),
  };
}
