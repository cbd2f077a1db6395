// Pure. Reads the rows of the tree's runs (tree.ts), and caches their blocks. A read that needs a damaged block throws
// DamagedBlockError. It never continues with an older run, whose row the block may have replaced.

import { LruCache } from "../../../common/lru-cache.ts";
import { intactOrUndefined } from "../port/damage.ts";
import { Block } from "./block.ts";
import { filterHash, mayContain } from "./filter.ts";
import {
  type BlockAddress,
  compareBytes,
  DamagedBlockError,
  isWithin,
  type KeyRange,
  mergeRows,
  type Row,
  successor,
  withKeys,
} from "./row.ts";
import { type BlockStorage, FILTER_KEY, placeIn, rowOf, type Segment, UNFILTERED } from "./segment.ts";

export interface Run {
  /** In order of their keys. */
  readonly segments: readonly Segment[];
  /**
   * The run's first live key. An unfinished compaction has already merged the rows before it into its output run.
   * Absent: all rows are live.
   */
  readonly from?: Uint8Array | undefined;
  /** Whether compaction leaves this run alone (`Tree.freeze`). All older runs are then frozen too. */
  readonly isFrozen?: true | undefined;
}

/** As in `TreeLimits`. */
interface CacheLimits {
  readonly cacheBytes: number;
  readonly indexCacheBytes: number;
  readonly indexes?: LruCache<BlockAddress, Block> | undefined;
}

interface ScanOptions {
  /** Whether the blocks go into the cache. Default: true. */
  readonly isCached?: boolean;
  /** Called with the keys of a damaged block, which is then skipped. Absent: the scan throws. */
  readonly onGap?: (gap: KeyRange) => void;
}

const NOTHING = new Uint8Array(0);
const sizeOf = ({ bytes }: Block) => bytes;

/** Returns a cache of indexes. It compares addresses by identity, so two trees never find each other's indexes. */
export function indexCache(maxSize: number): LruCache<BlockAddress, Block> {
  return new LruCache(maxSize, sizeOf);
}

export class RunReader {
  readonly #storage: BlockStorage;
  readonly #blocks: LruCache<string, Block>;
  readonly #indexes: LruCache<BlockAddress, Block>;

  constructor(storage: BlockStorage, limits: CacheLimits) {
    this.#storage = storage;
    this.#blocks = new LruCache(limits.cacheBytes, sizeOf);
    this.#indexes = limits.indexes ?? indexCache(limits.indexCacheBytes);
  }

  /** Returns the newest row with this key, or undefined if it is missing or deleted. `runs` must be newest first. */
  get(runs: readonly Run[], key: Uint8Array): Row | undefined {
    const hash = filterHash(key);
    const next = successor(key);
    for (const run of runs) {
      if (run.from !== undefined && compareBytes(key, run.from) < 0) continue;
      const segment = run.segments[segmentsBefore(run, next) - 1];
      if (segment === undefined) continue;
      const index = this.#index(run, segment);
      const filter = index.row(index.count - 1);
      if (!mayContain(filter.value ?? NOTHING, hash)) continue;
      const block = this.#block(run, segment, index, index.countBefore(next) - 1);
      const at = block.countBefore(key);
      const row = at < block.count ? block.row(at) : undefined;
      if (row === undefined || compareBytes(row.key, key) !== 0) continue;
      return row.value === undefined ? undefined : rowOf(row, this.#storage);
    }
    return undefined;
  }

  /**
   * The rows within `keys` that no damaged block can have replaced or removed, in order and without tombstones. `onGap` is
   * called with the keys of each damaged block, before any row among them. Unfiltered rows in a gap cannot be checked,
   * so they are returned, and may be outdated.
   */
  *salvage(runs: readonly Run[], keys: KeyRange, onGap?: (gap: KeyRange) => void): Generator<Row, void> {
    const gaps: KeyRange[] = [];
    const noteGap = (gap: KeyRange) => {
      gaps.push(gap);
      onGap?.(gap);
    };
    for (const row of mergeRows(runs.map((run) => this.rowsOf(run, keys, { onGap: noteGap })))) {
      if (compareBytes(row.key, keys.to) >= 0) return;
      if (row.value === undefined) continue;
      const isSuspect = row.key[0] !== UNFILTERED && gaps.some((gap) => isWithin(row.key, gap));
      if (!isSuspect || intactOrUndefined(() => this.get(runs, row.key)) !== undefined) yield row;
    }
  }

  /** The run's live rows from the key `from` on, including tombstones. Ends with the last block that begins before `to`. */
  *rowsOf(run: Run, { from, to }: KeyRange, { isCached = true, onGap }: ScanOptions = {}): Generator<Row, void> {
    const start = run.from !== undefined && compareBytes(run.from, from) > 0 ? run.from : from;
    const next = successor(start);
    for (const segment of run.segments.slice(Math.max(0, segmentsBefore(run, next) - 1), segmentsBefore(run, to))) {
      const index = orGap(() => this.#index(run, segment), onGap);
      if (index === undefined) continue;
      const end = index.countBefore(to);
      for (let number = Math.max(0, index.countBefore(next) - 1); number < end; number++) {
        const block = orGap(() => this.#block(run, segment, index, number, isCached), onGap);
        if (block === undefined) continue;
        for (let at = block.countBefore(start); at < block.count; at++) yield rowOf(block.row(at), this.#storage);
      }
    }
  }

  /** The run's live rows before the key `to`, in descending order, including tombstones. Ends with the block of `from`. */
  *rowsBefore(run: Run, { from, to }: KeyRange): Generator<Row, void> {
    for (const segment of run.segments.slice(0, segmentsBefore(run, to)).reverse()) {
      const index = this.#index(run, segment);
      for (let number = index.countBefore(to) - 1; number >= 0; number--) {
        const block = this.#block(run, segment, index, number);
        for (let at = block.countBefore(to) - 1; at >= 0; at--) {
          const row = block.row(at);
          if (run.from !== undefined && compareBytes(row.key, run.from) < 0) return;
          yield rowOf(row, this.#storage);
        }
        if (compareBytes(index.row(number).key, from) <= 0) return;
      }
    }
  }

  #index(run: Run, segment: Segment): Block {
    try {
      return this.#cached(this.#indexes, segment.index, segment.index);
    } catch (error) {
      throw withKeys(error, segment.first, endOf(run, segment));
    }
  }

  /** The data block at position `number` of the segment's index. */
  #block(run: Run, segment: Segment, index: Block, number: number, isCached = true): Block {
    const listed = index.row(number);
    const place = placeIn(listed);
    try {
      if (!isCached) return new Block(this.#storage.read(place));
      return this.#cached(this.#blocks, `${place.id} ${place.page} ${place.start}`, place);
    } catch (error) {
      // The last data block ends where the segment ends, because the index row after it is the filter.
      throw withKeys(error, listed.key, number + 2 < index.count ? index.row(number + 1).key : endOf(run, segment));
    }
  }

  #cached<Name extends BlockAddress | string>(cache: LruCache<Name, Block>, name: Name, place: BlockAddress): Block {
    let block = cache.get(name);
    if (block === undefined) {
      block = new Block(this.#storage.read(place));
      cache.set(name, block);
    }
    return block;
  }
}

function orGap(read: () => Block, onGap: ScanOptions["onGap"]): Block | undefined {
  try {
    return read();
  } catch (error) {
    if (onGap === undefined || !(error instanceof DamagedBlockError)) throw error;
    onGap(error.keys);
    return undefined;
  }
}

/** A key that sorts after all keys of the segment. */
function endOf({ segments }: Run, segment: Segment): Uint8Array {
  return segments[segments.indexOf(segment) + 1]?.first ?? FILTER_KEY;
}

/** Number of the run's segments whose first keys sort before `key`. */
export function segmentsBefore({ segments }: Run, key: Uint8Array): number {
  let [low, high] = [0, segments.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    const segment = segments[middle];
    if (segment !== undefined && compareBytes(segment.first, key) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}
