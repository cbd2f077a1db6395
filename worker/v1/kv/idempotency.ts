// Idempotency-Key makes a retry of a write safe. The store remembers the outcome under the key and this id, with a
// fingerprint of the request. The same id with another fingerprint is a conflict. This file also decides how firmly the
// shard holds each record.

import { type Parsed, parsed, refused } from "../../../common/http/problem.ts";
import { tagsOf } from "../../../common/http/tags.ts";
import { isAnonymousNamespace } from "../../../common/keys/anonymous-namespace.ts";
import { parseKey } from "../../../common/keys/keyspace.ts";
import type { Idempotency, KeyMutation, TransactionOperation } from "../../../durable/wire/commands.ts";
import { actsTwice, encodeBatch, isReadOnly } from "../../../durable/wire/commands.ts";
import { sha256Hex } from "../../auth/scoped-tokens.ts";

/** The longest id. Every write that has an id stores it. A UUID has 36 characters. */
export const IDEMPOTENCY_KEY_CHARS_MAX = 255;

/** 128 bits of a digest, in hexadecimal. */
const REQUEST_ID_CHARS = 32;

const IDEMPOTENCY_KEY = /^[\x21-\x7e]+$/;

export function parseIdempotencyKey(header: string): Parsed<string> {
  if (header.length <= IDEMPOTENCY_KEY_CHARS_MAX && IDEMPOTENCY_KEY.test(header)) return parsed(header);
  return refused(
    "malformed-idempotency-key",
    `Idempotency-Key: expected 1 to ${IDEMPOTENCY_KEY_CHARS_MAX} visible ASCII characters, unique to the request`,
  );
}

/** Whether the caller has generated the request's idempotency keys, only to make its own retries safe. */
export function readIsForRetries(headers: Headers): Parsed<boolean> {
  const header = headers.get("Idempotency-Scope");
  if (header === null || header === "retries") return parsed(header !== null);
  return refused("malformed-idempotency-key", 'Idempotency-Scope: expected "retries", or no such header');
}

/**
 * The record of a key that the application has chosen is kept if a repeat would count or act twice. A lock is no such
 * write, because its lease ends by itself. Visitors of an anonymous namespace must not be able to add kept data.
 */
function retentionOf(mutation: KeyMutation, isForRetries: boolean): Idempotency["retention"] {
  if (isForRetries) return "retries";
  const name = parseKey(mutation.key);
  const isExempt =
    name === undefined ||
    isAnonymousNamespace(name.namespace) ||
    (name.kind === "lock" && mutation.kind !== "transaction");
  return !isExempt && actsTwice(mutation) ? "kept" : undefined;
}

/** Returns the mutation with an idempotency key. `digest`: as in `fingerprintOf`. */
export async function identified<T extends KeyMutation>(
  mutation: T,
  { id, isForRetries }: { readonly id: string; readonly isForRetries: boolean },
  digest?: string | undefined,
): Promise<T> {
  const retention = retentionOf(mutation, isForRetries);
  const fingerprint = await fingerprintOf(mutation, digest);
  return { ...mutation, idempotency: { id, fingerprint, ...(retention && { retention }) } };
}

/**
 * Adds the request's Idempotency-Key, if it has one, to the mutation. For a value in parts, `digest` is the value's
 * digest.
 */
export async function withIdempotency<T extends KeyMutation>(
  mutation: T,
  headers: Headers,
  digest?: string | undefined,
): Promise<Parsed<T>> {
  const header = headers.get("Idempotency-Key");
  if (header === null) return parsed(mutation);
  const id = parseIdempotencyKey(header);
  if (!id.ok) return id;
  const isForRetries = readIsForRetries(headers);
  if (!isForRetries.ok) return isForRetries;
  // A read-only mutation gets no idempotency key. Its remembered outcome would contain the values that were read, so a
  // token that may only read could fill the shard.
  if (isReadOnly(mutation)) return parsed(mutation);
  return parsed(await identified(mutation, { id: id.value, isForRetries: isForRetries.value }, digest));
}

/**
 * The id of a request that makes many changes, such as a purge or an import. Retries with the same Idempotency-Key and
 * `content` get the same id. Without that header, the id is new, and still makes the edge's own retries safe.
 */
export async function requestIdOf(headers: Headers, content: unknown): Promise<Parsed<string>> {
  const header = headers.get("Idempotency-Key");
  if (header === null) return parsed(crypto.randomUUID());
  const key = parseIdempotencyKey(header);
  if (!key.ok) return key;
  const digest = await sha256Hex(JSON.stringify([key.value, content]));
  return parsed(digest.slice(0, REQUEST_ID_CHARS));
}

/**
 * Hashes everything that decides what the write does, as SHA-256 in hexadecimal. For a value in parts, `digest` is the
 * value's digest.
 */
async function fingerprintOf(mutation: KeyMutation, digest?: string | undefined): Promise<string> {
  // The encoding of the log is complete and deterministic, so equal writes have equal bytes. Only the id of an upload
  // differs between retries, so the digest of the value replaces it.
  const comparable =
    mutation.kind === "put" && mutation.parts !== undefined
      ? { ...mutation, parts: { ...mutation.parts, upload: digest ?? "" } }
      : mutation;
  return sha256Hex(encodeBatch({ stampMs: 0, mutations: [{ ...withoutCase(comparable), idempotency: undefined }] }));
}

/** Fingerprints ignore the case of tags, so that a retry also matches a record that format 4 or 5 has stored. */
function withoutCase<M extends KeyMutation | TransactionOperation>(mutation: M): M {
  if (mutation.kind === "put") return { ...mutation, tags: tagsOf(mutation.tags ?? []), hasExactTags: undefined };
  if (mutation.kind !== "transaction") return mutation;
  return {
    ...mutation,
    onSuccess: mutation.onSuccess.map(withoutCase),
    onFailure: mutation.onFailure.map(withoutCase),
  };
}
