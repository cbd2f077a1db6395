// The format of an object's storage (common/format.ts). Invariant: an object that stores anything also stores its
// format. The key, and the plain integer under it, stay the same in every release.

import { FORMATS, UnsupportedFormatError } from "../../common/format.ts";
import type { SqlDatabase } from "./sql-port.ts";

export const FORMAT_KEY = "format";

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
    if ([...kv.list({ limit: 1 }), ...sql.exec(OWN_TABLE)].length === 0) return FORMATS.min;
    throw new UnsupportedFormatError("the stored data has no format number");
  }
  if (!Number.isInteger(format)) throw new UnsupportedFormatError("the stored format is not an integer");
  if (Number(format) >= FORMATS.min && Number(format) <= FORMATS.max) return Number(format);
  throw new UnsupportedFormatError(`the stored data has format ${format}`);
}

/**
 * Stores the format number, unless it is stored already. Call this before a write that may be the object's first,
 * without an await in between.
 */
export function storeFormat({ kv }: Pick<FormattedStorage, "kv">): void {
  if (kv.get(FORMAT_KEY) === undefined) kv.put(FORMAT_KEY, FORMATS.min);
}

/** Like `kv.put`, for a write that may be the object's first. */
export function putWithFormat(storage: Pick<FormattedStorage, "kv">, key: string, value: unknown): void {
  storeFormat(storage);
  storage.kv.put(key, value);
}
