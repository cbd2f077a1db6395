// The near cache: a shard client that caches the replies for hot keys in this isolate. The replicas say which keys are
// hot. An entry answers only reads below `strong`, and only while serving.ts allows it.
//
//   read ──▶ hot? ──no──▶ shard ──"it is hot"──▶ mark the key as hot
//             │yes
//             ├─ this isolate has an entry that may answer: return it
//             ├─ another request is fetching the entry: poll for it
//             └─ otherwise fetch it: from the data centre's cache, or from the less busy of two replicas
//
// A write through this isolate invalidates the entries of its keys. No later entry here has the value from before that
// write, although a follower may. The exception is a slot that has since returned to a former owner, whose follower has
// applied neither move.

import { LruCache } from "../../common/lru-cache.ts";
import { pause } from "../../common/time/in-time.ts";
import { LatencyEstimator } from "../../common/time/latency-estimator.ts";
import { operationsOf } from "../../durable/wire/commands.ts";
import type { HotHint, ReadOk, ServedBy } from "../../durable/wire/protocol.ts";
import type { BalancePolicy } from "../../routing/balancing/balance-policy.ts";
import type { CallCounts } from "../shards/call-counts.ts";
import type { ClientRead, ReadResult, ShardClient } from "../shards/operations.ts";
import type { Timers } from "../shards/ports.ts";
import type { TopologyHolder } from "../shards/topology-holder.ts";
import { mayServe, type NearCacheOrigin, SHARED_SKEW_MS } from "./serving.ts";

/** The maximum number of bytes of entries in one isolate, whose many requests share 128 MB of memory. */
export const NEAR_CACHE_BYTES_MAX = 8 * 1024 * 1024;
/**
 * The largest value to keep. A larger one would displace many others, and sending it again costs less than keeping it.
 */
export const NEAR_CACHE_VALUE_BYTES_MAX = 256 * 1024;
/** The maximum number of keys that this isolate remembers as hot. */
export const HOT_KEYS_MAX = 1_024;
/** How long a key stays hot in this isolate after a replica has last called it hot. */
export const HOT_KEY_MS = 2_000;
/**
 * The shortest time for which a read waits while another request fetches the entry. After that, it asks a replica
 * itself, because the other request may have ended, and its fetch with it. If answers take longer, the read waits
 * longer.
 */
export const JOIN_WAIT_MS = 250;
/**
 * The first polling interval of a read that waits for an entry. It doubles up to JOIN_POLL_MS_MAX.
 */
const JOIN_POLL_MS = 2;
const JOIN_POLL_MS_MAX = 32;
/** The estimated memory of an entry, apart from its key and value. */
const ENTRY_OVERHEAD_BYTES = 1_024;
/**
 * The balance policy for hot keys. The default policy would send all their reads to the nearest replica, and overload
 * it.
 */
const HOT_BALANCE: BalancePolicy = "p2c";

export interface NearCacheEntry extends NearCacheOrigin {
  readonly answer: ReadOk;
}

/** Entries that the isolates of one data centre share. If this cache fails, the read asks a replica. */
export interface SharedNearCache {
  get(key: string): Promise<NearCacheEntry | undefined>;
  /** Resolves when the entry is stored. Callers need not wait for that. */
  put(key: string, cached: NearCacheEntry): Promise<void>;
  delete(key: string): Promise<void>;
}

export interface NearClientDeps {
  readonly topology: TopologyHolder;
  readonly timers: Timers;
  now(): number;
  /** The entries of the data centre. Absent: entries stay in this isolate. */
  readonly shared?: SharedNearCache | undefined;
  /** Keeps the work going after the request has been answered. */
  background(work: Promise<unknown>): void;
  /** Counts answers from entries, for the metrics; absent: they are not exported. */
  readonly counts?: Pick<CallCounts, "nearCacheHits"> | undefined;
  /** The greatest age at which an entry answers `eventual` reads. At most `NEAR_CACHE_AGE_MS_MAX`. */
  readonly eventualMs: number;
  /** This home's share of NEAR_CACHE_BYTES_MAX. Default: 1. */
  readonly memoryShare?: number | undefined;
}

/** The highest log index of a shard that was acknowledged to this isolate, and the event of that acknowledgement. */
interface Written {
  readonly index: number;
  readonly event: number;
}

interface HotKey {
  untilMs: number;
  /**
   * Entries from reads that began at this time or earlier are not served, because the key may have been written since.
   */
  invalidatedMs: number;
  /** By shard: this isolate's last write when the entries were invalidated. */
  written: ReadonlyMap<number, Written>;
  /** The number of reads that entries have answered since the last call to a replica. The next call reports it. */
  served: number;
  /** Whether the value is too large to keep, or not the same for all readers. */
  isUncacheable: boolean;
  /** The time at which a request began to fetch an entry. Undefined: no request is fetching one. */
  fetchingSinceMs: number | undefined;
}

export function createNearClient(client: ShardClient, deps: NearClientDeps): ShardClient {
  const near = new NearReads(client, deps);
  return {
    ...client,
    read: (read) => (read.level === "strong" ? client.read(read) : near.read(read)),
    async write(mutation, options) {
      const operations = mutation.kind === "transaction" ? operationsOf(mutation) : [mutation];
      const began = near.nextEvent();
      try {
        const result = await client.write(mutation, options);
        if (result.status === "ok") near.noteWritten(result.from, began);
        return result;
      } finally {
        for (const { kind, key } of operations) if (kind !== "get") near.invalidate(key);
      }
    },
    async batch(operations, options) {
      const written = operations.filter(({ kind }) => kind !== "get");
      const began = near.nextEvent();
      try {
        const result = await client.batch(operations, options);
        if (written.length > 0) for (const from of result.from) near.noteWritten(from, began);
        return result;
      } finally {
        for (const { key } of written) near.invalidate(key);
      }
    },
    async purge(...request) {
      const began = near.nextEvent();
      try {
        const shards = await client.purge(...request);
        for (const { result } of shards) if (result.status === "ok") near.noteWritten(result.from, began);
        return shards;
      } finally {
        near.invalidateAll();
      }
    },
  };
}

class NearReads {
  readonly #client: ShardClient;
  readonly #deps: NearClientDeps;
  readonly #entries: LruCache<string, NearCacheEntry>;
  readonly #hotKeys = new LruCache<string, HotKey>(HOT_KEYS_MAX);
  /** By shard. */
  readonly #written = new Map<number, Written>();
  #events = 0;
  /** How long replicas take to answer reads of hot keys. */
  readonly #latency = new LatencyEstimator(JOIN_WAIT_MS, 0);
  /** Entries from reads that began at this time or earlier are not served, whatever their key. */
  #allInvalidatedMs = Number.NEGATIVE_INFINITY;

  constructor(client: ShardClient, deps: NearClientDeps) {
    this.#client = client;
    this.#deps = deps;
    this.#entries = new LruCache(
      Math.floor((deps.memoryShare ?? 1) * NEAR_CACHE_BYTES_MAX),
      ({ answer }, key) => (answer.entry?.size ?? 0) + 2 * key.length + ENTRY_OVERHEAD_BYTES,
    );
  }

  async read(read: ClientRead): Promise<ReadResult> {
    const beganMs = this.#deps.now();
    const hotKey = this.#hotKeys.get(read.key);
    if (hotKey === undefined || beganMs >= hotKey.untilMs) return this.#ask(read, undefined);
    if (hotKey.isUncacheable || !isPlain(read)) return this.#ask(read, hotKey);
    return this.#fromCache(read, hotKey, beganMs) ?? this.#fetchOrJoin(read, hotKey, beganMs);
  }

  /** Fetches an entry, or waits for the request that is already fetching one. */
  async #fetchOrJoin(read: ClientRead, hotKey: HotKey, beganMs: number): Promise<ReadResult> {
    const waitMs = this.#latency.timeoutMs(beganMs);
    for (let pollMs = JOIN_POLL_MS, nowMs = beganMs; ; pollMs = Math.min(2 * pollMs, JOIN_POLL_MS_MAX)) {
      if (hotKey.fetchingSinceMs === undefined || nowMs - hotKey.fetchingSinceMs >= waitMs)
        return this.#fetchForAll(read, hotKey);
      if (nowMs - beganMs >= waitMs) return this.#ask(read, hotKey);
      // Each request has a timer of its own: a promise that another request resolves may never continue in this one.
      await pause(pollMs, this.#deps.timers);
      nowMs = this.#deps.now();
      const answer = this.#fromCache(read, hotKey, beganMs);
      if (answer !== undefined) return answer;
    }
  }

  /** Orders the starts and acknowledgements of writes. The clock cannot, because it stands still while a Worker computes. */
  nextEvent(): number {
    return ++this.#events;
  }

  /**
   * `began`: the event of the write's start. Race: overlapping writes are acknowledged in any order, so the index only
   * rises. But a write that began after the last acknowledgement replaces it, because a new shard starts its log again.
   */
  noteWritten(from: ServedBy, began: number): void {
    if ((this.#written.get(from.shard)?.event ?? 0) < began) this.#written.delete(from.shard);
    for (const { shard, index } of [from, ...(from.intents ?? [])]) {
      if (index > (this.#written.get(shard)?.index ?? 0)) this.#written.set(shard, { index, event: this.nextEvent() });
    }
  }

  invalidate(key: string): void {
    const hotKey = this.#hotKeys.peek(key);
    if (hotKey === undefined) return;
    hotKey.invalidatedMs = this.#deps.now();
    hotKey.written = new Map(this.#written);
    this.#entries.delete(key);
    const { shared } = this.#deps;
    if (shared !== undefined) this.#deps.background(shared.delete(key).catch(ignore));
  }

  invalidateAll(): void {
    this.#allInvalidatedMs = this.#deps.now();
    this.#entries.clear();
    const written = new Map(this.#written);
    for (const hotKey of this.#hotKeys.values()) hotKey.written = written;
  }

  /** Returns the answer from an entry, by default this isolate's. Undefined: there is none, or it may not answer. */
  #fromCache(read: ClientRead, hotKey: HotKey, beganMs: number, cached = this.#entries.get(read.key)) {
    if (cached === undefined) return undefined;
    const nowMs = this.#deps.now();
    const { eventualMs, topology } = this.#deps;
    const { level, boundMs, slot } = read;
    const owner = topology.view.ownerOf(slot).shard;
    const lookup = { level, boundMs, owner, beganMs };
    if (!mayServe(cached, lookup, nowMs, eventualMs)) return undefined;
    hotKey.served += 1;
    if (this.#deps.counts !== undefined) this.#deps.counts.nearCacheHits++;
    return { ...cached.answer, level, hit: { tier: "isolate", ageMs: Math.max(0, nowMs - cached.startedMs) } as const };
  }

  /** Fetches an entry. Other requests of this isolate wait for it. */
  async #fetchForAll(read: ClientRead, hotKey: HotKey): Promise<ReadResult> {
    const startedMs = this.#deps.now();
    hotKey.fetchingSinceMs = startedMs;
    const fetched = this.#fetch(read, hotKey, startedMs).finally(() => {
      if (hotKey.fetchingSinceMs === startedMs) hotKey.fetchingSinceMs = undefined;
    });
    // If the client disconnects, the fetch must go on for the other requests.
    this.#deps.background(fetched);
    return fetched;
  }

  async #fetch(read: ClientRead, hotKey: HotKey, startedMs: number): Promise<ReadResult> {
    const shared = await this.#deps.shared?.get(read.key).catch(ignore);
    if (
      shared !== undefined &&
      shared.startedMs > this.#invalidatedMs(hotKey) + SHARED_SKEW_MS &&
      hasOwnWrites(shared, hotKey)
    ) {
      const answer = this.#fromCache(read, hotKey, startedMs, shared);
      if (answer !== undefined) {
        this.#entries.set(read.key, shared);
        return answer;
      }
    }
    return this.#ask(read, hotKey);
  }

  async #ask(read: ClientRead, hotKey: HotKey | undefined): Promise<ReadResult> {
    const startedMs = this.#deps.now();
    const asked = hotKey === undefined ? { ...read, nearCacheHits: 0 } : this.#hotRead(read, hotKey);
    const answer = await this.#client.read(asked);
    if (answer.status !== "ok") return answer;
    const { hot, tookMs: _, ...kept } = answer;
    if (hot === undefined) return answer;
    const nowMs = this.#deps.now();
    this.#latency.onReply(nowMs - startedMs, nowMs);
    const state = this.#hotKey(read.key);
    // The answer to a read with options may lack the value, or be staler than other reads allow. So it is not cached.
    if (!isPlain(asked) || asked.omitValueOfVersions !== undefined) return answer;
    const { shard, index } = answer.from;
    if (!isCacheable(answer)) state.isUncacheable = true;
    else if (!state.isUncacheable)
      this.#store(read.key, state, { answer: kept, shard, index, ...timesOf(hot, startedMs) });
    return answer;
  }

  /**
   * Returns the read to send for a hot key. It asks for the value even if this client already has it, because other
   * clients get the entry too.
   */
  #hotRead(read: ClientRead, hotKey: HotKey): ClientRead {
    const nearCacheHits = hotKey.served;
    hotKey.served = 0;
    const spread = { ...read, nearCacheHits, balance: read.balance ?? HOT_BALANCE };
    return isPlain(read) && !hotKey.isUncacheable ? { ...spread, omitValueOfVersions: undefined } : spread;
  }

  #hotKey(key: string): HotKey {
    const untilMs = this.#deps.now() + HOT_KEY_MS;
    const known = this.#hotKeys.get(key);
    if (known !== undefined) {
      // The key was not hot for a while. Its value may have changed since then, and may now be worth keeping.
      if (untilMs - known.untilMs > HOT_KEY_MS) known.isUncacheable = false;
      known.untilMs = untilMs;
      return known;
    }
    const hotKey: HotKey = {
      untilMs,
      // Race: a write may have been acknowledged during this read. `invalidate` could not note that, because the key
      // was not marked as hot yet. So the answer to this read is not kept.
      invalidatedMs: this.#deps.now(),
      written: new Map(this.#written),
      served: 0,
      isUncacheable: false,
      fetchingSinceMs: undefined,
    };
    this.#hotKeys.set(key, hotKey);
    return hotKey;
  }

  #store(key: string, hotKey: HotKey, cached: NearCacheEntry): void {
    if (cached.startedMs <= this.#invalidatedMs(hotKey) || !hasOwnWrites(cached, hotKey)) return;
    this.#entries.set(key, cached);
    const { shared } = this.#deps;
    if (shared !== undefined) this.#deps.background(shared.put(key, cached).catch(ignore));
  }

  #invalidatedMs(hotKey: HotKey): number {
    return Math.max(hotKey.invalidatedMs, this.#allInvalidatedMs);
  }
}

/** Race: a read that began after a write may still have reached a follower that lacks it. */
function hasOwnWrites({ shard, index }: NearCacheEntry, { written }: HotKey): boolean {
  return index >= (written.get(shard)?.index ?? 0);
}

/**
 * Whether the answer can be cached for other reads. Three kinds of values are not cached. Values in parts are not in
 * the answer. Reads of values with a sliding lifetime must be recorded. Stale values become staler with time.
 */
function isCacheable({ entry }: ReadOk): boolean {
  if (entry === undefined) return true;
  const isWhole = entry.extras?.parts === undefined && entry.value !== undefined;
  return isWhole && entry.isAccessDue !== true && entry.stale === undefined && entry.size <= NEAR_CACHE_VALUE_BYTES_MAX;
}

/**
 * Whether the read gets the same answer as other reads: it wants the value, and accepts only the staleness that the
 * stored value allows.
 */
function isPlain(read: ClientRead): boolean {
  return read.omitValue !== true && read.maxStaleMs === undefined;
}

/** The most that rounding can take from a time, because clocks show whole milliseconds. */
const ROUNDING_MS = 1;

function timesOf({ staleMs, sameForMs }: HotHint, startedMs: number) {
  return {
    startedMs,
    asOfMs: startedMs - (staleMs ?? Number.POSITIVE_INFINITY) - ROUNDING_MS,
    changesAtMs: startedMs + (sameForMs ?? Number.POSITIVE_INFINITY),
    isShared: false,
  };
}

function ignore(): undefined {
  return undefined;
}
