// NearCache: a shard client that keeps copies of hot keys. The replicas say which keys are hot. Copies answer only reads below
// `strong`, and only as long as serving.ts allows. A read of any other key costs one extra look-up.
//
//   read ──▶ hot? ──no──▶ shard ──"it is hot"──▶ keep
//             │yes
//             ├─ this isolate has a copy that may answer: return it
//             ├─ another request is fetching one: look again in a moment
//             └─ otherwise fetch: the data centre's copy, or a replica, the less busy of two
//
// When a write through this isolate is acknowledged, the copies of its keys are dropped. No later copy here shows the
// value from before it, although a follower may.

import { LRUCache } from "lru-cache";
import { operationsOf } from "../../durable/wire/commands.ts";
import type { HotHint, Provenance, ReadOk } from "../../durable/wire/protocol.ts";
import type { BalancePolicy } from "../../routing/balancing/balance-policy.ts";
import { LatencyEstimator } from "../../routing/health/latency-estimator.ts";
import type { ClientRead, ReadResult, ShardClient } from "../shards/operations.ts";
import type { Timers } from "../shards/ports.ts";
import type { TopologyHolder } from "../shards/topology-holder.ts";
import type { CallCounts } from "../telemetry/edge-metrics.ts";
import { mayServe, type NearCacheOrigin, SHARED_SKEW_MS } from "./serving.ts";

/** The most bytes of copies in one isolate, whose many requests share 128 MB of memory. */
export const NEAR_CACHE_BYTES_MAX = 8 * 1024 * 1024;
/**
 * The largest value to keep. A larger one would displace many others, and sending it again costs less than keeping it.
 */
export const NEAR_CACHE_VALUE_BYTES_MAX = 256 * 1024;
/** The most keys that this isolate remembers as hot. */
export const HOT_KEYS_MAX = 1_024;
/** How long a key stays hot in this isolate after a replica has last called it hot. */
export const HOT_KEY_MS = 2_000;
/**
 * The shortest time for which a read waits while another request fetches the copy. After that, it asks a replica
 * itself, because the other request may have ended, and its fetch with it. If answers take longer, the read waits
 * longer.
 */
export const JOIN_WAIT_MS = 250;
/**
 * The first pause of a read that waits for a copy. After each pause, it looks for the copy. Each further pause is twice
 * as long, up to JOIN_LOOK_MS_MAX.
 */
const JOIN_LOOK_MS = 2;
const JOIN_LOOK_MS_MAX = 32;
/** The estimated memory of a copy, apart from its key and value. */
const ENTRY_OVERHEAD_BYTES = 1_024;
/**
 * The balance policy for hot keys. The default policy would send all their reads to the nearest replica, and overload
 * it.
 */
const HOT_BALANCE: BalancePolicy = "p2c";

export interface NearCacheEntry extends NearCacheOrigin {
  readonly answer: ReadOk;
}

/** Copies that the isolates of one data centre share. If this cache fails, the read asks a replica. */
export interface SharedNearCache {
  get(key: string): Promise<NearCacheEntry | undefined>;
  /** Resolves when the copy is stored. Callers need not wait for that. */
  put(key: string, copy: NearCacheEntry): Promise<void>;
  delete(key: string): Promise<void>;
}

export interface NearClientDeps {
  readonly topology: TopologyHolder;
  readonly timers: Timers;
  now(): number;
  /** The copies of the data centre. Absent: copies stay in this isolate. */
  readonly shared?: SharedNearCache | undefined;
  /** Keeps the work going after the request has been answered. */
  background(work: Promise<unknown>): void;
  /** Counts answers from copies, for the metrics; absent: they are not exported. */
  readonly counts?: Pick<CallCounts, "nearCacheHits"> | undefined;
  /** The greatest age at which a copy answers `eventual` reads. At most `NEAR_CACHE_AGE_MS_MAX`. */
  readonly eventualMs: number;
}

interface HotKey {
  untilMs: number;
  /**
   * Copies from reads that began at this time or earlier are not served, because the key may have been written since.
   */
  droppedMs: number;
  /** By shard: the log index of this isolate's last write when the copies were dropped. */
  written: ReadonlyMap<number, number>;
  /** The number of reads that copies have answered since the last call to a replica. The next call reports it. */
  served: number;
  /** Whether the value is too large to keep, or not the same for all readers. */
  isUncacheable: boolean;
  /** The time at which a request began to fetch a copy. Undefined: no request is fetching one. */
  fetchingSinceMs: number | undefined;
}

export function createNearClient(client: ShardClient, deps: NearClientDeps): ShardClient {
  const near = new NearReads(client, deps);
  return {
    ...client,
    read: (read) => (read.level === "strong" ? client.read(read) : near.read(read)),
    write(mutation, options) {
      const written = client.write(mutation, options).then((result) => {
        if (result.status === "ok") near.noteWritten(result.from);
        return result;
      });
      const operations = mutation.kind === "transaction" ? operationsOf(mutation) : [mutation];
      return written.finally(() => {
        for (const { kind, key } of operations) if (kind !== "get") near.drop(key);
      });
    },
    batch(operations, wanted) {
      const written = operations.flatMap(({ kind, key }) => (kind === "get" ? [] : [key]));
      const answer = client.batch(operations, wanted);
      if (written.length === 0) return answer;
      return answer
        .then((result) => {
          for (const from of result.from) near.noteWritten(from);
          return result;
        })
        .finally(() => {
          for (const key of written) near.drop(key);
        });
    },
    purge: (...request) =>
      client
        .purge(...request)
        .then((shards) => {
          for (const { result } of shards) if (result.status === "ok") near.noteWritten(result.from);
          return shards;
        })
        .finally(() => near.dropAll()),
  };
}

class NearReads {
  readonly #client: ShardClient;
  readonly #deps: NearClientDeps;
  readonly #copies = new LRUCache<string, NearCacheEntry>({
    maxSize: NEAR_CACHE_BYTES_MAX,
    sizeCalculation: ({ answer }, key) => (answer.entry?.size ?? 0) + 2 * key.length + ENTRY_OVERHEAD_BYTES,
  });
  readonly #hotKeys = new LRUCache<string, HotKey>({ max: HOT_KEYS_MAX });
  /** By shard: the log index of the write that was last acknowledged to this isolate. */
  readonly #written = new Map<number, number>();
  /** How long replicas take to answer reads of hot keys. */
  readonly #answers = new LatencyEstimator(JOIN_WAIT_MS, 0);
  /** Copies from reads that began at this time or earlier are not served, whatever their key. */
  #allDroppedMs = Number.NEGATIVE_INFINITY;

  constructor(client: ShardClient, deps: NearClientDeps) {
    this.#client = client;
    this.#deps = deps;
  }

  async read(read: ClientRead): Promise<ReadResult> {
    const beganMs = this.#deps.now();
    const hotKey = this.#hotKeys.get(read.key);
    if (hotKey === undefined || beganMs >= hotKey.untilMs) return this.#ask(read, undefined);
    if (hotKey.isUncacheable || !isPlain(read)) return this.#ask(read, hotKey);
    return this.#fromCopy(read, hotKey, beganMs, beganMs) ?? this.#fetchOrJoin(read, hotKey, beganMs);
  }

  /** Fetches a copy, or waits for the request that is already fetching one. */
  async #fetchOrJoin(read: ClientRead, hotKey: HotKey, beganMs: number): Promise<ReadResult> {
    const waitMs = this.#answers.timeoutMs(beganMs);
    for (let lookMs = JOIN_LOOK_MS, nowMs = beganMs; ; lookMs = Math.min(2 * lookMs, JOIN_LOOK_MS_MAX)) {
      if (hotKey.fetchingSinceMs === undefined || nowMs - hotKey.fetchingSinceMs >= waitMs)
        return this.#fetchForAll(read, hotKey);
      if (nowMs - beganMs >= waitMs) return this.#ask(read, hotKey);
      await this.#pause(lookMs);
      nowMs = this.#deps.now();
      const answer = this.#fromCopy(read, hotKey, beganMs, nowMs);
      if (answer !== undefined) return answer;
    }
  }

  noteWritten(from: Provenance): void {
    this.#written.set(from.shard, from.index);
    // A transaction has its intents at these positions of the other shards.
    for (const { shard, index } of from.past ?? []) {
      this.#written.set(shard, Math.max(index, this.#written.get(shard) ?? 0));
    }
  }

  drop(key: string): void {
    const hotKey = this.#hotKeys.peek(key);
    if (hotKey === undefined) return;
    hotKey.droppedMs = this.#deps.now();
    hotKey.written = new Map(this.#written);
    this.#copies.delete(key);
    const { shared } = this.#deps;
    if (shared !== undefined) this.#deps.background(shared.delete(key).catch(ignore));
  }

  dropAll(): void {
    this.#allDroppedMs = this.#deps.now();
    this.#copies.clear();
    const written = new Map(this.#written);
    for (const hotKey of this.#hotKeys.values()) hotKey.written = written;
  }

  #fromCopy(read: ClientRead, hotKey: HotKey, beganMs: number, nowMs: number): ReadResult | undefined {
    const copy = this.#copies.get(read.key);
    return copy === undefined ? undefined : this.#answerOf(copy, read, hotKey, beganMs, nowMs);
  }

  #answerOf(
    copy: NearCacheEntry,
    read: ClientRead,
    hotKey: HotKey,
    beganMs: number,
    nowMs: number,
  ): ReadResult | undefined {
    const { eventualMs, topology } = this.#deps;
    const { level, boundMs, after, slot } = read;
    const owner = topology.view.ownerOf(slot).shard;
    const wish = { level, boundMs, after, owner, epoch: topology.view.epoch, beganMs };
    if (!mayServe(copy, wish, nowMs, eventualMs)) return undefined;
    hotKey.served += 1;
    if (this.#deps.counts !== undefined) this.#deps.counts.nearCacheHits++;
    return { ...copy.answer, level, nearCacheAgeMs: Math.max(0, nowMs - copy.startedMs) };
  }

  /** Fetches a copy. Other requests of this isolate wait for it. */
  async #fetchForAll(read: ClientRead, hotKey: HotKey): Promise<ReadResult> {
    const startedMs = this.#deps.now();
    hotKey.fetchingSinceMs = startedMs;
    const fetched = this.#fetch(read, hotKey, startedMs).finally(() => {
      if (hotKey.fetchingSinceMs === startedMs) hotKey.fetchingSinceMs = undefined;
    });
    // If the client disconnects, the fetch must go on for the other requests.
    this.#deps.background(fetched.catch(ignore));
    return fetched;
  }

  /**
   * Waits with a timer of its own for each request. On the platform, a promise that another request resolves may never
   * continue in this one.
   */
  #pause(forMs: number): Promise<void> {
    return new Promise((resolve) => {
      this.#deps.timers.after(forMs, resolve);
    });
  }

  async #fetch(read: ClientRead, hotKey: HotKey, startedMs: number): Promise<ReadResult> {
    const shared = await this.#deps.shared?.get(read.key).catch(ignore);
    if (
      shared !== undefined &&
      shared.startedMs > this.#droppedMs(hotKey) + SHARED_SKEW_MS &&
      hasOwnWrites(shared, hotKey)
    ) {
      const answer = this.#answerOf(shared, read, hotKey, startedMs, this.#deps.now());
      if (answer !== undefined) {
        this.#copies.set(read.key, shared);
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
    this.#answers.onReply(nowMs - startedMs, nowMs);
    const marked = this.#hotKey(read.key);
    // The answer to a special read may lack the value, or be staler than other reads allow. So it is not kept as a
    // copy.
    if (!isPlain(asked) || asked.omitValueOfVersions !== undefined) return answer;
    const { shard, term, index } = answer.from;
    if (!isCacheable(answer)) marked.isUncacheable = true;
    else if (!marked.isUncacheable)
      this.#keep(read.key, marked, { answer: kept, shard, term, index, ...timesOf(hot, startedMs) });
    return answer;
  }

  /**
   * Returns the read to send for a hot key. It asks for the value even if this client already has it, because other
   * clients get the copy too.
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
      // Race: a write may have been acknowledged during this read. `drop` could not note that, because the key had no
      // mark yet. So the answer to this read is not kept.
      droppedMs: this.#deps.now(),
      written: new Map(this.#written),
      served: 0,
      isUncacheable: false,
      fetchingSinceMs: undefined,
    };
    this.#hotKeys.set(key, hotKey);
    return hotKey;
  }

  #keep(key: string, hotKey: HotKey, copy: NearCacheEntry): void {
    if (copy.startedMs <= this.#droppedMs(hotKey) || !hasOwnWrites(copy, hotKey)) return;
    this.#copies.set(key, copy);
    const { shared } = this.#deps;
    if (shared !== undefined) this.#deps.background(shared.put(key, copy).catch(ignore));
  }

  #droppedMs(hotKey: HotKey): number {
    return Math.max(hotKey.droppedMs, this.#allDroppedMs);
  }
}

/** Race: a read that began after a write may still have reached a follower that lacks it. */
function hasOwnWrites({ shard, index }: NearCacheEntry, { written }: HotKey): boolean {
  return index >= (written.get(shard) ?? 0);
}

/**
 * Whether a copy of the answer can serve other reads. Three kinds of values are not copied. Values in parts are not in
 * the answer. Reads of values with a sliding lifetime must be recorded. Stale values become staler with time.
 */
function isCacheable({ entry }: ReadOk): boolean {
  if (entry === undefined) return true;
  const isWhole = entry.extras?.parts === undefined && entry.value !== undefined;
  return isWhole && entry.isAccessDue !== true && entry.stale === undefined && entry.size <= NEAR_CACHE_VALUE_BYTES_MAX;
}

/**
 * Whether the read gets the same answer as other reads: it wants the value, and accepts only the staleness that the
 * entry itself allows.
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
