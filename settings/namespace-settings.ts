// Pure. The settings of namespaces (HALO_NAMESPACES), and their effect on a write. By default, a namespace accepts
// every value that a shard accepts, and values never expire. Only those that were written as evictable are evicted.

import { isAnonymousNamespace } from "../common/keys/anonymous-namespace.ts";
import { isSystemKey, namespaceOf } from "../common/keys/keyspace.ts";
import { isKVNamespace } from "../common/keys/kv-namespace.ts";
import type { Lifetime } from "../common/keys/lifetime.ts";
import type { BalancePolicy } from "../routing/balancing/balance-policy.ts";

export interface NamespaceSettings {
  /** Lifetime of values that are written without one, in milliseconds. Absent: they never expire. */
  readonly ttlMs?: number | undefined;
  readonly maxValueBytes?: number | undefined;
  /** Quota: maximum number of bytes in each shard, counted by `accountedBytes`. Absent: no quota. */
  readonly quotaBytesPerShard?: number | undefined;
  /**
   * Makes the namespace use only space that the others leave free, and at most this many bytes in one shard. It then evicts
   * only its own entries. Set for the proxy; HALO_NAMESPACES has no such field.
   */
  readonly spareBytesMax?: number | undefined;
  /**
   * True: all values may be evicted. False: none. Absent: see `evictionOf`.
   */
  readonly evict?: boolean | undefined;
  /** How the edge chooses a replica if several may answer. */
  readonly balance?: BalancePolicy | undefined;
}

export type Namespaces = ReadonlyMap<string, NamespaceSettings>;

export const NO_NAMESPACES: Namespaces = new Map();

/** The limit that an eviction is to keep: the shard's storage budget, or the quota of the value's own namespace. */
export type Limit = "budget" | "quota";

/** Which values of a namespace may be evicted. `flagged`: those that were written as evictable. */
export type Eviction = "all" | "flagged" | "none";

export function evictionOf(namespaces: Namespaces, namespace: string, limit: Limit): Eviction {
  const evict = namespaces.get(namespace)?.evict;
  if (evict !== undefined) return evict ? "all" : "none";
  if (isAnonymousNamespace(namespace)) return limit === "quota" ? "all" : "none";
  return isKVNamespace(namespace) ? "none" : "flagged";
}

/** Whether a full shard may evict any values of the namespace. */
export function isEvictableNamespace(namespaces: Namespaces, namespace: string): boolean {
  return evictionOf(namespaces, namespace, "budget") !== "none";
}

/** Adds the namespace's default lifetime if `written` has none. */
export function withDefaultLifetime<T extends Lifetime>(written: T, settings: NamespaceSettings | undefined): T {
  if (settings?.ttlMs === undefined) return written;
  const { ttlMs, expiresAtMs, slidingMs } = written;
  if (ttlMs !== undefined || expiresAtMs !== undefined || slidingMs !== undefined) return written;
  return { ...written, ttlMs: settings.ttlMs };
}

/** Returns the namespace whose settings for values apply to the key, or undefined for one of Halo's own keys. */
export function valueNamespaceOf(key: string): string | undefined {
  return isSystemKey(key) ? undefined : namespaceOf(key);
}
