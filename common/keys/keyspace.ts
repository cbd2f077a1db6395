// Pure. Converts users' keys to stored keys and back. All stored keys are in one ordered key space:
//
//   greeting                       a key of the default namespace, unchanged
//   \u0001 sessions \u0001 4711    a key of the namespace `sessions`, which is purged like any prefix
//   \u0001 \u0001 \u0002…          a key of the default namespace that itself starts with one of the two separators
//   \u0002 lock \u0001 …           Halo's own keys: locks, rate limits, parts of large values and kept idempotency records
//
// Halo's own keys have ordinary entries, so checkpoints, snapshots and moves of slots need no code for them.

const NAMESPACE_SEPARATOR = "\u0001";
const SYSTEM_PREFIX = "\u0002";

export const DEFAULT_NAMESPACE = "";
/** The namespace in which the proxy stores responses. */
export const PROXY_NAMESPACE = "proxy";

/** Pattern of a namespace's name. Names are short, and safe in headers, paths and metrics. */
export const NAMESPACE_PATTERN = /^[a-z0-9](?:[a-z0-9._-]{0,62}[a-z0-9])?$/;
export const NAMESPACE_CHARS_MAX = 64;

export type SystemKind = "lock" | "limit" | "part";

/**
 * Maximum number of bytes that a stored key has beyond the user's key: three separators, the longest kind of Halo's own
 * keys, and the namespace.
 */
export const KEY_OVERHEAD_BYTES_MAX = 3 + "limit".length + NAMESPACE_CHARS_MAX;

export function storedKey(namespace: string, key: string): string {
  if (namespace === DEFAULT_NAMESPACE && !startsWithMark(key)) return key;
  return `${NAMESPACE_SEPARATOR}${namespace}${NAMESPACE_SEPARATOR}${key}`;
}

/** Splits a stored key into namespace and user's key. Not for Halo's own keys. */
export function userKey(stored: string): { readonly namespace: string; readonly key: string } {
  if (stored.charCodeAt(0) !== 1) return { namespace: DEFAULT_NAMESPACE, key: stored };
  const end = stored.indexOf(NAMESPACE_SEPARATOR, 1);
  return { namespace: stored.slice(1, end), key: stored.slice(end + 1) };
}

/** The name that the user gave to a value, a lock or a rate limit: the stored key without kind and namespace. */
export function nameOf(stored: string): string {
  return userKey(isSystemKey(stored) ? stored.slice(stored.indexOf(NAMESPACE_SEPARATOR)) : stored).key;
}

const NAMED_KINDS: ReadonlySet<string> = new Set<KeyName["kind"]>(["lock", "limit"]);

export interface KeyName {
  readonly kind: "value" | Exclude<SystemKind, "part">;
  readonly namespace: string;
  readonly key: string;
}

/** Reverses `storedKey` and `systemKey`. Returns undefined if neither of them can have produced `stored`. */
export function parseKey(stored: string): KeyName | undefined {
  const first = stored.charAt(0);
  if (first !== NAMESPACE_SEPARATOR && first !== SYSTEM_PREFIX)
    return { kind: "value", namespace: DEFAULT_NAMESPACE, key: stored };
  const kindEnd = first === SYSTEM_PREFIX ? stored.indexOf(NAMESPACE_SEPARATOR, 1) : 0;
  const kind = first === SYSTEM_PREFIX ? stored.slice(1, kindEnd) : "value";
  if (kindEnd < 0 || (first === SYSTEM_PREFIX && !NAMED_KINDS.has(kind))) return undefined;
  const end = stored.indexOf(NAMESPACE_SEPARATOR, kindEnd + 1);
  if (end < 0) return undefined;
  const namespace = stored.slice(kindEnd + 1, end);
  const key = stored.slice(end + 1);
  return parseNamed(kind as KeyName["kind"], namespace, key);
}

function parseNamed(kind: KeyName["kind"], namespace: string, key: string): KeyName | undefined {
  if (namespace !== DEFAULT_NAMESPACE) return NAMESPACE_PATTERN.test(namespace) ? { kind, namespace, key } : undefined;
  // Keys of the default namespace are escaped only if they start with a mark, so that each key has one stored form.
  return kind === "value" && !startsWithMark(key) ? undefined : { kind, namespace, key };
}

/** The namespace of a stored key. Not for Halo's own keys. */
export function namespaceOf(stored: string): string {
  if (stored.charCodeAt(0) !== 1) return DEFAULT_NAMESPACE;
  return stored.slice(1, stored.indexOf(NAMESPACE_SEPARATOR, 1));
}

export function isSystemKey(stored: string): boolean {
  return stored.charCodeAt(0) === 2;
}

const PINNED_PREFIXES = ["lock", "limit"].map((kind) => `${SYSTEM_PREFIX}${kind}${NAMESPACE_SEPARATOR}`);

/** Whether the key belongs to a lock or a rate limit. A full shard never evicts these. */
export function isPinnedKey(stored: string): boolean {
  return isSystemKey(stored) && PINNED_PREFIXES.some((prefix) => stored.startsWith(prefix));
}

/** The namespace towards whose quota a row counts. */
export function chargedNamespaceOf(stored: string): string {
  if (!isSystemKey(stored)) return namespaceOf(stored);
  return namespaceOf(parsePartKey(stored)?.key ?? stored.slice(stored.indexOf(NAMESPACE_SEPARATOR)));
}

/** The stored key of a lock or a rate limit. Never equal to a user's stored key. */
export function systemKey(kind: Exclude<SystemKind, "part">, namespace: string, name: string): string {
  return `${SYSTEM_PREFIX}${kind}${NAMESPACE_SEPARATOR}${namespace}${NAMESPACE_SEPARATOR}${name}`;
}

/**
 * Returns the stored key of a rate limit's counter. `key` is the limit's name as a stored key. The counter is in the
 * same slot as `key`.
 */
export function limitKey({
  key,
  limit,
  windowMs,
  algorithm,
}: {
  readonly key: string;
  readonly limit: number;
  readonly windowMs: number;
  readonly algorithm: string;
}): string {
  return `${key}${NAMESPACE_SEPARATOR}${limit} ${windowMs} ${algorithm}`;
}

/**
 * The stored key of a part of a large value. It shares the slot of `key`. `upload`: tells several uploads for the same
 * key apart.
 */
export function partKey(key: string, upload: string, part: number): string {
  return `${SYSTEM_PREFIX}part${NAMESPACE_SEPARATOR}${upload}${NAMESPACE_SEPARATOR}${part}${NAMESPACE_SEPARATOR}${key}`;
}

const RECORD_PREFIX = `${SYSTEM_PREFIX}record${NAMESPACE_SEPARATOR}`;

/**
 * The stored key of the kept idempotency record for a write of `key`. It shares the slot of `key`. An id has no control
 * characters, so two records never have the same key.
 */
export function recordKey(key: string, id: string): string {
  return `${RECORD_PREFIX}${chargedNamespaceOf(key)}${NAMESPACE_SEPARATOR}${id}${NAMESPACE_SEPARATOR}${key}`;
}

export function isRecordKey(stored: string): boolean {
  return isSystemKey(stored) && stored.startsWith(RECORD_PREFIX);
}

export interface PartName {
  readonly key: string;
  readonly upload: string;
  readonly part: number;
}

/** Splits the stored key of a large value's part. Returns undefined for any other key. */
export function parsePartKey(stored: string): PartName | undefined {
  const start = `${SYSTEM_PREFIX}part${NAMESPACE_SEPARATOR}`;
  if (!stored.startsWith(start)) return undefined;
  const uploadEnd = stored.indexOf(NAMESPACE_SEPARATOR, start.length);
  const partEnd = stored.indexOf(NAMESPACE_SEPARATOR, uploadEnd + 1);
  return {
    upload: stored.slice(start.length, uploadEnd),
    part: Number(stored.slice(uploadEnd + 1, partEnd)),
    key: stored.slice(partEnd + 1),
  };
}

/** Stands for all namespaces. Not a valid name for a namespace. */
export const ALL_NAMESPACES = "*";

const SURROGATES_FIRST = 0xd800;
const SURROGATES_LAST = 0xdfff;

function startsWithMark(key: string): boolean {
  const first = key.charCodeAt(0);
  return first === 1 || first === 2;
}

/**
 * Compares keys in the order of their UTF-8 bytes, which is also the order of code points and of SQLite. JavaScript's
 * `<` compares UTF-16 units, and sorts U+FFFF after U+10000.
 */
export function compareKeys(left: string, right: string): number {
  const length = Math.min(left.length, right.length);
  for (let at = 0; at < length; at++) {
    const a = left.charCodeAt(at);
    const b = right.charCodeAt(at);
    if (a === b) continue;
    // A surrogate stands for a code point above all those that need no surrogates.
    if (isSurrogate(a) !== isSurrogate(b)) return isSurrogate(a) ? 1 : -1;
    return a - b;
  }
  return left.length - right.length;
}

function isSurrogate(unit: number): boolean {
  return unit >= SURROGATES_FIRST && unit <= SURROGATES_LAST;
}
