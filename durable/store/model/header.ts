// Pure. The header of key mutations, and fields that several mutations, outcomes and records share.

import type { Conditions, VersionMatch } from "../../../common/keys/conditions.ts";
import { parseKey } from "../../../common/keys/keyspace.ts";
import type { Lifetime } from "../../../common/keys/lifetime.ts";
import {
  CONDITION_VERSIONS_MAX,
  CONTENT_TYPE_BYTES_MAX,
  EXPECTED_VALUE_BYTES_MAX,
  FINGERPRINT_BYTES_MAX,
  IDEMPOTENCY_KEY_BYTES_MAX,
  KEY_BYTES_MAX,
  LARGE_VALUE_BYTES_MAX,
  OWNER_CHARS_MAX,
  PARTS_MAX,
  TAGS_MAX,
  TIME_MS_MAX,
  TTL_MS_MAX,
  UPLOAD_CHARS_MAX,
} from "../../../common/keys/limits.ts";
import { isTag, TAG_EXPECTED } from "../../../common/keys/tags.ts";
import { utf8Length } from "../../../common/keys/utf8-length.ts";
import {
  bytes,
  count,
  type Field,
  fieldValue,
  flag,
  isText,
  keyText,
  listOf,
  oneOf,
  optional,
  Row,
  type Schema,
  text,
} from "../schema/fields.ts";
import { isCount } from "../schema/framing.ts";
import type { Idempotency, MutationHeader, Parts, PurgeBarrier, PurgeStep, SlotState } from "./mutation.ts";

/** Maximum number of bytes of an encoded version. */
const VERSION_BYTES = 9;

/** A condition on versions. `any` is encoded as true. */
const versions: Field<VersionMatch> = {
  toWire: (match) => (match === "any" ? true : match),
  fromWire: (name, wire) => (wire === true ? "any" : listOf(count()).fromWire(name, wire)),
  problemOf(name, match) {
    if (match === "any") return undefined;
    if (!Array.isArray(match) || ![...match].every(isCount)) return `${name}: expected "any" or a list of versions`;
    if (match.length <= CONDITION_VERSIONS_MAX) return undefined;
    return `${name}: expected at most ${CONDITION_VERSIONS_MAX} versions, got ${match.length}`;
  },
  bytesOf: (match) => (match === "any" ? 0 : match.length * VERSION_BYTES),
};

export const CONDITIONS: Schema<Conditions> = {
  ifMatch: optional(versions),
  ifNoneMatch: optional(versions),
  ifUnmodifiedSinceMs: optional(count()),
  ifValue: optional(bytes(EXPECTED_VALUE_BYTES_MAX)),
  sourceVersion: optional(count()),
};

/** A stored key. Error messages refer to the user's key, without the namespace prefix. */
export const storedKeyField = keyText((name, stored) => {
  if (!isText(stored)) return `${name}: expected well-formed Unicode text`;
  const key = parseKey(stored)?.key;
  return key === undefined ? `${name}: expected a namespace between its separators` : keyLengthProblem(name, key, 1);
});

export function keyLengthProblem(name: string, key: string, least: number): string | undefined {
  const length = utf8Length(key);
  if (length >= least && length <= KEY_BYTES_MAX) return undefined;
  return `${name}: expected ${least} to ${KEY_BYTES_MAX} bytes of UTF-8, got ${length}`;
}

/** The position of a row. */
export const TARGET = { slot: count(), key: storedKeyField };

export const owner = optional(fieldValue(1, OWNER_CHARS_MAX));
export const requestId = fieldValue(1, IDEMPOTENCY_KEY_BYTES_MAX);

/** Fields that follow slot and key in each mutation of a key. */
export const HEADER_FIELDS: Schema<Omit<MutationHeader, "slot" | "key">> = {
  ...CONDITIONS,
  idempotency: optional(
    new Row<Idempotency>({
      id: requestId,
      fingerprint: fieldValue(1, FINGERPRINT_BYTES_MAX),
      retention: optional(oneOf("kept", "retries")),
    }),
  ),
  owner,
  isEndUser: flag,
};
export const HEADER = new Row<Omit<MutationHeader, "slot" | "key">>(HEADER_FIELDS);

/** The longest time for which a purge may keep fills from storing. */
const BARRIER_MS_MAX = 60_000;

export const PURGE_STEP: Schema<PurgeStep> = {
  barrier: optional(new Row<PurgeBarrier>({ id: requestId, forMs: count(1, BARRIER_MS_MAX) })),
  sparesKept: flag,
};

export const LIFETIME: Schema<Lifetime> = {
  ttlMs: optional(count(0, TTL_MS_MAX)),
  expiresAtMs: optional(count(0, TIME_MS_MAX)),
  staleWhileRevalidateMs: optional(count(0, TTL_MS_MAX)),
  staleIfErrorMs: optional(count(0, TTL_MS_MAX)),
  slidingMs: optional(count(1, TTL_MS_MAX)),
};

/** Validates the combination of lifetime fields. */
export function lifetimeProblem(lifetime: Lifetime): string | undefined {
  const { ttlMs, expiresAtMs, staleWhileRevalidateMs, staleIfErrorMs, slidingMs } = lifetime;
  const hasWindows = staleWhileRevalidateMs !== undefined || staleIfErrorMs !== undefined;
  const isTimed = ttlMs !== undefined || expiresAtMs !== undefined;
  if (hasWindows && !isTimed) return "staleWhileRevalidateMs, staleIfErrorMs: expected a time after which it is stale";
  if (slidingMs !== undefined && (hasWindows || isTimed)) return "slidingMs: expected no other time beside it";
  return undefined;
}

export const contentType = fieldValue(0, CONTENT_TYPE_BYTES_MAX);

export const uploadId = text(
  (value) => value.length <= UPLOAD_CHARS_MAX && /^[0-9a-zA-Z-]+$/.test(value),
  `1 to ${UPLOAD_CHARS_MAX} letters, digits and hyphens`,
);

export const PARTS = new Row<Parts>({
  upload: uploadId,
  count: count(1, PARTS_MAX),
  bytes: count(1, LARGE_VALUE_BYTES_MAX),
});

/** Only the edge converts tags to lower case (common/http/tags.ts), because the result depends on the Unicode version. */
export const tagField = text(isTag, TAG_EXPECTED);
/** Number of bytes for the length in front of each tag. */
const TAG_OVERHEAD_BYTES = 3;

export const TAGS = listOf(tagField, TAGS_MAX, TAG_OVERHEAD_BYTES);

/** Maximum encoded size in bytes of a row of two numbers. */
export const PAIR_BYTES = 20;

export const slotState = oneOf<SlotState>("owned", "copying", "frozen", "moved", "importing", "sealed", "dropped");
