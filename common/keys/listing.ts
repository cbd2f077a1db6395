// Pure. The order of listings. Each shard has an index of its users' keys, sorted by the UTF-8 bytes of the index key:
//
//   namespace \u0001 key
//
// So every listing is one range of the index. The order does not depend on slots or shards, so a position in it stays
// valid through every change of the topology.

import { ALL_NAMESPACES, compareKeys, storedKey, userKey } from "./keyspace.ts";

const SEPARATOR = "\u0001";
/** Sorts after the name of every namespace. */
const AFTER_ALL = "\u007f";

/** The keys that a scan or a count covers. */
export interface Listing {
  /** Name of a namespace, or `ALL_NAMESPACES`, which ignores `prefix`, `start` and `end`. */
  readonly namespace: string;
  readonly prefix: string;
  /** The lowest key, inclusive. */
  readonly start?: string | undefined;
  /** The highest key, exclusive. */
  readonly end?: string | undefined;
  /** Whether the keys come in descending order. */
  readonly reverse?: boolean | undefined;
  /**
   * Where the listing continues. A position is a point between two keys, written as the lowest index key above that
   * point. It can only narrow the listing. Without it, the listing starts at its beginning.
   */
  readonly position?: string | undefined;
  /** Also lists the values that are too stale for a plain read. */
  readonly includesStale?: true | undefined;
}

/** Index keys from `from` (inclusive) to `to` (exclusive). Empty unless `from` sorts before `to`. */
export interface IndexRange {
  readonly from: string;
  readonly to: string;
}

/** The index key of a stored key. Halo's own keys are not indexed. */
export function indexKeyOf(stored: string): string {
  const { namespace, key } = userKey(stored);
  return namespace + SEPARATOR + key;
}

/** Reverses `indexKeyOf`. */
export function storedKeyOf(indexKey: string): string {
  const end = indexKey.indexOf(SEPARATOR);
  return storedKey(indexKey.slice(0, end), indexKey.slice(end + 1));
}

/** The part of the index that is still to be listed. */
export function rangeOf({ namespace, prefix, start, end, reverse, position }: Listing): IndexRange {
  const rest = reverse === true ? { to: position } : { from: position };
  if (namespace === ALL_NAMESPACES) return narrowed({ from: "", to: AFTER_ALL }, rest);
  const base = namespace + SEPARATOR;
  const bounds = { from: base + (start ?? ""), to: end === undefined ? undefined : base + end };
  return narrowed(narrowed({ from: base + prefix, to: successorOfPrefix(base + prefix) }, bounds), rest);
}

export function isInRange(indexKey: string, { from, to }: IndexRange): boolean {
  return compareKeys(indexKey, from) >= 0 && compareKeys(indexKey, to) < 0;
}

/** The position at which a listing continues with this key. */
export function positionBefore(indexKey: string, reverse = false): string {
  return reverse ? keyAfter(indexKey) : indexKey;
}

/** The position at which a listing continues after this key. */
export function positionAfter(indexKey: string, reverse = false): string {
  return positionBefore(indexKey, !reverse);
}

/** Compares two index keys, or two positions, in the order in which a listing reaches them. */
export function compareListed(left: string, right: string, reverse = false): number {
  return reverse ? compareKeys(right, left) : compareKeys(left, right);
}

/** The smallest key that sorts after `key`. */
export function keyAfter(key: string): string {
  return `${key}\u0000`;
}

function narrowed(
  range: IndexRange,
  { from = range.from, to = range.to }: { readonly from?: string | undefined; readonly to?: string | undefined },
): IndexRange {
  return {
    from: compareKeys(from, range.from) > 0 ? from : range.from,
    to: compareKeys(to, range.to) < 0 ? to : range.to,
  };
}

const LAST_CODE_POINT = 0x10ffff;
const BEFORE_SURROGATES = 0xd7ff;
const AFTER_SURROGATES = 0xe000;

/** The smallest text that sorts after every text with this prefix. */
function successorOfPrefix(prefix: string): string {
  const points = Array.from(prefix, (char) => char.codePointAt(0) ?? 0);
  while (points.at(-1) === LAST_CODE_POINT) points.pop();
  const last = points.pop() ?? 0;
  return String.fromCodePoint(...points, last === BEFORE_SURROGATES ? AFTER_SURROGATES : last + 1);
}
