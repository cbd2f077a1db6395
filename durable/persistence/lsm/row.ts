// Pure. The rows of the tree: keys and values are bytes, and rows are sorted by the bytes of their keys.

import { DamagedStorageError } from "../port/damage.ts";

/** The location of a block: its segment or blob, its page, and its byte range in the page. */
export type BlockAddress = Readonly<Record<"id" | "page" | "start" | "length" | "checksum", number>>;

export interface Row {
  readonly key: Uint8Array;
  /** Undefined if the row is a tombstone, which hides the rows that older runs have for the key. */
  readonly value: Uint8Array | undefined;
  /** Reads the part of the value that has a block of its own, so that scans can skip it. Absent: there is none. */
  readonly body?: (() => Uint8Array) | undefined;
  /** Where the body is, if it is stored as a blob (segment.ts). */
  readonly blob?: BlockAddress | undefined;
}

/** The keys from `from` to before `to`. */
export interface KeyRange {
  readonly from: Uint8Array;
  readonly to: Uint8Array;
}

export function isWithin(key: Uint8Array, { from, to }: KeyRange): boolean {
  return compareBytes(from, key) <= 0 && compareBytes(key, to) < 0;
}

/** Thrown when a block is damaged. `keys` is the range of keys that the block may hold. */
export class DamagedBlockError extends DamagedStorageError {
  readonly keys: KeyRange;

  constructor(message: string, keys: KeyRange) {
    super(message);
    this.keys = keys;
  }
}

/** Turns a DamagedStorageError into a DamagedBlockError with the block's key range. Returns other errors unchanged. */
export function withKeys(error: unknown, from: Uint8Array, to: Uint8Array): unknown {
  return error instanceof DamagedStorageError ? new DamagedBlockError(error.message, { from, to }) : error;
}

export function compareBytes(left: Uint8Array, right: Uint8Array): number {
  const length = Math.min(left.length, right.length);
  for (let at = 0; at < length; at++) {
    const difference = (left[at] ?? 0) - (right[at] ?? 0);
    if (difference !== 0) return difference;
  }
  return left.length - right.length;
}

/** The smallest key that sorts after `key`. */
export function successor(key: Uint8Array): Uint8Array {
  const next = new Uint8Array(key.length + 1);
  next.set(key);
  return next;
}

/**
 * Merges the rows of several runs, newest run first. Of the rows with the same key, only that of the newest run is
 * returned. `reverse`: the keys of each run descend.
 */
export function* mergeRows(runs: readonly Iterator<Row, void>[], reverse = false): Generator<Row, void> {
  /** The next row of each run, sorted so that the row to return next is at the end. */
  const heads: Head[] = [];
  const advance = (run: number): void => {
    const row = runs[run]?.next().value;
    if (row) insert(heads, { row, run }, reverse ? -1 : 1);
  };
  for (const run of runs.keys()) advance(run);
  let last: Row | undefined;
  for (let head = heads.pop(); head !== undefined; head = heads.pop()) {
    advance(head.run);
    if (last !== undefined && compareBytes(last.key, head.row.key) === 0) continue;
    last = head.row;
    yield last;
  }
}

interface Head {
  readonly row: Row;
  /** Position of the row's run. 0 is the newest. */
  readonly run: number;
}

/** Inserts `head` into the sorted `heads`. It searches from the end, because most rows come from one large run. */
function insert(heads: Head[], head: Head, sign: number): void {
  const later = heads.findLastIndex(
    (other) => (sign * compareBytes(head.row.key, other.row.key) || head.run - other.run) < 0,
  );
  heads.splice(later + 1, 0, head);
}
