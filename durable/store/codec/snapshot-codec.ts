// Pure. Encodes a snapshot as a sequence of chunks. Each chunk has a part of the rows, and the counters of the state,
// which are the same in all chunks. The sender's storage decides which rows are in a chunk.

import type {
  CompactionState,
  Entry,
  EntryHead,
  IdempotencyRecord,
  MetadataRecord,
  OutcomeQueue,
  StoreState,
  Usage,
} from "../model/entry.ts";
import { count, type Field, listOf, malformed, optional, Row, row, string } from "../schema/fields.ts";
import { decodeFrame, encodeFrame, MalformedBytesError } from "../schema/framing.ts";
import { ENTRY, ENTRY_HEAD, IDEMPOTENCY_RECORD, METADATA_RECORD } from "./entry-codec.ts";
import { DEAD_ROWS, PASS_PACE } from "./pass-layout.ts";

/** Version of the format: the first byte of every chunk. */
export const SNAPSHOT_CODEC_VERSION = 1;

/**
 * Size at which a chunk ends, measured by `entryBytes` and similar functions. The row that reaches this size is the
 * chunk's last. Larger chunks would need fewer calls, but could delay heartbeats. The measured size is never far below
 * the encoded size, so a chunk stays below SNAPSHOT_CHUNK_BYTES_MAX.
 */
export const SNAPSHOT_CHUNK_BYTES_TARGET = 384 * 1024;

/**
 * Maximum number of bytes of a chunk: the target plus the largest value. This is below 2 MB, the platform's limit for a
 * row, so that a chunk could be stored.
 */
export const SNAPSHOT_CHUNK_BYTES_MAX = 1_998_000;

/** The state without the hashes of its rows. The receiver computes these hashes from the rows that it gets. */
type SnapshotState = Omit<StoreState, "ranges">;

export interface SnapshotChunk {
  readonly state: SnapshotState;
  readonly entries: readonly Entry[];
  readonly idempotency: readonly IdempotencyRecord[];
  readonly shardMetadata: readonly MetadataRecord[];
  /**
   * Rows of the key index. They are sent too, because the receiver would have to hold all entries to sort them by key.
   */
  readonly index: readonly EntryHead[];
}

const numbers = listOf(count());
const pair: Field<readonly [number, number]> = {
  ...numbers,
  fromWire(name, wire) {
    const found = numbers.fromWire(name, wire);
    return found.length === 2 ? (found as [number, number]) : malformed(name, "two numbers");
  },
};

const QUEUE = new Row<OutcomeQueue>({
  group: count(),
  end: count(),
  forgotten: count(),
  expiries: listOf(pair),
  namespace: optional(string),
});
const USAGE = new Row<Usage>({
  namespace: string,
  keys: count(),
  bytes: count(),
  pinnedBytes: count(),
  owner: optional(string),
  evictableBytes: optional(count()),
  evictableKeys: optional(count()),
  recordBytes: optional(count()),
  recordHours: optional(count()),
});
const COMPACTION = new Row<CompactionState>({
  garbageSinceMs: optional(count()),
  deletedMs: optional(count()),
  collectedMs: optional(count()),
  collection: optional(row({ begunMs: count(), sinceMs: count() })),
  point: optional(row({ index: count(), atMs: count(), sinceMs: count() })),
  staged: optional(row({ parts: count(), sinceMs: count() })),
});
const CHUNK = new Row<SnapshotChunk>({
  state: new Row<SnapshotState>({
    revision: count(),
    clockMs: count(),
    keys: count(),
    bytes: count(),
    expiring: count(),
    outcomes: listOf(QUEUE),
    usage: listOf(USAGE),
    forgottenPurge: count(),
    changes: numbers,
    compaction: optional(COMPACTION),
    deadRows: optional(DEAD_ROWS),
    passPace: optional(PASS_PACE),
  }),
  entries: listOf(ENTRY),
  idempotency: listOf(IDEMPOTENCY_RECORD),
  shardMetadata: listOf(METADATA_RECORD),
  index: listOf(ENTRY_HEAD),
});

/** Encodes a chunk. Throws RangeError if the chunk is larger than receivers accept. */
export function encodeSnapshotChunk(chunk: SnapshotChunk): Uint8Array {
  const bytes = encodeFrame(SNAPSHOT_CODEC_VERSION, CHUNK.toWire(chunk));
  if (bytes.byteLength > SNAPSHOT_CHUNK_BYTES_MAX) throw new RangeError(oversized(bytes));
  return bytes;
}

/**
 * Decodes a chunk. Throws UnsupportedFormatError or MalformedBytesError. The result shares no memory with `bytes`.
 */
export function decodeSnapshotChunk(bytes: Uint8Array): SnapshotChunk {
  if (bytes.byteLength > SNAPSHOT_CHUNK_BYTES_MAX) throw new MalformedBytesError(oversized(bytes));
  return CHUNK.fromWire("snapshot chunk", decodeFrame("snapshot chunk", SNAPSHOT_CODEC_VERSION, bytes));
}

function oversized(bytes: Uint8Array): string {
  return `snapshot chunk: expected at most ${SNAPSHOT_CHUNK_BYTES_MAX} bytes, got ${bytes.byteLength}`;
}
