// Finds the limit that has no space for a write: the budget, a quota, the share of locks and rate limits, or the share of
// end users. It changes nothing, and admission.ts decides what the caller is told. Platform-free.
//
// Writes in flight count towards quotas and towards the share of end users. So the shard can exceed its budget by what
// the queues hold, which is limited. Some of the application's writes may also exceed a limit: see reserve.ts.

import { isAnonymousNamespace } from "../../../common/keys/anonymous-namespace.ts";
import {
  END_USER_PINNED_SHARE,
  END_USER_SHARE,
  END_USER_SHORTENING_SHARE,
  PINNED_SHARE,
} from "../../../common/keys/budget.ts";
import { chargedNamespaceOf, isPinnedKey, isRecordKey } from "../../../common/keys/keyspace.ts";
import type { Growth } from "../../store/commands/command.ts";
import type { Store } from "../../store/store.ts";
import type { Ports } from "../host/replica-options.ts";
import type { KeptData } from "./kept-data.ts";
import type { Occupancy } from "./occupancy.ts";
import type { OpenUploads } from "./open-uploads.ts";
import { type Added, lackBeyondReserve } from "./reserve.ts";
import { isFullOfRecords } from "./storage-limits.ts";

/** The kept idempotency records below a limit that has refused a write. */
export interface RecordsCause {
  /** Whether the write would fit if values were removed instead. */
  readonly mayFreeValues: boolean;
  /** A time by which some of the records have expired. Absent: there are none, and only the write's own does not fit. */
  readonly returnsMs?: number | undefined;
}

/** The write would exceed a limit until values are evicted. */
export interface EvictableShortage {
  readonly kind: "evictable";
  /** The namespace whose quota is the limit. Absent: the budget. */
  readonly namespace?: string | undefined;
  readonly addedBytes: number;
  /** How far the write would exceed the limit. */
  readonly missingBytes: number;
  /** Whether the write leaves a row that this limit cannot evict. */
  readonly isKeptWrite: boolean;
}

/** The write would exceed a limit even if all evictable values were gone. */
export interface KeptShortage {
  readonly kind: "kept";
  readonly limit: "budget" | "quota" | "pinned" | "volume";
  /** The namespace whose quota or share is the limit. */
  readonly namespace?: string | undefined;
  /** Whether only the share of end users is used up. */
  readonly isEndUsers?: boolean | undefined;
  /** Whether the write alone is larger than the quota. */
  readonly isOversized?: boolean | undefined;
  /** Whether the write's kept idempotency record finds no space. */
  readonly isForRecord?: boolean | undefined;
  /** How many bytes of values would have to go. Infinite if that is unknown, or would not help. */
  readonly missingBytes: number;
}

export type Shortage = EvictableShortage | KeptShortage;

interface ShortagesDeps extends Ports<"volumeShare"> {
  readonly store: Store;
  readonly kept: KeptData;
  readonly occupancy: Occupancy;
  readonly uploads: OpenUploads;
  readonly budgetBytes: number;
}

const UNKNOWN = Number.POSITIVE_INFINITY;

export class Shortages {
  readonly #deps: ShortagesDeps;

  constructor(deps: ShortagesDeps) {
    this.#deps = deps;
  }

  /** Returns each limit that the rows would exceed. Only writes that add bytes can do that. */
  of(growths: readonly Growth[], isEndUser = false): Shortage[] {
    const { kept } = this.#deps;
    const found: (Shortage | undefined)[] = [];
    let addedInAll = 0;
    for (const [namespace, own] of byNamespace(growths)) {
      const added = own.map((growth) => kept.addedBytes(growth));
      const pinnedBytes = sumOf(added.filter((_, at) => isPinnedKey(own[at]?.key ?? "")));
      found.push(this.#pinned(namespace, pinnedBytes), this.#quota(namespace, own, sumOf(added), isEndUser));
      addedInAll += sumOf(added);
    }
    return [...found, this.#budget(growths, addedInAll, isEndUser)].filter((shortage) => shortage !== undefined);
  }

  /**
   * Returns the limit of which the rows would make kept data fill more than END_USER_SHARE. Anonymous namespaces evict
   * for their own quotas instead.
   */
  ofEndUser(growths: readonly Growth[]): KeptShortage | undefined {
    const { budgetBytes, kept, occupancy, ports, store } = this.#deps;
    const { usage } = store;
    const { reserved } = occupancy;
    const named = growths.filter(({ key }) => !isAnonymousNamespace(chargedNamespaceOf(key)));
    const ofShare = { kind: "kept", isEndUsers: true, isForRecord: hasRecord(named) } as const;
    for (const [namespace, own] of byNamespace(named)) {
      const held = () => kept.bytesIn(namespace) + reserved.of(namespace);
      const { bytes, pinnedBytes } = usage.of(namespace);
      const missingBytes = this.#aboveShare(own, occupancy.quota(namespace), { namespace, bytes, pinnedBytes, held });
      if (missingBytes > 0) return { ...ofShare, limit: "quota", namespace, missingBytes };
    }
    const counts = { bytes: usage.bytes, pinnedBytes: usage.pinnedBytes, held: () => kept.bytes + reserved.total };
    const missingBytes = this.#aboveShare(named, budgetBytes, counts);
    if (missingBytes > 0) return { ...ofShare, limit: "budget", missingBytes };
    const volumeShare = ports.volumeShare?.() ?? 0;
    if (volumeShare < END_USER_SHARE) return undefined;
    // Keys are spread evenly, so the volume has the same mix of data as this shard, which has its part of the space.
    const missingOnVolume = this.#aboveShare(named, usage.bytes / volumeShare, counts);
    if (missingOnVolume > 0) return { ...ofShare, limit: "volume", missingBytes: missingOnVolume };
    return undefined;
  }

  /** Returns what kept idempotency records have to do with the shortage, or undefined if they hardly matter. */
  recordsCause({ limit, namespace, isForRecord, missingBytes }: KeptShortage, nowMs: number): RecordsCause | undefined {
    if (limit === "pinned") return undefined;
    const { budgetBytes, occupancy, store } = this.#deps;
    const limitBytes = namespace === undefined ? budgetBytes : occupancy.quota(namespace);
    const held = occupancy.held(namespace);
    const { keptBytes, pinnedBytes, recordBytes } = held;
    const valueBytes = keptBytes - pinnedBytes - recordBytes;
    const needsExpiry = missingBytes > valueBytes && missingBytes <= valueBytes + recordBytes;
    if (isForRecord !== true && !needsExpiry && recordBytes <= valueBytes) return undefined;
    return {
      mayFreeValues: !needsExpiry && !isFullOfRecords(held, limitBytes),
      returnsMs: recordBytes === 0 ? undefined : store.usage.recordExpiryMs(namespace, nowMs),
    };
  }

  /** Returns by how many bytes the rows would make kept data exceed the end users' share of a limit, or 0. */
  #aboveShare(growths: readonly Growth[], limitBytes: number, counts: ShareCounts): number {
    const { kept, occupancy, uploads } = this.#deps;
    const shareBytes = limitBytes * END_USER_SHARE;
    // Reads no row while even the upper bound fits.
    const inFlight = occupancy.reserved.total + kept.evictableInFlight.total;
    const bound = counts.bytes + inFlight + sumOf(growths.map(({ rowBytes }) => rowBytes));
    if (bound <= shareBytes) return 0;
    // Locks and rate limits go on beyond the share while they are too few to use up the application's reserve.
    const countsPinned = counts.pinnedBytes > limitBytes * END_USER_PINNED_SHARE;
    const counted = growths.filter(({ key }) => countsPinned || !isPinnedKey(key));
    const addedBytes = sumOf(counted.map((growth) => kept.addedKeptBytes(growth, "budget")));
    if (addedBytes === 0) return 0;
    const isShortening = counted.every((growth) => kept.purposeOf(growth, "budget") === "shortening");
    const bytes = counts.held() + addedBytes;
    const aboveShortening = bytes - limitBytes * END_USER_SHORTENING_SHARE;
    if (isShortening) return Math.max(0, aboveShortening);
    // As in reserve.ts, the parts that shorten a value take no space from records, locks and rate limits.
    const addsValues = counted.some(
      (growth) => !isRecordKey(growth.key) && !isPinnedKey(growth.key) && kept.addedKeptBytes(growth, "budget") > 0,
    );
    if (addsValues) return Math.max(0, bytes - shareBytes);
    const lastingBytes = bytes - uploads.shorteningBytes(counts.namespace);
    return Math.max(0, lastingBytes - shareBytes, Math.min(bytes - shareBytes, aboveShortening));
  }

  /** A namespace may hold only as much of PINNED_SHARE as stays free (as in shares.ts). */
  #pinned(namespace: string, addedBytes: number): Shortage | undefined {
    if (addedBytes === 0) return undefined;
    const { budgetBytes, occupancy, store } = this.#deps;
    const freeBytes = budgetBytes * PINNED_SHARE - store.usage.pinnedBytes - addedBytes;
    // An anonymous namespace keeps space for values, because only they can be evicted for the next visitor.
    const ownBytesMax = isAnonymousNamespace(namespace) ? occupancy.rowQuota(namespace) * PINNED_SHARE : freeBytes;
    if (store.usage.of(namespace).pinnedBytes + addedBytes <= Math.min(freeBytes, ownBytesMax)) return undefined;
    return { kind: "kept", limit: "pinned", namespace, missingBytes: UNKNOWN };
  }

  #quota(namespace: string, growths: readonly Growth[], addedBytes: number, isEndUser: boolean): Shortage | undefined {
    const { kept, occupancy, store } = this.#deps;
    const { bytes } = store.usage.of(namespace);
    const missingBytes = bytes + occupancy.reserved.of(namespace) + addedBytes - occupancy.rowQuota(namespace);
    if (addedBytes === 0 || missingBytes <= 0) return undefined;
    const evictableBytes = bytes - kept.bytesIn(namespace);
    // A row that replaces another adds only the difference. No eviction makes it fit if it is too large by itself.
    const writtenBytes = growths.reduce((most, { rowBytes }) => Math.max(most, rowBytes), addedBytes);
    const excessBytes = writtenBytes - occupancy.quota(namespace);
    const lackingBytes = Math.max(missingBytes - evictableBytes, excessBytes);
    if (lackingBytes > 0) {
      const full = { limit: "quota", namespace, missingBytes: lackingBytes, isOversized: excessBytes > 0 } as const;
      return this.#ofKept(growths, full, isEndUser);
    }
    const isKeptWrite = growths.some((growth) => kept.isKeptWrite(growth, "quota"));
    return { kind: "evictable", namespace, addedBytes, missingBytes, isKeptWrite };
  }

  /** Uses the counters to tell whether eviction can help. A pass over the rows of a large shard would take minutes. */
  #budget(growths: readonly Growth[], addedBytes: number, isEndUser: boolean): Shortage | undefined {
    const { budgetBytes, kept, occupancy } = this.#deps;
    const missingBytes = occupancy.usedBytes + addedBytes - budgetBytes;
    if (addedBytes === 0 || missingBytes <= 0) return undefined;
    const { evictableBytes } = kept;
    if (missingBytes > evictableBytes)
      return this.#ofKept(growths, { limit: "budget", missingBytes: missingBytes - evictableBytes }, isEndUser);
    const isKeptWrite = growths.some((growth) => kept.isKeptWrite(growth, "budget"));
    return { kind: "evictable", addedBytes, missingBytes, isKeptWrite };
  }

  /** Returns the shortage of a limit that is full of kept data, unless the reserve covers the write. */
  #ofKept(growths: readonly Growth[], full: FullLimit, isEndUser: boolean): KeptShortage | undefined {
    if (isEndUser) return { kind: "kept", ...full, isForRecord: hasRecord(growths) };
    const { budgetBytes, kept, occupancy, uploads } = this.#deps;
    const { limit, namespace, missingBytes } = full;
    const added = { data: 0, record: 0, pinned: 0, counter: 0, shortening: 0 } satisfies Added;
    for (const growth of growths) added[kept.purposeOf(growth, limit)] += kept.addedBytes(growth);
    const limitBytes = namespace === undefined ? budgetBytes : occupancy.quota(namespace);
    const held = occupancy.held(namespace);
    const isAnonymous = limit === "budget" && growths.some(({ key }) => isAnonymousNamespace(chargedNamespaceOf(key)));
    const shorteningBytes = uploads.shorteningBytes(namespace);
    const lack = lackBeyondReserve(added, missingBytes, limitBytes, { ...held, shorteningBytes, isAnonymous });
    return lack && { kind: "kept", ...full, missingBytes: lack.missingBytes, isForRecord: lack.purpose === "record" };
  }
}

interface FullLimit extends Pick<KeptShortage, "namespace" | "missingBytes" | "isOversized"> {
  readonly limit: "budget" | "quota";
}

/** The data below one limit. */
interface ShareCounts {
  /** The namespace whose quota is the limit. */
  readonly namespace?: string | undefined;
  readonly bytes: number;
  readonly pinnedBytes: number;
  /** Counts the kept bytes, with those of writes in flight. */
  readonly held: () => number;
}

function byNamespace(growths: readonly Growth[]): Map<string, Growth[]> {
  return Map.groupBy(growths, ({ key }) => chargedNamespaceOf(key));
}

function hasRecord(growths: readonly Growth[]): boolean {
  return growths.some(({ key }) => isRecordKey(key));
}

function sumOf(numbers: readonly number[]): number {
  return numbers.reduce((sum, number) => sum + number, 0);
}
