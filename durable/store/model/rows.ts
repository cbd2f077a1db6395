// Pure. The two orders of rows: by slot and key in the table, and by index key (common/keys/listing.ts) in listings.

import { compareKeys, isSystemKey } from "../../../common/keys/keyspace.ts";
import { compareListed, type IndexRange, indexKeyOf } from "../../../common/keys/listing.ts";
import type { Entry, EntryHead, IndexRow, RowPosition } from "./entry.ts";

/** A position before all rows. */
export const BEFORE_ALL: RowPosition = { slot: -1, key: "" };

export function compareRows(left: RowPosition, right: RowPosition): number {
  return left.slot - right.slot || compareKeys(left.key, right.key);
}

export function headOf({ value, ...rest }: Entry): EntryHead {
  return { ...rest, size: value.byteLength };
}

/** The index keys of the rows that have changed since the last checkpoint, in ascending order. */
export class UnwrittenIndex {
  #keys: string[] = [];

  get keys(): readonly string[] {
    return this.#keys;
  }

  /** Adds a stored key that is not in the index yet. */
  add(stored: string): void {
    if (isSystemKey(stored)) return;
    const indexKey = indexKeyOf(stored);
    this.#keys.splice(this.#countBefore(indexKey), 0, indexKey);
  }

  retain(isKept: (indexKey: string) => boolean): void {
    this.#keys = this.#keys.filter(isKept);
  }

  *within({ from, to }: IndexRange, reverse: boolean): Generator<string, void> {
    const [low, high] = [this.#countBefore(from), this.#countBefore(to)];
    for (let at = low; at < high; at++) yield this.#keys[reverse ? low + high - 1 - at : at] ?? "";
  }

  #countBefore(indexKey: string): number {
    let [low, high] = [0, this.#keys.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (compareKeys(this.#keys[middle] ?? "", indexKey) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/**
 * Merges the checkpoint's index with the keys that have changed since. For a changed key, the row from `rowOf` replaces
 * the checkpoint's row.
 */
export function* mergeIndex(
  written: Iterable<IndexRow>,
  unwritten: Iterator<string, void>,
  rowOf: (indexKey: string) => IndexRow,
  reverse: boolean,
): Generator<IndexRow, void> {
  let next = unwritten.next();
  for (const row of written) {
    let isHidden = false;
    for (; !next.done && compareListed(next.value, row.indexKey, reverse) <= 0; next = unwritten.next()) {
      isHidden = next.value === row.indexKey;
      yield rowOf(next.value);
    }
    if (!isHidden) yield row;
  }
  for (; !next.done; next = unwritten.next()) yield rowOf(next.value);
}
