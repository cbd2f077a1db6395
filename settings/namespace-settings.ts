// Pure. The settings of namespaces (HALO_NAMESPACES), and their effect on a write. By default, a namespace accepts
// every value that a shard accepts, and values never expire. Only those that were written as evictable are evicted.
//
// Invariant: a namespace has at most one rule, which applies whole, and only `ruleOf` finds it.

import { isAnonymousNamespace } from "../common/keys/anonymous-namespace.ts";
import { isSystemKey, namespaceOf } from "../common/keys/keyspace.ts";
import { isKVNamespace } from "../common/keys/kv-namespace.ts";
import type { Lifetime } from "../common/keys/lifetime.ts";
import { FIXED_NAMESPACES, isSelftestNamespace } from "../common/keys/reserved-namespaces.ts";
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

/** The rules, each under the name of a namespace or under a pattern, such as `tenant-*`. Never modified. */
export type Namespaces = ReadonlyMap<string, NamespaceSettings>;

export const NO_NAMESPACES: Namespaces = new Map();

interface Pattern {
  readonly prefix: string;
  readonly rule: NamespaceSettings;
}

/** The patterns of each set of rules, longest first. */
const PATTERNS = new WeakMap<Namespaces, readonly Pattern[]>();

/** Returns the rule with the namespace's name, or else that of the longest pattern that matches it. */
export function ruleOf(namespaces: Namespaces, namespace: string): NamespaceSettings | undefined {
  return namespaces.get(namespace) ?? patternsOf(namespaces).find(({ prefix }) => matches(prefix, namespace))?.rule;
}

/** Whether a rule has exactly this name. Only such a namespace may use the reserve of a shard's table of namespaces. */
export function isListed(namespaces: Namespaces, namespace: string): boolean {
  return namespaces.has(namespace);
}

/** Returns the text before the star if the rule's name is a pattern. */
export function prefixOfPattern(name: string): string | undefined {
  return name.endsWith("*") ? name.slice(0, -1) : undefined;
}

function patternsOf(namespaces: Namespaces): readonly Pattern[] {
  const known = PATTERNS.get(namespaces);
  if (known !== undefined) return known;
  const patterns = [...namespaces].flatMap(([name, rule]) => {
    const prefix = prefixOfPattern(name);
    return prefix === undefined ? [] : [{ prefix, rule }];
  });
  patterns.sort((one, other) => other.prefix.length - one.prefix.length);
  PATTERNS.set(namespaces, patterns);
  return patterns;
}

/**
 * Halo's own namespaces match no pattern, and those of KV and of anonymous visitors only one that is meant for them.
 * Otherwise `"*": {"evict": true}` would evict KV data, and a quota for tenants would lift the share of visitors.
 */
function matches(prefix: string, namespace: string): boolean {
  if (!namespace.startsWith(prefix)) return false;
  if (isKVNamespace(namespace)) return prefix.startsWith("kv.");
  if (isAnonymousNamespace(namespace)) return prefix.startsWith("anon.");
  return !FIXED_NAMESPACES.has(namespace) && !isSelftestNamespace(namespace);
}

/** The limit that an eviction is to keep: the shard's storage budget, or the quota of the value's own namespace. */
export type Limit = "budget" | "quota";

/** Which values of a namespace may be evicted. `flagged`: those that were written as evictable. */
export type Eviction = "all" | "flagged" | "none";

export function evictionOf(namespaces: Namespaces, namespace: string, limit: Limit): Eviction {
  const evict = ruleOf(namespaces, namespace)?.evict;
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
