// Pure. Lists rows without their values, in the order of slots and keys. Merges the table's rows with those that are
// not written yet.

import { compareKeys, type KeyRange, rangesOf } from "../../common/keys/keyspace.ts";
import type { CheckpointReader, Entry, EntryHead, RowPosition } from "./entry.ts";
import type { Store } from "./store.ts";

/**
 * Number of rows read with one statement. A larger page often reads unneeded rows, and a smaller one needs more
 * statements.
 */
const FETCH_ROWS = 256;

/** A position before all rows. */
export const BEFORE_ALL: RowPosition = { slot: -1, key: "" };

export interface RowScan {
  readonly store: Store;
  readonly reader: CheckpointReader;
  /** The slots whose rows are listed, in ascending order. */
  readonly slots: readonly number[];
  readonly namespace: string;
  readonly prefix: string;
  /** Only rows after this position are listed. */
  readonly start: RowPosition;
}

/** Lists the rows of a scan in order, dead ones included. The store must not change during the iteration. */
export function* scanRows(scan: RowScan): Generator<EntryHead> {
  const unwritten = unwrittenRows(scan);
  let at = 0;
  for (const head of scan.prefix === "" ? wholeTable(scan) : prefixOfTable(scan)) {
    for (let next = unwritten[at]; next !== undefined && compareRows(next, head) < 0; next = unwritten[at]) {
      yield next;
      at++;
    }
    if (!scan.store.isUnwritten(head.key)) yield head;
  }
  yield* unwritten.slice(at);
}

export function compareRows(left: RowPosition, right: RowPosition): number {
  return left.slot - right.slot || compareKeys(left.key, right.key);
}

function unwrittenRows({ store, slots, namespace, prefix, start }: RowScan): EntryHead[] {
  const owned = new Set(slots);
  const ranges = rangesOf(namespace, prefix);
  const rows: EntryHead[] = [];
  for (const entry of store.unwritten) {
    if (!owned.has(entry.slot) || !isInRanges(entry.key, ranges) || compareRows(entry, start) <= 0) continue;
    rows.push(headOf(entry));
  }
  return rows.sort(compareRows);
}

/** Reads the whole table and leaves out other namespaces. Needs few statements for many slots. */
function* wholeTable({ reader, slots, namespace, start }: RowScan): Generator<EntryHead> {
  const owned = new Set(slots);
  const ranges = rangesOf(namespace, "");
  let after: RowPosition | undefined = start;
  while (after !== undefined) {
    const heads: readonly EntryHead[] = reader.headsAfter(after, FETCH_ROWS);
    for (const head of heads) if (owned.has(head.slot) && isInRanges(head.key, ranges)) yield head;
    after = heads.length < FETCH_ROWS ? undefined : heads.at(-1);
  }
}

/** Reads a range of the table for each slot, because rows are sorted by slot first. */
function* prefixOfTable({ reader, slots, namespace, prefix, start }: RowScan): Generator<EntryHead> {
  for (const slot of slots) {
    if (slot < start.slot) continue;
    for (const range of rangesOf(namespace, prefix)) {
      let from: string | undefined = slot === start.slot ? later(range.from, keyAfter(start.key)) : range.from;
      while (from !== undefined) {
        const heads: readonly EntryHead[] = reader.heads(slot, { from, to: range.to }, FETCH_ROWS);
        yield* heads;
        const last: EntryHead | undefined = heads.length < FETCH_ROWS ? undefined : heads.at(-1);
        from = last === undefined ? undefined : keyAfter(last.key);
      }
    }
  }
}

/** The smallest key that sorts after `key`. */
export function keyAfter(key: string): string {
  return `${key}\u0000`;
}

function later(left: string, right: string): string {
  return compareKeys(left, right) >= 0 ? left : right;
}

function isInRanges(key: string, ranges: readonly KeyRange[]): boolean {
  return ranges.some(({ from, to }) => compareKeys(key, from) >= 0 && (to === undefined || compareKeys(key, to) < 0));
}

export function headOf({ value, ...rest }: Entry): EntryHead {
  return { ...rest, size: value.byteLength };
}
