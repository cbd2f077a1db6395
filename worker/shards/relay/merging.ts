// Pure. Which reads share a call of a relay, what that call asks for, and what each read gets of its reply.
//
// Invariant: a merged call satisfies each of its callers.

import { shownBytes } from "../../../durable/wire/commands.ts";
import {
  type BatchItem,
  type KeyReads,
  type MergedGet,
  type NearCacheFields,
  type NearCacheReport,
  REPORTED_KEYS_MAX,
} from "../../../durable/wire/protocol.ts";
import { changesSince } from "../../../durable/wire/recent-changes.ts";
import { omits, withCommonOmissions } from "../client/shared-reads.ts";
import type { RelayedRead, Target } from "../relay-protocol.ts";

/** The most keys whose local hits one call reports. If its callers name more, those with the most hits are kept. */
export const SHARED_HITS_MAX = 16 * REPORTED_KEYS_MAX;

interface Reading {
  readonly read: RelayedRead;
  /** Whether an earlier call has reported the read and its local hits. */
  readonly isReported: boolean;
}

/**
 * Names the lane of a read. Bounds within one power of two share a lane, because after its own writes each isolate asks with
 * another bound. A much smaller one would send the whole lane to the leader, and fail it while there is none.
 */
export function laneOf({ shard, level, boundMs = 0, maxStaleMs, balance }: RelayedRead): string {
  return `${shard} ${level} ${Math.ceil(Math.log2(boundMs + 1))} ${maxStaleMs} ${balance}`;
}

/** Returns the batch that serves these reads of one lane. It has each key once, in the order of the reads. */
export function mergedBatch(readings: readonly [Reading, ...Reading[]], awaited: readonly string[]) {
  const byKey = new Map<string, { readonly target: Target; readonly get: MergedGet }>();
  const { level, maxStaleMs, balance } = readings[0].read;
  let { boundMs } = readings[0].read;
  for (const { read, isReported } of readings) {
    const { omitValue, omitValueOfVersions } = read;
    if (boundMs !== undefined) boundMs = Math.min(boundMs, read.boundMs ?? 0);
    for (const target of read.keys) {
      const known = byKey.get(target.key)?.get;
      const own = { omitValue, omitValueOfVersions };
      const omissions = known === undefined ? own : withCommonOmissions<Partial<MergedGet>>(known, own);
      const readers = (known?.readers ?? 0) + Number(!isReported);
      const isSingle = (known === undefined && read.replyBytesMax === undefined) || undefined;
      byKey.set(target.key, { target, get: { ...omissions, readers, isSingle } });
    }
  }
  const isAwaited = new Set(awaited);
  const operations = Array.from(byKey.values(), ({ target: { slot, key } }) => ({ kind: "get", slot, key }) as const);
  const gets = Array.from(byKey, ([key, { get }]) => (isAwaited.has(key) ? { ...get, isAwaited: true as const } : get));
  const report = sharedReport(readings);
  const options = { level, boundMs, balance, merged: { gets, maxStaleMs }, nearCacheOf: report && (() => report) };
  return { operations, options };
}

function sharedReport(readings: readonly Reading[]): NearCacheReport | undefined {
  const sums = new Map<string, number>();
  let since = Number.POSITIVE_INFINITY;
  for (const { read, isReported } of readings) {
    since = Math.min(since, read.nearCache?.since ?? since);
    if (!isReported) for (const [key, reads] of read.nearCache?.hits ?? []) sums.set(key, (sums.get(key) ?? 0) + reads);
  }
  const hits: KeyReads[] = [...sums].sort(([, one], [, other]) => other - one).slice(0, SHARED_HITS_MAX);
  return Number.isFinite(since) ? { since, ...(hits.length > 0 && { hits }) } : undefined;
}

/** Returns the keys that several of the reads name. */
export function sharedKeysOf(readings: readonly Reading[]): ReadonlySet<string> {
  const [lastOf, shared] = [new Map<string, RelayedRead>(), new Set<string>()];
  for (const { read } of readings)
    for (const { key } of read.keys) {
      if ((lastOf.get(key) ?? read) !== read) shared.add(key);
      lastOf.set(key, read);
    }
  return shared;
}

/** Whether the replica has set the item's key apart. */
export function isSetApart(item: BatchItem | undefined): boolean {
  return item?.kind === "not_done" && item.moved === undefined;
}

/**
 * Returns the items that a replica would have given this read alone, and the bytes of their values. Undefined: the merged
 * reply had no space for one of them.
 */
export function itemsOf(read: RelayedRead, found: ReadonlyMap<string, BatchItem | undefined>) {
  const { keys, replyBytesMax = Number.POSITIVE_INFINITY } = read;
  const items: BatchItem[] = [];
  let bytes = 0;
  for (const { key } of keys) {
    const item = found.get(key);
    if (item === undefined || (item.kind === "left_out" && bytes + item.size <= replyBytesMax)) return undefined;
    if (item.kind !== "entry" || item.entry === undefined) {
      items.push(item);
      continue;
    }
    const entry = omits(read, item.entry.version) ? { ...item.entry, value: undefined } : item.entry;
    const fits = bytes + shownBytes(entry) <= replyBytesMax;
    if (fits) bytes += shownBytes(entry);
    items.push(fits ? { kind: "entry", entry } : { kind: "left_out", size: entry.size });
  }
  return { items, bytes };
}

/** The bytes of the read's values, including those that the merged reply has left out. */
export function bytesOf({ keys }: RelayedRead, found: ReadonlyMap<string, BatchItem | undefined>): number {
  return keys.reduce((sum, { key }) => {
    const item = found.get(key);
    return sum + (item?.kind === "left_out" ? item.size : item?.kind === "entry" ? shownBytes(item.entry ?? {}) : 0);
  }, 0);
}

/** Returns what this read has asked for of the fields for near caches. Another caller may have needed a longer list. */
export function nearCacheFieldsOf(
  { nearCache }: RelayedRead,
  { staleMs, changeList }: NearCacheFields,
): NearCacheFields {
  if (nearCache === undefined || changeList === undefined) return { staleMs: undefined, changeList: undefined };
  return { staleMs, changeList: changesSince(changeList, nearCache.since) };
}
