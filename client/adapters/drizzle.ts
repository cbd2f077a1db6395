// A query cache for Drizzle: `drizzle(client, { cache: haloCache(halo) })`. A result has its tables as tags.
//
// Invariant: a result is stored only if its query began after every earlier mutation of its tables had committed.
//
// Drizzle calls `onMutate` when it sends a mutation, and never says when that has committed. A purge alone would let a
// query between the two store the old rows. So a mutation counts as running for `mutationMs`:
//
//   onMutate   1. write a marker for each table   2. purge the tables' tags
//   put        1. take the key's fill lease       2. read the age of the markers   3. store the result under the lease
//
// If `put` sees the marker, it stores only if the query began at least `mutationMs` after it. If it does not, its lease
// is older than the purge. Halo then refuses the result, or the purge removes it.

import { type Halo, type HaloError, type Json, type Lifetime, text } from "../index.ts";
import { hashedKey } from "./keys.ts";
import { lifetimeOf, lifetimeUntil } from "./lifetime.ts";
import { OwnClient } from "./own-client.ts";
import { asStore, readOrMiss, reportTo, writeCache } from "./roles.ts";
import { rows } from "./rows-codec.ts";

export interface HaloCacheOptions {
  /** Caches every `select`. Default: only those with `$withCache()`. */
  readonly global?: boolean | undefined;
  /** The lifetime of results whose query names none. Default: 60. */
  readonly ttlSeconds?: number | undefined;
  /**
   * The longest time from sending a mutation until all queries see it, including the rest of its transaction and the lag
   * of replicas. Queries of its table that begin within this time are not stored. Default: 5,000.
   */
  readonly mutationMs?: number | undefined;
  /** Called if a result cannot be read or stored. The query then uses the database. Default: the client's. */
  readonly onError?: ((error: unknown) => void) | undefined;
}

/** Drizzle's `CacheConfig`: a lifetime in seconds or milliseconds, or an expiry in those units since the Unix epoch. */
interface CacheConfig {
  readonly ex?: number;
  readonly px?: number;
  readonly exat?: number;
  readonly pxat?: number;
}

/** Drizzle's `MutationOption`. A table is a name or a table object. `tags` are the names of single queries. */
interface Mutation {
  readonly tags?: string | readonly string[];
  readonly tables?: string | object | readonly (string | object)[];
}

/** Drizzle's `Cache`. */
export interface HaloQueryCache {
  strategy(): "explicit" | "all";
  get(name: string, tables: readonly string[], isTag: boolean): Promise<Json>;
  put(name: string, result: unknown, tables: readonly string[], isTag: boolean, config?: CacheConfig): Promise<void>;
  /** Rejects with the client's errors. Drizzle then reports a failed mutation, although the database may have made it. */
  onMutate(mutation: Mutation): Promise<void>;
}

/** The store that has the markers. */
const MARKERS = "drizzle";
/** How long a query is assumed to have run if its start is not known. */
export const ASSUMED_QUERY_MS = 60_000;
/** The longest query whose result is stored. Markers last for this time beyond `mutationMs`. */
export const QUERY_MS_MAX = 600_000;

/**
 * Returns a cache for one database; give each database its own namespace. The client needs the scope `purge`. The markers
 * of mutations are in the namespace `kv.drizzle`, or `kv.drizzle.<name>` if the client has a namespace.
 *
 * @example
 * const db = drizzle(env.DB, { cache: haloCache(halo) });
 * const all = await db.select().from(users).$withCache();
 */
export function haloCache(halo: Halo, options: HaloCacheOptions = {}): HaloQueryCache {
  const { ttlSeconds = 60, mutationMs = 5_000, onError } = options;
  if (!(mutationMs >= 0 && ttlSeconds > 0))
    throw new TypeError("haloCache: expected mutationMs of at least 0, and ttlSeconds above 0");
  const invalidator = asStore(halo);
  const fallback = { onError, onUnavailable: "fallback" } as const;
  const reportError = (error: HaloError) => void reportTo(halo, error, onError);
  const queries = new RunningQueries();

  async function store(
    cache: Halo,
    key: string,
    result: unknown,
    tags: string[],
    watched: string[],
    sinceMs: number,
    ttl: Lifetime,
  ) {
    const markers = new OwnClient(cache, MARKERS);
    const load = async ({ skip }: { skip(): undefined }) => {
      const found = await Promise.all(watched.map((name) => markers.head(name)));
      const queryMs = Date.now() - sinceMs;
      // Ages are rounded down. A marker that has expired is older than the longest query.
      const hasRaced = found.some((marker) => marker && (marker.ageSeconds ?? 0) * 1_000 < queryMs + mutationMs);
      return hasRaced || queryMs > QUERY_MS_MAX ? skip() : result;
    };
    const { storeError } = await new OwnClient(cache).getOrSetEntry(key, load, rows, {
      ...ttl,
      tags,
      waitMs: 0,
      onWaitTimeout: "load",
      // The caller limits the wait for all three steps together.
      onUnavailable: "throw",
    });
    // A refused fill is expected: a mutation has overtaken the result.
    if (storeError !== undefined && storeError.slug !== "fill-refused") throw storeError;
  }

  return {
    strategy: () => (options.global ? "all" : "explicit"),
    async get(name, tables, isTag) {
      const key = await keyOf(name, isTag);
      const found = await readOrMiss(halo, (cache) => new OwnClient(cache).get(key, rows), fallback).catch(reportError);
      if (found === undefined) queries.begin(tables);
      return found;
    },
    async put(name, result, tables, isTag, config) {
      const sinceMs = queries.end(tables);
      if (result === undefined) return;
      const [key, tags] = await Promise.all([keyOf(name, isTag), Promise.all(tables.map(tagOf))]);
      const watched = isTag ? [...tags, key] : tags;
      const ttl = lifetimeFor(config) ?? { ttlSeconds };
      await writeCache(halo, (cache) => store(cache, key, result, tags, watched, sinceMs, ttl), fallback).catch(
        reportError,
      );
    },
    async onMutate({ tables = [], tags: names = [] }) {
      const tags = await Promise.all([tables].flat().flatMap(namesOf).map(tagOf));
      const keys = await Promise.all([names].flat().map((name) => keyOf(name, true)));
      if (tags.length + keys.length === 0) return;
      try {
        const entries = [...tags, ...keys].map((name) => [name, ""] as const);
        await new OwnClient(invalidator, MARKERS).setMany(entries, text, lifetimeOf(mutationMs + QUERY_MS_MAX));
      } finally {
        // Even without the markers, the old results must go.
        await invalidator.purge({ tags: tags.length > 0 ? tags : undefined, keys: keys.length > 0 ? keys : undefined });
      }
    },
  };
}

/**
 * Tells `put` when its query began. Drizzle passes no token from `get` to `put`, but it passes the same array of tables,
 * which belongs to one statement. The runs of a prepared statement share it, and a run that fails never calls `put`.
 */
class RunningQueries {
  readonly #byTables = new WeakMap<object, { readonly sinceMs: number; running: number; isShared: boolean }>();

  begin(tables: object): void {
    const known = this.#byTables.get(tables);
    const sinceMs = known?.sinceMs ?? Date.now();
    this.#byTables.set(tables, { sinceMs, running: (known?.running ?? 0) + 1, isShared: known !== undefined });
  }

  /** Returns the earliest time at which the query may have begun. */
  end(tables: object): number {
    const assumedMs = Date.now() - ASSUMED_QUERY_MS;
    const known = this.#byTables.get(tables);
    if (known === undefined) return assumedMs;
    known.running -= 1;
    if (known.running === 0) this.#byTables.delete(tables);
    return known.isShared ? Math.max(known.sinceMs, assumedMs) : known.sinceMs;
  }
}

/** `name`: Drizzle's hash of the query, or the query's tag. */
function keyOf(name: string, isTag: boolean): Promise<string> {
  return hashedKey(isTag ? "drizzle:tag:" : "drizzle:query:", name);
}

/** The tag of a table, and the key of its marker. A name that does not fit into a tag is hashed. */
async function tagOf(table: string): Promise<string> {
  return /^[\w.-]{1,100}$/.test(table) ? `drizzle:table:${table}` : await hashedKey("drizzle:table#", table);
}

/** The names under which queries list a table. Only some of Drizzle's dialects include the schema. */
function namesOf(table: string | object): string[] {
  if (typeof table === "string") return [table];
  const [schema, name] = ["Schema", "BaseName"].map((field) => Reflect.get(table, Symbol.for(`drizzle:${field}`)));
  if (typeof name !== "string") throw new TypeError("haloCache: expected a table or its name");
  return schema ? [name, `${schema}.${name}`] : [name];
}

function lifetimeFor({ ex, px, exat, pxat }: CacheConfig = {}): Lifetime | undefined {
  const ttlMs = px ?? (ex && ex * 1_000);
  const endMs = pxat ?? (exat && exat * 1_000);
  return ttlMs ? lifetimeOf(ttlMs) : endMs ? lifetimeUntil(endMs) : undefined;
}
