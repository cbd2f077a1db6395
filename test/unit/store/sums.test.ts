// Estimates of size end a log entry, a part of a snapshot or a slice of a checkpoint. These tests check that the result
// fits its limit even if every field is as long as allowed, or if only one field is and the others add no slack.

import { describe, expect, it } from "vitest";
import { partKey, storedKey } from "../../../common/keys/keyspace.ts";
import {
  CONDITION_VERSIONS_MAX,
  CONTENT_TYPE_BYTES_MAX,
  EXPECTED_VALUE_BYTES_MAX,
  FINGERPRINT_BYTES_MAX,
  IDEMPOTENCY_KEY_BYTES_MAX,
  KEY_BYTES_MAX,
  METADATA_BYTES_MAX,
  NAMESPACES_MAX,
  OWNER_CHARS_MAX,
  TAG_CHARS_MAX,
  TAGS_MAX,
  TRANSACTION_OPERATIONS_MAX,
  UPLOAD_CHARS_MAX,
  VALUE_BYTES_MAX,
} from "../../../common/keys/limits.ts";
import { CHUNK_BYTES_TARGET, CHUNK_ITEMS_MAX } from "../../../durable/shard/host/move-limits.ts";
import { encodeBatch } from "../../../durable/store/batch-codec.ts";
import { encodeSnapshotChunk, SNAPSHOT_CHUNK_BYTES_TARGET } from "../../../durable/store/codec/snapshot-codec.ts";
import type { Mutation, Outcome } from "../../../durable/store/command.ts";
import type { Entry, IdempotencyRecord, StoreState } from "../../../durable/store/model/entry.ts";
import { entryBytes, idempotencyRecordBytes } from "../../../durable/store/model/sizes.ts";
import { mutationBytes } from "../../../durable/store/mutations.ts";
import { CHANGE_CELLS } from "../../../durable/store/state/last-changes.ts";
import { OUTCOME_GROUPS, OUTCOME_QUEUES_MAX } from "../../../durable/store/state/outcome-queues.ts";
import { EMPTY_STORE_STATE } from "../../../durable/store/store.ts";

/** The platform's limit for one row. */
const ROW_BYTES_MAX = 2_000_000;

/** A text with three bytes of UTF-8 for each unit of `length`. */
const WIDE_KEY = "€".repeat(Math.floor(KEY_BYTES_MAX / 3));
/** A text with two bytes of UTF-8 for each unit of `length`. */
const wide = (chars: number): string => "ÿ".repeat(chars);
const NAMESPACE = "n".repeat(64);

const PUT = { kind: "put", slot: 1, key: "k", value: new Uint8Array(0), contentType: "" } as const;
const AT = { slot: 1, key: "k" } as const;
const VERSIONS = new Array<number>(CONDITION_VERSIONS_MAX).fill(2 ** 52);

describe("mutationBytes is an upper bound for a mutation with a single field of the largest size:", () => {
  it.each<[string, Mutation]>([
    ["a key that is not ASCII", { ...PUT, key: WIDE_KEY }],
    ["such a key in a namespace", { ...PUT, key: storedKey(NAMESPACE, WIDE_KEY) }],
    ["such a key to be deleted", { kind: "delete", slot: 1, key: WIDE_KEY }],
    ["a content type", { ...PUT, contentType: wide(CONTENT_TYPE_BYTES_MAX) }],
    ["metadata", { ...PUT, metadata: wide(METADATA_BYTES_MAX) }],
    ["tags", { ...PUT, tags: new Array(TAGS_MAX).fill("t".repeat(TAG_CHARS_MAX)) }],
    ["tags of one character", { ...PUT, tags: new Array(TAGS_MAX).fill("t") }],
    ["a value", { ...PUT, value: new Uint8Array(VALUE_BYTES_MAX) }],
    ["a value to compare with", { ...PUT, ifValue: new Uint8Array(EXPECTED_VALUE_BYTES_MAX) }],
    ["versions that are wanted", { ...PUT, ifMatch: VERSIONS }],
    ["versions that are not", { ...PUT, ifNoneMatch: VERSIONS }],
    ["an idempotency key", { ...PUT, idempotency: { id: wide(IDEMPOTENCY_KEY_BYTES_MAX), fingerprint: "f" } }],
    ["a fingerprint", { ...PUT, idempotency: { id: "i", fingerprint: wide(FINGERPRINT_BYTES_MAX) } }],
    ["what is appended", { kind: "append", ...AT, value: new Uint8Array(VALUE_BYTES_MAX), contentType: "" }],
    ["a part", { kind: "stage", ...AT, upload: "u", part: 15, value: new Uint8Array(VALUE_BYTES_MAX) }],
    ["a prefix", { kind: "purge", isSoft: true, scope: { kind: "prefix", namespace: "", prefix: WIDE_KEY } }],
    ["a tag", { kind: "purge", isSoft: true, scope: { kind: "tag", namespace: NAMESPACE, tag: "t".repeat(128) } }],
    [
      "rows with such keys",
      {
        kind: "reclaim",
        rows: new Array(1_000).fill({
          slot: 1_023,
          key: partKey(storedKey(NAMESPACE, WIDE_KEY), "u".repeat(UPLOAD_CHARS_MAX), 15),
          version: 2 ** 52,
        }),
      },
    ],
    [
      "a transaction over such keys",
      {
        kind: "transaction",
        ...AT,
        compare: [],
        onSuccess: new Array(TRANSACTION_OPERATIONS_MAX).fill({ kind: "get", slot: 1_023, key: WIDE_KEY }),
        onFailure: [],
      },
    ],
  ])("%s", (_, mutation) => {
    const bytes = encodeBatch({ stampMs: 2 ** 42, mutations: [mutation] }).byteLength;
    expect(mutationBytes(mutation)).toBeGreaterThanOrEqual(
      bytes - encodeBatch({ stampMs: 2 ** 42, mutations: [] }).byteLength,
    );
  });
});

const TIMES = { createdMs: 2 ** 42, modifiedMs: 2 ** 42, expiresMs: 2 ** 42 } as const;

function entryOf(fields: Partial<Entry>): Entry {
  return { slot: 1_023, key: "k", version: 2 ** 52, value: new Uint8Array(0), contentType: "", ...TIMES, ...fields };
}

function recordOf(outcome: Outcome, key = "k"): IdempotencyRecord {
  return { slot: 1_023, key, id: "i", fingerprint: "f", outcome, expiresMs: 2 ** 42, group: 15, sequence: 2 ** 40 };
}

const RETURNED = { version: 2 ** 52, value: new Uint8Array(0), contentType: wide(CONTENT_TYPE_BYTES_MAX) };
const STORED = { kind: "stored", version: 2 ** 52, created: true, expiresMs: 2 ** 42, previous: RETURNED } as const;

function transactionOf(result: Outcome): Outcome {
  return { kind: "transaction", succeeded: true, results: new Array(TRANSACTION_OPERATIONS_MAX).fill(result) };
}

const ENTRIES: readonly (readonly [string, Entry])[] = [
  ["rows with long keys that are not ASCII", entryOf({ key: storedKey(NAMESPACE, WIDE_KEY) })],
  ["rows with long content types", entryOf({ contentType: wide(CONTENT_TYPE_BYTES_MAX) })],
  ["rows with metadata", entryOf({ extras: { metadata: wide(METADATA_BYTES_MAX) } })],
  ["rows with tags", entryOf({ extras: { tags: new Array(TAGS_MAX).fill("t") } })],
  ["rows with nothing in them", entryOf({})],
];

const RECORDS: readonly (readonly [string, IdempotencyRecord])[] = [
  ["outcomes under long keys that are not ASCII", recordOf({ kind: "staged" }, WIDE_KEY)],
  ["outcomes that return content types", recordOf(STORED)],
  ["outcomes of transactions that return content types", recordOf(transactionOf(STORED))],
  [
    "outcomes of transactions that return numbers",
    recordOf(
      transactionOf({ kind: "number", value: "9".repeat(64), version: 2 ** 52, created: true, expiresMs: 2 ** 42 }),
    ),
  ],
  [
    "outcomes of transactions that have failed",
    recordOf({ kind: "transaction_failed", at: 63, outcome: { kind: "out_of_range", value: "9".repeat(64) } }),
  ],
];

/** Repeats an item until the estimate reaches the limit at which senders and checkpoints stop. */
function until<T>(bytesMax: number, item: T, bytesOf: (item: T) => number): T[] {
  return new Array<T>(Math.ceil(bytesMax / bytesOf(item)) - 1).fill(item);
}

const WIDEST = entryOf({
  key: storedKey(NAMESPACE, WIDE_KEY),
  value: new Uint8Array(VALUE_BYTES_MAX),
  contentType: wide(CONTENT_TYPE_BYTES_MAX),
  extras: { metadata: wide(METADATA_BYTES_MAX), tags: new Array(TAGS_MAX).fill("t".repeat(TAG_CHARS_MAX)) },
});
const LARGEST_RECORD: IdempotencyRecord = {
  ...recordOf({ ...STORED, previous: { ...RETURNED, value: new Uint8Array(VALUE_BYTES_MAX) } }, WIDE_KEY),
  id: wide(IDEMPOTENCY_KEY_BYTES_MAX),
  fingerprint: wide(FINGERPRINT_BYTES_MAX),
};

describe("a part of a snapshot that ends with the largest row is accepted by receivers:", () => {
  // A count above 2³² takes four more bytes. An object of 10 GB has room for two such namespaces, and this allows 100.
  const countOf = (at: number) => (at < 100 ? 2 ** 50 : 2 ** 32 - 1);
  const usage = Array.from({ length: NAMESPACES_MAX }, (_, at) => ({
    namespace: String(at).padStart(64, "n"),
    keys: countOf(at),
    bytes: countOf(at),
    pinnedBytes: countOf(at),
    evictableBytes: countOf(at),
    evictableKeys: countOf(at),
    recordBytes: countOf(at),
    recordHours: 2 ** 50,
    owner: "o".repeat(OWNER_CHARS_MAX),
  }));
  const expiries = new Array(4).fill([2 ** 42, 2 ** 50]);
  const queue = { namespace: NAMESPACE, group: 15, end: 2 ** 50, forgotten: 2 ** 50, expiries };
  const outcomes = new Array(OUTCOME_QUEUES_MAX + 2 * OUTCOME_GROUPS).fill(queue);
  const changes = new Array(CHANGE_CELLS).fill(2 ** 39);
  const state: StoreState = { ...EMPTY_STORE_STATE, revision: 2 ** 52, clockMs: 2 ** 42, usage, changes, outcomes };

  it.each(ENTRIES)("%s", (_, entry) => {
    const entries = [...until(SNAPSHOT_CHUNK_BYTES_TARGET, entry, entryBytes), WIDEST];
    expect(() => encodeSnapshotChunk({ state, entries, idempotency: [], shardMetadata: [], index: [] })).not.toThrow();
  });

  it.each(RECORDS)("%s", (_, record) => {
    const idempotency = [...until(SNAPSHOT_CHUNK_BYTES_TARGET, record, idempotencyRecordBytes), LARGEST_RECORD];
    expect(() => encodeSnapshotChunk({ state, entries: [], idempotency, shardMetadata: [], index: [] })).not.toThrow();
  });
});

describe("a chunk of a slot that moves fits into an entry of the log:", () => {
  const bytesOf = (rows: readonly Entry[], records: readonly IdempotencyRecord[]): number => {
    const chunk: Mutation = { kind: "import", slot: 1, move: 1, attempt: 1, chunk: 1, rows, removals: [], records };
    return encodeBatch({ stampMs: 2 ** 42, mutations: [chunk] }).byteLength;
  };

  it.each(ENTRIES)("%s", (_, entry) => {
    const rows = [...until(CHUNK_BYTES_TARGET, entry, entryBytes).slice(0, CHUNK_ITEMS_MAX - 1), WIDEST];
    expect(bytesOf(rows, [])).toBeLessThan(ROW_BYTES_MAX);
  });

  it.each(RECORDS)("%s", (_, record) => {
    const records = until(CHUNK_BYTES_TARGET, record, idempotencyRecordBytes).slice(0, CHUNK_ITEMS_MAX - 1);
    expect(bytesOf([], [...records, LARGEST_RECORD])).toBeLessThan(ROW_BYTES_MAX);
  });
});
