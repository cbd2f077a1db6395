// Writes during a migration between Workers KV and Halo (docs/use/kv.md).
//
//   read: "kv"     KV ─▶ marker `kv` ─▶ Halo                  fails unless both stores have the write
//   read: "halo"   marker `halo` ─▶ Halo ─▶ mirror to KV      the mirror runs in the background, and may fail
//
// Invariants:
// - Halo has every write that this code has acknowledged, in either phase. So isolates may change their phase at
//   different times, and in both directions. A read from KV may then miss a write whose mirror has not arrived.
// - A key has a marker before this code changes it in Halo. Markers never expire, so they outlive deleted and expired
//   keys, which a stale read of KV would otherwise bring back. `kv finish` removes them.
// - The two kinds of marker are separate keys. So a key whose mirror may have failed keeps its marker `halo`, even if an
//   isolate of the earlier phase writes it too. Going back removes that marker once KV has the write.

import { KV_MIGRATION_NAMESPACE } from "../../common/keys/kv-namespace.ts";
import { fromUtf8, text } from "../codec.ts";
import { sleep } from "../retry.ts";
import { nowSeconds, type Put, TTL_SECONDS_MIN, VALUE_BYTES_MAX } from "./arguments.ts";
import { BackfillRecord } from "./backfill-record.ts";
import { KVStore, parseMetadata, type StoredEntry, storedOf, TooLarge } from "./store.ts";
import type { KVListResult, KVMethods, KVMigration } from "./types.ts";

/** KV takes one write a second for a key, and refuses others with 429. */
const KV_WRITE_INTERVAL_MS = 1_000;
/** How often a mirror writes a key before it gives up. */
const MIRROR_ATTEMPTS_MAX = 4;
/** Seconds that a write may take to reach KV, which checks `expiration` against its own clock. */
const CLOCK_MARGIN_SECONDS = 10;
/** KV takes an `expiration` only as a 32-bit integer, which ends in 2038. A TTL may lead beyond that. */
const EXPIRATION_MAX = 2 ** 31 - 1;

/** When this code last began to change a key in Halo, in milliseconds since the Unix epoch. Undefined: never. */
export interface Markers {
  /** By a write that KV had accepted. */
  readonly kv: number | undefined;
  /** By a write that KV may lack. */
  readonly halo: number | undefined;
  /** Whether the write of the marker `kv` was a put. */
  readonly isPut: boolean;
}

type Write = "put" | "delete";

export interface MigrationOptions extends KVMigration {
  /** Waits for this many milliseconds. Tests replace it. */
  readonly pause?: (ms: number) => Promise<void>;
}

export class Migration {
  readonly store: KVStore;
  /** The markers and the progress. Their keys start with the name of `store` and a slash. */
  readonly records: KVStore;
  readonly backfilled: BackfillRecord;
  readonly kv: KVMethods;
  readonly read: KVMigration["read"];
  readonly pause: (ms: number) => Promise<void>;
  readonly #waitUntil: KVMigration["waitUntil"];

  constructor(store: KVStore, { kv, read, waitUntil, pause }: MigrationOptions) {
    if (typeof kv?.list !== "function" || (read !== "kv" && read !== "halo") || typeof waitUntil !== "function")
      throw new TypeError('A KV migration expects { kv: a KV binding, read: "kv" or "halo", waitUntil }.');
    this.store = store;
    this.records = new KVStore(store, KV_MIGRATION_NAMESPACE);
    this.backfilled = new BackfillRecord(this.records, store.name, kv);
    this.kv = kv;
    this.read = read;
    this.pause = pause ?? ((ms) => sleep(ms, undefined));
    this.#waitUntil = (promise) => waitUntil(promise.catch(() => undefined));
  }

  /** Returns the migration in the phase that is in effect: KV answers the reads until the backfill has succeeded. */
  async inEffect(): Promise<Migration> {
    // The isolate of a separate Worker for Halo outlives the application's deployments, and so a way back.
    if (this.read === "kv") this.backfilled.forget();
    if (this.read === "kv" || (await this.backfilled.exists())) return this;
    return new Migration(this.store, { kv: this.kv, read: "kv", waitUntil: this.#waitUntil, pause: this.pause });
  }

  put(put: Put): Promise<unknown> {
    const { key, value, expiry, metadata } = put;
    const toKV = () => this.kv.put(key, value, { ...expiry, metadata: parseMetadata(metadata) });
    return this.#both("put", key, toKV, () => this.store.write(put));
  }

  delete(key: string): Promise<unknown> {
    const toKV = () => this.kv.delete(key);
    return this.#both("delete", key, toKV, () => this.store.delete(key));
  }

  /** Runs a write in Halo, and mirrors the key afterwards. It does so after a failure too, which may have had an effect. */
  haloFirst<T>(key: string, toHalo: () => Promise<T>): Promise<T> {
    const marked = this.#mark("halo", key);
    const written = marked.then(toHalo);
    this.#waitUntil(marked.then(() => written.finally(() => this.mirror(key))));
    return written;
  }

  /**
   * Makes KV's entry equal to Halo's. Returns false if KV has refused it, or if the key kept changing. Throws `TooLarge`
   * if the value exceeds `bytesMax`.
   *
   * Race: the mirrors of two writes reach KV in the wrong order, or one is retried after the other. So each attempt sends
   * Halo's current entry, and checks afterwards that this is still current.
   */
  async mirror(key: string, bytesMax = VALUE_BYTES_MAX): Promise<boolean> {
    for (let attempt = 0; attempt < MIRROR_ATTEMPTS_MAX; attempt++) {
      if (attempt > 0) await this.pause(KV_WRITE_INTERVAL_MS);
      try {
        const version = await this.#copyToKV(key, bytesMax);
        if ((await this.store.head(key))?.version === version) return true;
      } catch (error) {
        if (error instanceof TooLarge) throw error;
      }
    }
    return false;
  }

  async markersOf(key: string): Promise<Markers> {
    const found = await this.records.readBatch([this.#markerKey("kv", key), this.#markerKey("halo", key)]);
    const [kv, halo] = found.map((marker) => (typeof marker === "object" ? marker : undefined));
    const isPut = kv !== undefined && fromUtf8(storedOf(kv).value) === "put";
    return { kv: kv?.modifiedMs, halo: halo?.modifiedMs, isPut };
  }

  /** Lists the keys with the marker `halo`. */
  async listUnconfirmed(limit: number, cursor: string): Promise<KVListResult> {
    const prefix = this.#markerKey("halo", "");
    const page = await this.records.list({ limit, prefix, cursor });
    return { ...page, keys: page.keys.map(({ name }) => ({ name: name.slice(prefix.length) })) };
  }

  /** Removes the marker `halo`. Returns false instead if the key was marked after `untilMs`. */
  async confirm(key: string, untilMs: number): Promise<boolean> {
    const markerKey = this.#markerKey("halo", key);
    const [marker] = await this.records.readBatch([markerKey]);
    if (typeof marker !== "object") return true;
    // Race: a late isolate marks the key again. The delete is conditional, so that marker stays.
    return (marker.modifiedMs ?? 0) <= untilMs && (await this.records.deleteVersion(markerKey, marker.version ?? 0));
  }

  #both(write: Write, key: string, toKV: () => Promise<void>, toHalo: () => Promise<unknown>): Promise<unknown> {
    if (this.read === "halo") return this.haloFirst(key, toHalo);
    // KV comes first, so that a write that it refuses leaves neither a value nor a marker.
    const written = toKV()
      .then(() => this.#mark("kv", key, write))
      .then(toHalo);
    // Race: the request ends between the two stores.
    this.#waitUntil(written);
    return written;
  }

  async #mark(kind: KVMigration["read"], key: string, write?: Write): Promise<void> {
    await this.records.set(this.#markerKey(kind, key), write ?? "", text);
  }

  #markerKey(kind: KVMigration["read"], key: string): string {
    return `${this.store.name}/${kind}/${key}`;
  }

  /** Returns the version that KV has now. Undefined: the key was deleted. */
  async #copyToKV(key: string, bytesMax: number): Promise<number | undefined> {
    const entry = await this.store.readEntry(key, bytesMax);
    if (entry === undefined) await this.kv.delete(key);
    else await this.kv.put(key, entry.value, { ...expiryInKV(entry), metadata: parseMetadata(entry.metadata) });
    return entry?.version;
  }
}

/** KV refuses lifetimes below a minute. Such a key lives up to a minute longer there, rather than vanish early. */
function expiryInKV({ expiration }: StoredEntry): Put["expiry"] {
  if (expiration === undefined) return {};
  const seconds = expiration - nowSeconds();
  if (seconds >= TTL_SECONDS_MIN + CLOCK_MARGIN_SECONDS && expiration <= EXPIRATION_MAX) return { expiration };
  return { expirationTtl: Math.max(seconds, TTL_SECONDS_MIN) };
}
