// Pure. Remembers when keys last changed, in a table of fixed size. The store uses it to refuse a value that was loaded
// before the last change of its key, even if the newer value has since been deleted, has expired or was evicted.
//
// This is a Bloom filter with revisions in place of bits. Each key has two cells, and a change writes its revision into
// both. So the lower of the two is never below the revision of the key's last change. It may be above it, if other keys
// have changed that share these cells. A loaded value is then refused needlessly, and the next caller loads it again.
//
// The leader that granted a lease makes an exact check of the changes that it has already applied (fill-leases.ts). So
// the filter has to cover only the log entries that are applied after the leader has admitted the value. If the leader
// has changed, the filter covers the whole time of the load.

import { invariant } from "../../../common/invariant.ts";
import { hash32 } from "../../../routing/hash.ts";

/**
 * Number of cells. If 100 keys of the shard change in the time that the filter has to cover, one loaded value in 400 is
 * refused needlessly.
 */
export const CHANGE_CELLS = 4_096;
const CELL_BITS = 12;

export class LastChanges {
  /** The revision in each cell. It is undefined until the first key changes. */
  #cells: number[] | undefined;

  /** Restores the table from `cells`, an earlier result of `all()`. */
  constructor(cells: readonly number[] = []) {
    if (cells.length > 0) this.#cells = cells.slice();
  }

  /** Hash of all cells. */
  get hash(): number {
    return (this.#cells ?? []).reduce((hash, revision, cell) => hash ^ hashOf(cell, revision), 0);
  }

  /** Notes a change. `revision`: at least that of every earlier change. */
  note(key: string, revision: number): void {
    this.#cells ??= new Array<number>(CHANGE_CELLS).fill(0);
    for (const cell of cellsOf(key)) {
      invariant(revision >= (this.#cells[cell] ?? 0), "changes are recorded in the order of their revisions");

      this.#cells[cell] = revision;
    }
  }

  /** Whether the key may have changed after `revision`. There are false positives, but no false negatives. */
  mayHaveChangedSince(key: string, revision: number): boolean {
    return this.latestOf(key) > revision;
  }

  /** Upper bound of the revision of the key's last change. Every change of the key increases it. */
  latestOf(key: string): number {
    if (this.#cells === undefined) return 0;
    const [one, other] = cellsOf(key);
    return Math.min(this.#cells[one] ?? 0, this.#cells[other] ?? 0);
  }

  /** The revisions in all cells. Empty: no key has changed. */
  all(): readonly number[] {
    return this.#cells?.slice() ?? [];
  }
}

/**
 * Hashes one cell, and returns 0 if it is empty. The factor is odd and differs for each cell, so different revisions
 * give different hashes.
 */
function hashOf(cell: number, revision: number): number {
  return Math.imul(revision, Math.imul(2 * cell + 1, 0x9e3779b1));
}

/** The two cells of a key. */
export function cellsOf(key: string): readonly [number, number] {
  const hash = hash32(key);
  return [hash % CHANGE_CELLS, (hash >>> CELL_BITS) % CHANGE_CELLS];
}
