// Pure. Encodes a snapshot as a sequence of chunks. Each chunk has a part of the rows, and the counters of the state,
// which are the same in all chunks. The sender's storage decides which rows are in a chunk.

import type { Entry, IdempotencyRecord, MetadataRecord, OutcomeQueue, StoreState, Usage } from "../entry.ts";
import { metadataFromWire, metadataToWire } from "./entry-codec.ts";
import {
  asArray,
  asCount,
  asOptionalString,
  asString,
  decodeFrame,
  encodeFrame,
  MalformedBytesError,
  refuseNewerFields,
  trimmed,
  type Wire,
} from "./framing.ts";
import { entryFromWire, entryToWire, recordFromWire, recordToWire } from "./row-codec.ts";

/** Version of the format: the first byte of every chunk. */
export const SNAPSHOT_CODEC_VERSION = 1;

/**
 * Size at which a chunk ends, measured by `entryBytes` and the like. The row that brings the chunk to this size is its
 * last. Large chunks are few, but they must not delay heartbeats. The measured size is never far below the encoded
 * size, so a chunk stays below SNAPSHOT_CHUNK_BYTES_MAX.
 */
export const SNAPSHOT_CHUNK_BYTES_TARGET = 384 * 1024;

/**
 * Maximum number of bytes of a chunk: the target plus the largest value. This is below 2 MB, the platform's limit for a
 * row, so that a chunk could be stored.
 */
export const SNAPSHOT_CHUNK_BYTES_MAX = 1_960_000;

/** The state without the hashes of its rows. The receiver computes these hashes from the rows that it gets. */
type SnapshotState = Omit<StoreState, "ranges">;

export interface SnapshotChunk {
  readonly state: SnapshotState;
  readonly entries: readonly Entry[];
  readonly idempotency: readonly IdempotencyRecord[];
  readonly shardMetadata: readonly MetadataRecord[];
}

/** Encodes a chunk. Throws RangeError if the chunk is larger than receivers accept. */
export function encodeSnapshotChunk(chunk: SnapshotChunk): Uint8Array {
  const bytes = encodeFrame(SNAPSHOT_CODEC_VERSION, [
    stateToWire(chunk.state),
    chunk.entries.map(entryToWire),
    chunk.idempotency.map(recordToWire),
    chunk.shardMetadata.map(metadataToWire),
  ]);
  if (bytes.byteLength > SNAPSHOT_CHUNK_BYTES_MAX) throw new RangeError(oversized(bytes));
  return bytes;
}

/**
 * Decodes a chunk. Throws UnknownCodecVersionError or MalformedBytesError. The result shares no memory with `bytes`.
 */
export function decodeSnapshotChunk(bytes: Uint8Array): SnapshotChunk {
  if (bytes.byteLength > SNAPSHOT_CHUNK_BYTES_MAX) throw new MalformedBytesError(oversized(bytes));
  const wire = decodeFrame("snapshot chunk", SNAPSHOT_CODEC_VERSION, bytes);
  refuseNewerFields("snapshot chunk", wire, 4);
  return {
    state: stateFromWire(asArray("state", wire[0])),
    entries: asArray("entries", wire[1]).map(entryFromWire),
    idempotency: asArray("idempotency records", wire[2]).map(recordFromWire),
    shardMetadata: asArray("shardMetadata", wire[3]).map(metadataFromWire),
  };
}

function oversized(bytes: Uint8Array): string {
  return `snapshot chunk: expected at most ${SNAPSHOT_CHUNK_BYTES_MAX} bytes, got ${bytes.byteLength}`;
}

function stateToWire(state: SnapshotState): Wire {
  const { revision, clockMs, keys, bytes, expiring, outcomes, usage, forgottenPurge, changes } = state;
  return [
    revision,
    clockMs,
    keys,
    bytes,
    expiring,
    outcomes.map(queueToWire),
    usage.map(usageToWire),
    forgottenPurge,
    changes,
  ];
}

function stateFromWire(row: Wire): SnapshotState {
  refuseNewerFields("state", row, 9);
  return {
    revision: asCount("revision", row[0]),
    clockMs: asCount("clockMs", row[1]),
    keys: asCount("keys", row[2]),
    bytes: asCount("bytes", row[3]),
    expiring: asCount("expiring", row[4]),
    outcomes: asArray("outcomes", row[5]).map(queueFromWire),
    usage: asArray("usage", row[6]).map(usageFromWire),
    forgottenPurge: asCount("forgottenPurge", row[7]),
    changes: asArray("changes", row[8]).map((revision) => asCount("changes", revision)),
  };
}

function queueToWire({ group, end, forgotten, expiries, namespace }: OutcomeQueue): Wire {
  return trimmed([group, end, forgotten, expiries, namespace]);
}

function queueFromWire(wire: unknown): OutcomeQueue {
  const row = asArray("queue of outcomes", wire);
  refuseNewerFields("queue of outcomes", row, 5);
  const expiries = asArray("expiries", row[3]).map((one) => asArray("expiry", one));
  return {
    namespace: asOptionalString("namespace", row[4]),
    group: asCount("group", row[0]),
    end: asCount("end", row[1]),
    forgotten: asCount("forgotten", row[2]),
    expiries: expiries.map(([atMs, position]) => [asCount("atMs", atMs), asCount("position", position)]),
  };
}

function usageToWire({ namespace, keys, bytes, pinnedBytes, owner }: Usage): Wire {
  return trimmed([namespace, keys, bytes, pinnedBytes, owner]);
}

function usageFromWire(wire: unknown): Usage {
  const row = asArray("usage", wire);
  refuseNewerFields("usage", row, 5);
  return {
    namespace: asString("namespace", row[0]),
    keys: asCount("keys", row[1]),
    bytes: asCount("bytes", row[2]),
    pinnedBytes: asCount("pinnedBytes", row[3]),
    owner: asOptionalString("owner", row[4]),
  };
}
