// Pure. A run of the tree consists of segments, and a segment of blocks: data blocks, blocks with the body of one row,
// and finally the index. The index has the first key and location of each data block, and the Bloom filter.
//
//   page 1: block block body block │ page 2: block block … │ last page: block index
//
// The platform bills a page as one row, whatever its size. A read checks and keeps only one block. So pages are large,
// and blocks are small. A segment never changes. It is written page by page, and deleted as a whole.
//
// A large body is a blob: it is stored outside the segments, and compaction copies only its location (Lu et al.,
// "WiscKey", FAST 2016).

import { type BlockRow, blockChecksum, encodeBlock, rowBytes } from "./block.ts";
import { filterHash, filterOf } from "./filter.ts";
import { type BlockAddress, compareBytes, type Row, successor, withKeys } from "./row.ts";

/** Stores segments, whose ids are positive, and blobs, whose ids are negative. A blob has one page. */
export interface BlockStorage {
  /** Ids of everything stored, including unfinished segments. */
  ids(): readonly number[];
  write(id: number, page: number, bytes: Uint8Array): void;
  /** Returns the block as it was written, in a buffer of its own. Throws if it is damaged or missing. */
  read(place: BlockAddress): Uint8Array;
  /** Deletes a blob, or a segment, which may have no pages yet. */
  drop(id: number): void;
}

/** A finished segment, as the manifest names it. */
export interface Segment {
  readonly id: number;
  /** Its first key. */
  readonly first: Uint8Array;
  readonly index: BlockAddress;
  /** Ids of the blobs of its rows. */
  readonly blobs: readonly number[];
  /** Its size, blobs included. */
  readonly bytes: number;
  /** Number of its rows, and of the tombstones among them. */
  readonly rows: number;
  readonly removals: number;
}

export interface SegmentLimits {
  /** Sizes at which a block and a page end. SQLite loads a whole page for each block that is read. */
  readonly blockBytes: number;
  readonly pageBytes: number;
  /** Size at which a segment ends, without its blobs. Deleting a segment takes about a millisecond for each MiB. */
  readonly segmentBytes: number;
  /** Minimum size of a body that is stored as a blob. The manifest names every blob, so they must be few. */
  readonly blobBytes: number;
}

/** Key of the filter in the index. It sorts after all keys of rows. */
export const FILTER_KEY = new Uint8Array([0xff]);
/** Rows whose keys start with this byte are only scanned. Filters leave them out, so `Tree.get` may miss them. */
export const UNFILTERED = 0xfe;
/**
 * Rows whose keys start with this byte are read at every start. They get their own blocks, so that damage to other rows
 * does not affect them.
 */
export const READ_AT_START = 0;
const NOTHING = new Uint8Array(0);
const PLACE_BYTES = 20;

/** Writes rows as the segments of one run. Throws RangeError if the keys of the added rows do not ascend. */
export class RunWriter {
  /** The finished segments. */
  readonly segments: Segment[] = [];
  readonly #begin: () => SegmentWriter;
  /** The unfinished segment. If it is undefined, the next row begins a new one. */
  #open: SegmentWriter | undefined;
  #lastKey: Uint8Array = NOTHING;

  constructor(storage: BlockStorage, nextId: () => number, limits: SegmentLimits) {
    this.#begin = () => new SegmentWriter(storage, nextId, limits);
  }

  /** Ids of all segments, finished or not, and of their blobs. */
  get ids(): readonly number[] {
    return [...this.segments, ...(this.#open ? [this.#open] : [])].flatMap(({ id, blobs }) => [id, ...blobs]);
  }

  /** Size of the blocks of the unfinished segment. */
  get openBytes(): number {
    return this.#open?.bytes ?? 0;
  }

  add(row: Row): void {
    if (compareBytes(this.#lastKey, row.key) >= 0) throw new RangeError("halo: the rows of a run must be in order");
    this.#lastKey = row.key;
    this.#open ??= this.#begin();
    this.#open.add(row);
    if (this.#open.isFull) this.endSegment();
  }

  /** Finishes the current segment, if it has rows. */
  endSegment(): void {
    if (this.#open !== undefined) this.segments.push(this.#open.finish());
    this.#open = undefined;
  }
}

class SegmentWriter {
  readonly id: number;
  readonly blobs: number[] = [];
  bytes = 0;
  readonly #storage: BlockStorage;
  readonly #nextId: () => number;
  readonly #limits: SegmentLimits;
  readonly #index: BlockRow[] = [];
  readonly #hashes: number[] = [];
  #block = { rows: [] as BlockRow[], bytes: 0 };
  #page = { number: 1, blocks: [] as Uint8Array[], bytes: 0 };
  #blobBytes = 0;
  #rows = 0;
  #removals = 0;

  constructor(storage: BlockStorage, nextId: () => number, limits: SegmentLimits) {
    this.id = nextId();
    this.#storage = storage;
    this.#nextId = nextId;
    this.#limits = limits;
  }

  get isFull(): boolean {
    return this.bytes >= this.#limits.segmentBytes;
  }

  add({ key, value, body, blob }: Row): void {
    if (key[0] !== READ_AT_START && this.#block.rows[0]?.key[0] === READ_AT_START) this.#endBlock();
    const place = value && body && (blob ?? this.#writeBody(body()));
    if (place !== undefined && place.id < 0) {
      this.blobs.push(place.id);
      this.#blobBytes += place.length;
    }
    const row: BlockRow = { key, value: place ? withPlace(place, value) : value, hasSeparateBody: place !== undefined };
    this.#block.rows.push(row);
    this.#block.bytes += rowBytes(row);
    if (key[0] !== UNFILTERED) this.#hashes.push(filterHash(key));
    this.#rows += 1;
    if (value === undefined) this.#removals += 1;
    if (this.#block.bytes >= this.#limits.blockBytes) this.#endBlock();
  }

  finish(): Segment {
    this.#endBlock();
    const index = this.#append(encodeBlock([...this.#index, { key: FILTER_KEY, value: filterOf(this.#hashes) }]));
    this.#endPage();
    const counts = { bytes: this.bytes + this.#blobBytes, rows: this.#rows, removals: this.#removals };
    return { id: this.id, first: this.#index[0]?.key ?? NOTHING, index, blobs: this.blobs, ...counts };
  }

  #writeBody(body: Uint8Array): BlockAddress {
    if (body.length < this.#limits.blobBytes) return this.#append(body);
    const id = -this.#nextId();
    this.#storage.write(id, id, body);
    return { id, page: id, start: 0, length: body.length, checksum: blockChecksum(body) };
  }

  #endBlock(): void {
    const { rows } = this.#block;
    if (rows[0] === undefined) return;
    // Copies the key, which may be a view of a whole block.
    this.#index.push({ key: new Uint8Array(rows[0].key), value: withPlace(this.#append(encodeBlock(rows))) });
    this.#block = { rows: [], bytes: 0 };
  }

  #append(block: Uint8Array): BlockAddress {
    if (this.#page.bytes >= this.#limits.pageBytes) this.#endPage();
    const { number: page, bytes: start } = this.#page;
    this.#page.blocks.push(block);
    this.#page.bytes += block.length;
    this.bytes += block.length;
    return { id: this.id, page, start, length: block.length, checksum: blockChecksum(block) };
  }

  #endPage(): void {
    const { number, blocks, bytes } = this.#page;
    const page = new Uint8Array(bytes);
    let end = 0;
    for (const block of blocks) {
      page.set(block, end);
      end += block.length;
    }
    this.#storage.write(this.id, number, page);
    this.#page = { number: number + 1, blocks: [], bytes: 0 };
  }
}

/** Prefixes a value with a block's location. */
function withPlace({ id, page, start, length, checksum }: BlockAddress, value: Uint8Array = NOTHING): Uint8Array {
  const bytes = new Uint8Array(PLACE_BYTES + value.length);
  const view = new DataView(bytes.buffer);
  for (const [at, number] of [id, page, start, length, checksum].entries()) view.setInt32(4 * at, number);
  bytes.set(value, PLACE_BYTES);
  return bytes;
}

/** Reads the block location from an index row, or from a row with a separate body. */
export function placeIn({ value = NOTHING }: BlockRow): BlockAddress {
  const view = new DataView(value.buffer, value.byteOffset);
  return {
    id: view.getInt32(0),
    page: view.getInt32(4),
    start: view.getInt32(8),
    length: view.getInt32(12),
    checksum: view.getInt32(16),
  };
}

/** Returns a row of a block for readers. */
export function rowOf(row: BlockRow, storage: BlockStorage): Row {
  if (row.hasSeparateBody !== true) return row;
  const place = placeIn(row);
  const blob = place.id < 0 ? place : undefined;
  const body = () => {
    try {
      return storage.read(place);
    } catch (error) {
      throw withKeys(error, row.key, successor(row.key));
    }
  };
  return { key: row.key, value: row.value?.subarray(PLACE_BYTES), body, blob };
}
