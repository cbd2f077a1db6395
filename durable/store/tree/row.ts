// Pure. The rows of the tree: keys and values are bytes, and rows are sorted by the bytes of their keys.

/** Where a block is: in which segment or blob, in which page, and at which bytes of the page. */
export type Place = Readonly<Record<"id" | "page" | "start" | "length" | "checksum", number>>;

export interface Row {
  readonly key: Uint8Array;
  /** Undefined: the key was removed. Such a row hides the rows that older runs have for the key. */
  readonly value: Uint8Array | undefined;
  /** Reads the part of the value that has a block of its own, so that scans can skip it. Absent: there is none. */
  readonly body?: (() => Uint8Array) | undefined;
  /** Where the body is, if it is stored as a blob (segment.ts). */
  readonly blob?: Place | undefined;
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
 * returned.
 */
export function* mergeRows(runs: readonly Iterator<Row, void>[]): Generator<Row, void> {
  const heads = runs.map((run) => run.next().value);
  for (;;) {
    let least: Row | undefined;
    for (const head of heads) {
      if (head && (least === undefined || compareBytes(head.key, least.key) < 0)) least = head;
    }
    if (least === undefined) return;
    for (let at = 0; at < heads.length; at++) {
      const head = heads[at];
      if (head && (head === least || compareBytes(head.key, least.key) === 0)) heads[at] = runs[at]?.next().value;
    }
    yield least;
  }
}
