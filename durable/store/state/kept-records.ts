// Pure. The idempotency records that a shard must keep for their whole retention, because a repeat of their write would
// count or act twice. outcome-queues.ts has the others, which give way when they need too much space.
//
// A kept record is an ordinary row with one of Halo's own keys, in the slot and the namespace of its write. So it counts
// as kept data, moves with its slot, and is collected after its expiry, like a lock. No purge or eviction concerns it.

import { recordKey } from "../../../common/keys/keyspace.ts";
import { IDEMPOTENCY_RETENTION_MS } from "../../../common/keys/limits.ts";
import type { Entry, EntryHead, IdempotencyRecord, RowPosition } from "../model/entry.ts";
import type { Idempotency } from "../model/mutation.ts";
import { OUTCOME, type Outcome } from "../model/outcomes.ts";
import { accountedBytes } from "../model/sizes.ts";
import { Row, string } from "../schema/fields.ts";
import { decodeFrame, encodeFrame } from "../schema/framing.ts";

/** What a repeated write is compared with, and answered with. */
export type FirstAnswer = Pick<IdempotencyRecord, "fingerprint" | "outcome">;

/** First byte of a kept record's value. */
const KEPT_RECORD_CODEC_VERSION = 1;
const FIRST_ANSWER = new Row<FirstAnswer>({ fingerprint: string, outcome: OUTCOME });

/** Upper bound of an encoded outcome without its values and content types: a number of NUMBER_CHARS_MAX, and three counts. */
const RESULT_BYTES_MAX = 96;

/** The size that the record of a write will have at most, if its outcome has this many results and returned bytes. */
export function keptRecordBytes(
  key: string,
  { id, fingerprint }: Idempotency,
  results: number,
  returnedBytes: number,
): number {
  const size = fingerprint.length + results * RESULT_BYTES_MAX + returnedBytes;
  return accountedBytes({ key: recordKey(key, id), size, contentType: "" } as EntryHead);
}

/** The row that remembers the outcome of a write. It takes no version of its own: `revision` is the store's. */
export function keptRecordOf(
  { slot, key }: RowPosition,
  { id, fingerprint }: Idempotency,
  outcome: Outcome,
  { revision, clockMs }: { readonly revision: number; readonly clockMs: number },
): Entry {
  return {
    slot,
    key: recordKey(key, id),
    version: revision,
    value: encodeFrame(KEPT_RECORD_CODEC_VERSION, FIRST_ANSWER.toWire({ fingerprint, outcome })),
    contentType: "",
    createdMs: clockMs,
    modifiedMs: clockMs,
    expiresMs: clockMs + IDEMPOTENCY_RETENTION_MS,
  };
}

/** Decodes a row of `keptRecordOf`. Throws UnsupportedFormatError or MalformedBytesError. */
export function firstAnswerOf({ value }: Entry): FirstAnswer {
  return FIRST_ANSWER.fromWire("kept record", decodeFrame("kept record", KEPT_RECORD_CODEC_VERSION, value));
}
