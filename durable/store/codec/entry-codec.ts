// Pure. Encodes the rows of the store: entries, idempotency records and metadata records. Checkpoints, snapshots and
// slot moves use these encodings.

import { INTENT_BYTES_MAX, TRANSACTION_KEYS_MAX } from "../../../common/keys/limits.ts";
import type {
  Entry,
  EntryExtras,
  EntryHead,
  IdempotencyRecord,
  MetadataRecord,
  RepeatedPurge,
  SoftPurge,
} from "../model/entry.ts";
import { owner, PAIR_BYTES, PARTS, requestId, slotState, storedKeyField, TAGS } from "../model/header.ts";
import { OUTCOME } from "../model/outcomes.ts";
import type { Attempt, Participant } from "../model/transaction-records.ts";
import {
  boolean,
  bytes,
  count,
  type Field,
  flag,
  listOf,
  malformed,
  optional,
  Row,
  type Schema,
  string,
  union,
} from "../schema/fields.ts";
import { decodeFrame, encodeFrame } from "../schema/framing.ts";
import { isSlotBitmap } from "../state/slots.ts";

/** First byte of encoded extras and metadata records. */
const ENTRY_CODEC_VERSION = 1;

export const EXTRAS = new Row<EntryExtras>({
  staleMs: optional(count()),
  staleWhileRevalidateMs: optional(count()),
  staleIfErrorMs: optional(count()),
  slidingMs: optional(count()),
  metadata: optional(string),
  tags: optional(TAGS),
  sourceVersion: optional(count()),
  parts: optional(PARTS),
  purgedMs: optional(count()),
  purgeRevision: optional(count()),
  isEvictable: flag,
  hasExactTags: flag,
});

export const ENTRY = new Row<Entry>({
  slot: count(),
  key: string,
  version: count(),
  value: bytes(),
  contentType: string,
  createdMs: count(),
  modifiedMs: count(),
  expiresMs: optional(count()),
  extras: optional(EXTRAS),
});

export const ENTRY_HEAD = new Row<EntryHead>({
  slot: count(),
  key: string,
  version: count(),
  size: count(),
  contentType: string,
  createdMs: count(),
  modifiedMs: count(),
  expiresMs: optional(count()),
  extras: optional(EXTRAS),
});

export const IDEMPOTENCY_RECORD = new Row<IdempotencyRecord>({
  slot: count(),
  key: string,
  id: string,
  fingerprint: string,
  outcome: OUTCOME,
  expiresMs: count(),
  sequence: count(),
  group: count(),
  isShared: flag,
});

export const slotBitmapField: Field<Uint8Array> = {
  ...bytes(),
  fromWire: (name, wire) => (isSlotBitmap(wire) ? new Uint8Array(wire) : malformed(name, "a bitmap of all slots")),
};

export const ATTEMPT = new Row<Attempt>({ id: requestId, slot: count(), since: count() });
const participant = new Row<Participant>({ slot: count(), stamp: count() });
export const PARTICIPANTS = listOf(participant, TRANSACTION_KEYS_MAX, PAIR_BYTES);

/** A variant whose fields are checked against the type of the metadata record. */
function record<Kind extends MetadataRecord["kind"]>(
  name: Kind,
  fields: Schema<Omit<MetadataRecord & { kind: Kind }, "kind">>,
) {
  return { name, layout: new Row(fields) };
}

const repeats = optional(
  listOf(
    new Row<RepeatedPurge>({
      since: optional(count()),
      revision: count(),
      softMs: optional(count()),
      sparesKept: flag,
    }),
  ),
);
const earlierSoft = optional(listOf(new Row<SoftPurge>({ revision: count(), softMs: count() })));
const TOMBSTONE = {
  name: string,
  hardRevision: count(),
  softRevision: count(),
  softMs: count(),
  owner,
  repeats,
  earlierSoft,
  lowerName: optional(string),
};
const COMMIT = record("record", { name: requestId, slot: count(), succeeded: boolean, participants: PARTICIPANTS });

/** The metadata records by their stored number. Numbers are never reused. */
const RECORDS = {
  0: record("tag", TOMBSTONE),
  1: record("prefix", TOMBSTONE),
  2: record("namespace", TOMBSTONE),
  3: record("bootstrap", { name: string, slots: slotBitmapField }),
  4: record("slot", {
    name: string,
    slot: count(),
    state: slotState,
    since: count(),
    move: count(),
    attempt: count(),
    peer: count(),
    base: count(),
    chunks: count(),
    rows: count(),
    digest: count(),
    revision: count(),
  }),
  6: record("intent", {
    name: requestId,
    attempt: ATTEMPT,
    slot: count(),
    stamp: count(),
    preparedMs: count(),
    keys: listOf(storedKeyField, TRANSACTION_KEYS_MAX),
    onSuccess: optional(bytes(INTENT_BYTES_MAX)),
    onFailure: optional(bytes(INTENT_BYTES_MAX)),
    owner,
  }),
  7: COMMIT,
  8: record("aborts", { name: string, revision: count() }),
};

export const METADATA_RECORD = union("kind", RECORDS);
/** Encodes a commit record for the log of the shard that takes over the record's slot. */
export const COMMIT_RECORD = union("kind", { 0: COMMIT });

export function encodeExtras(extras: EntryExtras): Uint8Array {
  return encodeFrame(ENTRY_CODEC_VERSION, EXTRAS.toWire(extras));
}

export function encodeMetadataRecord(metadataRecord: MetadataRecord): Uint8Array {
  return encodeFrame(ENTRY_CODEC_VERSION, METADATA_RECORD.toWire(metadataRecord));
}

/** Decodes a metadata record. Throws UnsupportedFormatError or MalformedBytesError. */
export function decodeMetadataRecord(encoded: Uint8Array): MetadataRecord {
  return METADATA_RECORD.fromWire("metadata record", decodeFrame("metadata record", ENTRY_CODEC_VERSION, encoded));
}
