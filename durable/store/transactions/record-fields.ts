// Pure. Encodes the metadata records of transactions.

import { INTENT_BYTES_MAX, TRANSACTION_KEYS_MAX, TRANSACTION_SHARDS_MAX } from "../../../common/keys/limits.ts";
import { boolean, bytes, count, listOf, oneOf, optional, Row } from "../codec/fields.ts";
import { owner, requestId, storedKeyField } from "../codec/header.ts";
import type { AbortRecord, Attempt, CommitRecord, Intent, Participant } from "./records.ts";

/** Maximum number of bytes of a row of two numbers. */
export const PAIR_BYTES = 20;
/** Number of bytes for the length in front of a key. */
const KEY_LENGTH_BYTES = 3;

export const ATTEMPT = new Row<Attempt>({ id: requestId, slot: count(), since: count() });

const participant = new Row<Participant>({ slot: count(), stamp: count() });
export const PARTICIPANTS = listOf(participant, TRANSACTION_SHARDS_MAX, PAIR_BYTES);

export const RECORD_FIELDS = {
  intent: new Row<Intent>({
    kind: oneOf("intent"),
    name: requestId,
    attempt: ATTEMPT,
    slot: count(),
    stamp: count(),
    preparedMs: count(),
    keys: listOf(storedKeyField, TRANSACTION_KEYS_MAX, KEY_LENGTH_BYTES),
    onSuccess: optional(bytes(INTENT_BYTES_MAX)),
    onFailure: optional(bytes(INTENT_BYTES_MAX)),
    owner,
  }),
  record: new Row<CommitRecord>({
    kind: oneOf("record"),
    name: requestId,
    slot: count(),
    succeeded: boolean,
    participants: PARTICIPANTS,
  }),
  aborts: new Row<AbortRecord>({ kind: oneOf("aborts"), name: requestId, revision: count() }),
};
