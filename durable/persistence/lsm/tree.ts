// Pure. A log-structured merge tree (O'Neil, Cheng, Gawlick and O'Neil 1996). Changed rows are written together,
// sorted, as a new run. A read checks the newest run first. Compaction merges several runs into one, so that there are
// few runs.
//
//   newest run ──▶ run ──▶ oldest run           of each run: index and filter ──▶ block ──▶ row
//
// `runs` is the manifest. The tree's owner stores it atomically with its own state. Segments that the stored manifest
// does not list are garbage: they were compacted, or an instance crashed while writing them. Runs never change, so a
// reader can keep earlier ones, if the owner reports their segments as pinned.

import type { LruCache } from "../../../common/lru-cache.ts";
import type { Block } from "./block.ts";
import { type BlockAddress, compareBytes, type KeyRange, mergeRows, type Row, successor } from "./row.ts";
import { type Run, RunReader, segmentsBefore } from "./run-reader.ts";
import { type BlockStorage, FILTER_KEY, RunWriter, type Segment, type SegmentLimits } from "./segment.ts";

export interface TreeLimits extends SegmentLimits {
  /**
   * Sizes of the caches for data blocks and for indexes. They are separate because every read needs several indexes,
   * which data blocks must not evict. The indexes of a million small values take 2 MB.
   */
  readonly cacheBytes: number;
  readonly indexCacheBytes: number;
  /** A cache of indexes that several trees share. Absent: the tree has its own, of `indexCacheBytes`. */
  readonly indexes?: LruCache<BlockAddress, Block> | undefined;
  /** Number of rows, and size of the blocks, after which one step of a merge ends. */
  readonly mergeRows: number;
  readonly mergeBytes: number;
  /** Number of runs at which compaction starts. */
  readonly runsMerged: number;
}

export const DEFAULT_TREE_LIMITS: TreeLimits = {
  blockBytes: 8 * 1024,
  pageBytes: 64 * 1024,
  blobBytes: 256 * 1024,
  segmentBytes: 4 * 1024 * 1024,
  cacheBytes: 256 * 1024,
  indexCacheBytes: 2.75 * 1024 * 1024,
  mergeRows: 384,
  mergeBytes: 256 * 1024,
  runsMerged: 10,
};

/**
 * A run is merged with all newer ones once it has at most this many times their size. So each row is written about four
 * times while a tree grows to a million rows, and replaced rows take at most half as much space as live rows.
 */
const SIZE_RATIO = 2;

/**
 * Above this many segments (2 GiB), new segments get larger. The manifest lists every segment with its first key, and
 * must fit into one row.
 */
const SEGMENTS_MAX = 512;

/**
 * All runs are merged once this share of their rows are tombstones. Tombstones are too small to trigger compaction by
 * size.
 */
const REMOVALS_SHARE = 1 / 3;

/** What the owner of a tree knows about its rows. */
export interface TreeContent {
  /** Whether a row may be left out when it is merged into the oldest run. Readers must treat such a row as absent. */
  isForgotten(row: Row): boolean;
  /** The size in bytes above which obsolete rows waste so much space that a full compaction is due. */
  bytesMax(): number;
  /** Whether a reader still needs the segment or blob with this id. Absent: none does. */
  isPinned?(id: number): boolean;
  /** The index of the newest compaction point that the runs reflect, or 0 if there is none. */
  pointIndex(): number;
  /** Whether a tree of this size may put off a merge for space, because a periodic compaction will soon merge all runs. */
  defersMerge(bytes: number): boolean;
}

const UNKNOWN_CONTENT: TreeContent = {
  isForgotten: () => false,
  bytesMax: () => Number.POSITIVE_INFINITY,
  pointIndex: () => 0,
  defersMerge: () => false,
};

/** The first merge of all runs after the compaction point at `index`. A snapshot with that point counts too. */
export interface Rewrite {
  readonly index: number;
  /** Whether all segments and blobs that it has replaced are deleted. */
  readonly isDone: boolean;
}

/** The billed rows of a segment besides its pages: for its table, the manifest, and the table that it replaces. */
const SEGMENT_OVERHEAD_ROWS = 5;

/** After a merge of all runs, the tree must grow by at least this factor before its size causes the next one. */
const GROWTH_MIN = 9 / 8;

/** Compaction is behind once there are this many times `runsMerged` runs. Each further run adds two steps to a turn. */
const BACKLOG_FACTOR = 2;
/** Maximum number of compaction steps in one turn. They take about 30 ms. */
const PACE_MAX = 24;

interface Merge {
  readonly rows: Iterator<Row, void>;
  readonly writer: RunWriter;
  /** Number of input runs, and number of older runs that the compaction does not touch. */
  readonly inputs: number;
  readonly older: number;
  /** The output segments that are already in the manifest. */
  readonly written: readonly Segment[];
  /** The size limit when the merge began. */
  readonly bytesMax: number;
  /** The compaction point when the merge began, if this instance has begun it with all runs. Otherwise it is 0. */
  readonly pointIndex: number;
}

export class Tree {
  readonly #storage: BlockStorage;
  readonly #limits: TreeLimits;
  readonly #content: TreeContent;
  readonly #reader: RunReader;
  #runs: readonly Run[];
  #merge: Merge | undefined;
  /** Segments and blobs that can be deleted once they are not pinned. */
  readonly #unused = new Set<number>();
  /** The id of the next segment or blob. It is 0 until this instance first changes the tree. */
  #nextId = 0;
  #correction: number;
  #rewrite: Rewrite | undefined;
  /** The compaction point for which `requestRewrite` has made a merge of all runs due. */
  #requestedIndex = 0;

  /** Opens a tree with its stored `runs`, newest first, and its stored `correction` and `rewrite`. */
  constructor(
    storage: BlockStorage,
    runs: readonly Run[],
    limits: TreeLimits = DEFAULT_TREE_LIMITS,
    content: TreeContent = UNKNOWN_CONTENT,
    correction = 1,
    rewrite?: Rewrite,
  ) {
    this.#storage = storage;
    this.#limits = limits;
    this.#content = content;
    this.#reader = new RunReader(storage, limits);
    this.#runs = runs;
    this.#correction = correction;
    this.#rewrite = rewrite;
  }

  get runs(): readonly Run[] {
    return this.#runs;
  }

  /**
   * Factor on the owner's size limit. Above 1 if the last merge of all runs could not meet the limit, because rows are
   * larger than the owner assumes. It must be stored with `runs`, or every instance would rewrite such a tree.
   */
  get correction(): number {
    return this.#correction;
  }

  /** The progress of periodic compaction. It must be stored with `runs`. */
  get rewrite(): Rewrite | undefined {
    return this.#rewrite;
  }

  /**
   * An upper estimate of the rows that the platform bills for the rest of the rewrite. `liveBytes` is the most that its
   * output can have.
   */
  rewriteRows(liveBytes: number): number {
    const hasBegun = (this.#rewrite?.index ?? 0) >= this.#content.pointIndex();
    const inputs = this.#runs.filter(({ from }) => !hasBegun || from !== undefined).flatMap(({ segments }) => segments);
    const inputRows = inputs.reduce((sum, { index }) => sum + index.page + SEGMENT_OVERHEAD_ROWS, 0);
    const blobs = inputs.reduce((sum, segment) => sum + segment.blobs.length, 0);
    return blobs + Math.min(inputRows, rowsToWrite(liveBytes, this.#limits));
  }

  /**
   * How often a turn should call `compact`. During a bulk load, compaction gets one turn for each thousand new rows. At
   * one step a turn, runs would pile up without limit, and every read would check all of them. Longer turns slow the
   * writers instead, like the write stalls of RocksDB.
   */
  get pace(): number {
    const excess = Math.max(0, this.#runs.length - BACKLOG_FACTOR * this.#limits.runsMerged);
    return Math.min(1 + 2 * excess, PACE_MAX);
  }

  get(key: Uint8Array): Row | undefined {
    return this.#reader.get(this.#runs, key);
  }

  /** See `RunReader.salvage`. */
  salvage(keys: KeyRange, onGap?: (gap: KeyRange) => void): Generator<Row, void> {
    return this.#reader.salvage(this.#runs, keys, onGap);
  }

  /**
   * All rows from the key `from` to before the key `to`, in order. Default: to the end. The tree must not change
   * meanwhile. `runs`: earlier ones that are pinned. Default: the current ones.
   */
  *scan(from: Uint8Array, to: Uint8Array = FILTER_KEY, runs = this.#runs): Generator<Row, void> {
    for (const row of this.range(from, to, false, runs)) if (row.value !== undefined) yield row;
  }

  /** Like `scan`, but in either direction, and with tombstones, so that the caller can limit its work. */
  *range(from: Uint8Array, to: Uint8Array, reverse: boolean, all = this.#runs): Generator<Row, void> {
    const runs = all.filter((run) => segmentsBefore(run, to) > 0);
    const rows = runs.map((run) =>
      reverse ? this.#reader.rowsBefore(run, { from, to }) : this.#reader.rowsOf(run, { from, to }),
    );
    for (const row of mergeRows(rows, reverse)) {
      if (reverse ? compareBytes(row.key, from) < 0 : compareBytes(row.key, to) >= 0) return;
      yield row;
    }
  }

  // --- changes ---

  /** Begins a new run, which becomes visible when it is passed to `add` or `replaceBy`. */
  newRun(): RunWriter {
    this.#findUnused();
    const segmentBytes = Math.max(this.#limits.segmentBytes, sumOf(this.#runs, "bytes") / SEGMENTS_MAX);
    return new RunWriter(this.#storage, () => this.#nextId++, { ...this.#limits, segmentBytes });
  }

  /** Adds a run, whose rows replace those with the same keys. */
  add(writer: RunWriter): void {
    writer.endSegment();
    if (writer.segments.length > 0) this.#setRuns([{ segments: writer.segments }, ...this.#runs]);
  }

  /**
   * Replaces all rows by those of `writer`. Without a writer, the tree becomes empty. `pointIndex` is the compaction point
   * of the new rows, which must include no tombstones and no forgotten rows.
   */
  replaceBy(writer: RunWriter | undefined, pointIndex = 0): void {
    if (this.#merge !== undefined) this.discard(this.#merge.writer);
    this.#merge = undefined;
    writer?.endSegment();
    this.#setRuns(writer === undefined || writer.segments.length === 0 ? [] : [{ segments: writer.segments }]);
    this.#rewrite = pointIndex === 0 ? undefined : { index: pointIndex, isDone: this.#unused.size === 0 };
    this.#requestedIndex = 0;
  }

  /** Makes a merge of all runs due, unless one has begun since the newest compaction point. */
  requestRewrite(): void {
    this.#requestedIndex = this.#content.pointIndex();
  }

  /** Discards an unfinished run. */
  discard(writer: RunWriter): void {
    for (const id of writer.ids) this.#unused.add(id);
  }

  /**
   * Runs one compaction step: deletes an unused segment, or continues a merge. `changed`: the caller must now
   * store `runs`, before it calls this method again. `idle`: nothing is due. `isFull`: see `#nextMerge`.
   */
  compact(isFull = false): "idle" | "working" | "changed" {
    if (this.#dropOne()) return "working";
    if (this.#maybeEndRewrite()) return "changed";
    this.#merge ??= this.#nextMerge(isFull);
    return this.#merge === undefined ? "idle" : this.#continue(this.#merge);
  }

  /**
   * Excludes all current runs from compaction, because a merge has found a damaged block in them. Without the block, the
   * output would have the older rows that the block hides. The caller must then store `runs`.
   */
  freeze(): void {
    const used = idsOf(this.#runs);
    for (const id of this.#merge?.writer.ids ?? []) if (!used.has(id)) this.#unused.add(id);
    this.#merge = undefined;
    this.#runs = this.#runs.map((run) => ({ ...run, isFrozen: true }));
  }

  /** Deletes all unused segments at once, except pinned ones. */
  dropUnused(): void {
    while (this.#dropOne());
  }

  #maybeEndRewrite(): boolean {
    if (this.#runs.length === 0) this.#noteRewrite(this.#requestedIndex);
    if (this.#rewrite?.isDone !== false) return false;
    if (this.#unused.size > 0 || this.#runs.some(({ from }) => from !== undefined)) return false;
    this.#rewrite = { ...this.#rewrite, isDone: true };
    return true;
  }

  #noteRewrite(index: number): void {
    if (index > (this.#rewrite?.index ?? 0)) this.#rewrite = { index, isDone: false };
  }

  #dropOne(): boolean {
    this.#findUnused();
    for (const id of this.#unused) {
      if (this.#content.isPinned?.(id) === true) continue;
      this.#storage.drop(id);
      return this.#unused.delete(id);
    }
    return false;
  }

  /** Finds the segments that earlier instances left unused. Deferred to the first change, so that a start is faster. */
  #findUnused(): void {
    if (this.#nextId > 0) return;
    const used = idsOf(this.#runs);
    for (const id of this.#storage.ids()) if (!used.has(id)) this.#unused.add(id);
    this.#nextId = 1 + [...used, ...this.#unused].reduce((last, id) => Math.max(last, Math.abs(id)), 0);
  }

  #continue(merge: Merge): "working" | "changed" {
    const { rows, writer, older } = merge;
    const endBytes = writer.openBytes + this.#limits.mergeBytes;
    for (let count = 0; count < this.#limits.mergeRows && writer.openBytes < endBytes; count++) {
      const row = rows.next().value;
      if (!row) {
        writer.endSegment();
        this.#replaceInputs(merge, undefined);
        this.#merge = undefined;
        if (older === 0) this.#correction = Math.max(1, (GROWTH_MIN * sumOf([writer], "bytes")) / merge.bytesMax);
        return "changed";
      }
      // No older run remains, so tombstones can be dropped.
      if (older === 0 && (row.value === undefined || this.#content.isForgotten(row))) continue;
      writer.add(row);
      if (writer.segments.length === merge.written.length) continue;
      // Adds each finished segment to the manifest immediately. So compacting a large run needs little extra space, and
      // a crash loses little work.
      this.#replaceInputs(merge, successor(row.key));
      this.#merge = { ...merge, written: [...writer.segments] };
      return "changed";
    }
    return "working";
  }

  /**
   * Continues the merge that an earlier instance has begun, or begins one that is due. In a full database, a merge of
   * all runs replaces the unfinished merge. That merge lacks the newer deletions, so its output may never fit.
   */
  #nextMerge(isFull: boolean): Merge | undefined {
    const runs = this.#runs.filter(({ isFrozen }) => isFrozen !== true);
    const first = runs.findIndex(({ from }) => from !== undefined);
    const begun = isFull && first > 0 && this.#dueRuns(runs) === runs.length ? -1 : first;
    const inputs = begun === -1 ? this.#dueRuns(runs) : runs.filter(({ from }) => from !== undefined).length;
    if (inputs === 0) return undefined;
    const start = Math.max(begun, 0);
    const written = begun === -1 ? [] : (runs[start + inputs]?.segments ?? []);
    const writer = this.newRun();
    writer.segments.push(...written);
    const older = this.#runs.length - start - inputs - (begun === -1 ? 0 : 1);
    const rows = mergeRows(
      runs.slice(start, start + inputs).map((run) => this.#reader.rowsOf(run, ALL_KEYS, { isCached: false })),
    );
    const pointIndex = begun === -1 && older === 0 ? this.#content.pointIndex() : 0;
    return { rows, writer, inputs, older, written, bytesMax: this.#bytesMax(), pointIndex };
  }

  #bytesMax(): number {
    return Math.max(this.#content.bytesMax(), this.#limits.segmentBytes);
  }

  /** Number of `runs`, from the newest on, that should be merged. `runs`: all that are not frozen. */
  #dueRuns(runs: readonly Run[]): number {
    const isMostlyRemoved = sumOf(runs, "removals") > REMOVALS_SHARE * sumOf(runs, "rows");
    const bytes = sumOf(runs, "bytes");
    const wastesSpace =
      (isMostlyRemoved && bytes >= this.#limits.segmentBytes) || bytes > this.#correction * this.#bytesMax();
    const isRequested = this.#requestedIndex > (this.#rewrite?.index ?? 0);
    const wantsAll = isRequested || (wastesSpace && !this.#content.defersMerge(bytes));
    // Merges all runs only if none is frozen. Otherwise the tombstones would have to stay, and the merge would be due
    // again at once.
    if (wantsAll && runs.length === this.#runs.length) return runs.length;
    if (runs.length < this.#limits.runsMerged) return 0;
    let [due, newer] = [0, 0];
    for (const [at, run] of runs.entries()) {
      const size = sumOf([run], "bytes");
      if (at > 0 && size <= SIZE_RATIO * newer) due = at + 1;
      newer += size;
    }
    return due;
  }

  /** Replaces the inputs of a merge with its output, up to the key `from`. Without `from`, replaces them completely. */
  #replaceInputs({ inputs, older, written, writer, pointIndex }: Merge, from: Uint8Array | undefined): void {
    this.#noteRewrite(pointIndex);
    const runs = this.#runs;
    const end = runs.length - older;
    const start = end - inputs - (written.length > 0 ? 1 : 0);
    const rest = from === undefined ? [] : runs.slice(start, start + inputs).map((run) => restOf(run, from));
    const result = writer.segments.length === 0 ? [] : [{ segments: [...writer.segments] }];
    this.#setRuns([...runs.slice(0, start), ...rest, ...result, ...runs.slice(end)]);
  }

  #setRuns(runs: readonly Run[]): void {
    const used = idsOf(runs);
    for (const id of idsOf(this.#runs)) if (!used.has(id)) this.#unused.add(id);
    this.#runs = runs;
  }
}

const ALL_KEYS: KeyRange = { from: new Uint8Array(0), to: FILTER_KEY };

function sumOf(runs: readonly Run[], field: "bytes" | "rows" | "removals"): number {
  return runs.flatMap(({ segments }) => segments).reduce((sum, segment) => sum + segment[field], 0);
}

/** The most rows that the platform bills for a run of this size. */
export function rowsToWrite(bytes: number, { pageBytes, segmentBytes }: SegmentLimits): number {
  return Math.ceil(bytes / pageBytes) + SEGMENT_OVERHEAD_ROWS * Math.ceil(bytes / segmentBytes);
}

/** Ids of the segments and blobs of `runs`. */
export function idsOf(runs: readonly Run[]): Set<number> {
  return new Set(runs.flatMap(({ segments }) => segments.flatMap(({ id, blobs }) => [id, ...blobs])));
}

/** The run without its rows before `from`, and without the segments that have only such rows. */
function restOf(run: Run, from: Uint8Array): Run {
  if (run.from !== undefined && compareBytes(run.from, from) > 0) return run;
  return { segments: run.segments.slice(Math.max(0, segmentsBefore(run, successor(from)) - 1)), from };
}
