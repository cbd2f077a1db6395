// The types of `halo-cache/kv`. They match those of Workers KV, and are declared here so that the package needs no
// types of the platform.

/** What `put` accepts as a value, up to 25 MiB. */
export type KVValue = string | ArrayBuffer | ArrayBufferView | ReadableStream;

/** When a key expires. Default: never. */
export interface KVLifetime {
  /** When the key expires, in seconds since the Unix epoch. */
  readonly expiration?: number | undefined;
  /** Seconds until the key expires, at least 60 for `put`. Takes precedence over `expiration`. */
  readonly expirationTtl?: number | undefined;
}

/** The options of `put` and `compareAndSet`. */
export interface KVPutOptions extends KVLifetime {
  /** Any value whose JSON has at most 1,024 bytes. */
  readonly metadata?: unknown;
}

/** The options of `list`. */
export interface KVListOptions {
  /** The most keys in the page, up to 1,000. Default: 1,000. */
  readonly limit?: number | undefined;
  /** Lists only keys that start with this text. Default: all keys. */
  readonly prefix?: string | null | undefined;
  /** The cursor of the previous page. Default: the list starts at its first key. */
  readonly cursor?: string | null | undefined;
}

/** One key of a list. */
export interface KVListKey<Metadata = unknown, Key extends string = string> {
  /** The key. */
  name: Key;
  /** When the key expires, in seconds since the Unix epoch. It is absent if the key never expires. */
  expiration?: number;
  /** The metadata that was stored with the value. */
  metadata?: Metadata;
}

/** One page of keys. Unless `list_complete` is true, pass `cursor` to the next call. */
export type KVListResult<Metadata = unknown, Key extends string = string> = {
  keys: KVListKey<Metadata, Key>[];
  cacheStatus: string | null;
} & ({ list_complete: false; cursor: string } | { list_complete: true });

/** A value with its metadata. */
export interface KVEntry<Value, Metadata = unknown> {
  /** The value, or `null` if the key does not exist. */
  value: Value | null;
  /** The metadata that was stored with the value, or `null` if there is none. */
  metadata: Metadata | null;
  /** A field of Workers KV. It is always null. */
  cacheStatus: string | null;
}

/** A value with its metadata and version. */
export interface KVVersionedEntry<Value, Metadata = unknown> extends KVEntry<Value, Metadata> {
  /** The version for `compareAndSet`, or `null` if the key does not exist. */
  version: number | null;
}

interface CacheOptions {
  /** Allows a result that is up to this many seconds stale, at least 30. Default: the read is strongly consistent. */
  readonly cacheTtl?: number | undefined;
}

type As<Type> = Type | (CacheOptions & { readonly type: Type });
type AsText = "text" | (CacheOptions & { readonly type?: "text" | undefined });

/** The methods of Workers KV's `KVNamespace`. */
export interface KVMethods<Key extends string = string> {
  /**
   * Returns the value as text, or `null` if the key does not exist. The read is strongly consistent unless you pass
   * `cacheTtl`.
   *
   * @throws {TypeError} If an argument has the wrong type.
   * @throws {Error} In the form of Workers KV, if an argument exceeds a limit or Halo fails. A failure of Halo has the
   *   `HaloError` as its `cause`.
   * @example
   * ```ts
   * const kv = haloKV(halo);
   * await kv.put("greeting", "Hello");
   * console.log(await kv.get("greeting")); // Hello
   * ```
   */
  get(key: Key, options?: AsText): Promise<string | null>;
  /**
   * Returns the value parsed as JSON, or `null` if the key does not exist. The type argument is not checked.
   *
   * @throws {SyntaxError} If the value is not JSON.
   * @throws {TypeError} If an argument has the wrong type.
   * @throws {Error} In the form of Workers KV, if an argument exceeds a limit or Halo fails. A failure of Halo has the
   *   `HaloError` as its `cause`.
   * @example
   * ```ts
   * const user = await haloKV(halo).get<{ name: string }>("user:7", "json");
   * ```
   */
  get<Value = unknown>(key: Key, options?: As<"json">): Promise<Value | null>;
  /**
   * Returns the bytes of the value, or `null` if the key does not exist.
   *
   * @throws {TypeError} If an argument has the wrong type.
   * @throws {Error} In the form of Workers KV, if an argument exceeds a limit or Halo fails. A failure of Halo has the
   *   `HaloError` as its `cause`.
   * @example
   * ```ts
   * const image = await haloKV(halo).get("logo.png", "arrayBuffer");
   * ```
   */
  get(key: Key, options?: As<"arrayBuffer">): Promise<ArrayBuffer | null>;
  /**
   * Returns the value as a stream, or `null` if the key does not exist. Use it to pass a large value on.
   *
   * @throws {TypeError} If an argument has the wrong type.
   * @throws {Error} In the form of Workers KV, if an argument exceeds a limit or Halo fails. A failure of Halo has the
   *   `HaloError` as its `cause`.
   * @example
   * ```ts
   * const response = new Response(await haloKV(halo).get("report.pdf", "stream"));
   * ```
   */
  get(key: Key, options?: As<"stream">): Promise<ReadableStream | null>;
  /**
   * Reads up to 100 keys as text. The map has `null` for each key that does not exist.
   *
   * @throws {TypeError} If an argument has the wrong type.
   * @throws {Error} In the form of Workers KV, if an argument exceeds a limit or Halo fails. A failure of Halo has the
   *   `HaloError` as its `cause`.
   * @example
   * ```ts
   * const texts = await haloKV(halo).get(["greeting", "farewell"]);
   * console.log(texts.get("farewell")); // null
   * ```
   */
  get(keys: Key[], options?: AsText): Promise<Map<string, string | null>>;
  /**
   * Reads up to 100 keys as JSON. The map has `null` for each key that does not exist.
   *
   * @throws {TypeError} If an argument has the wrong type.
   * @throws {Error} In the form of Workers KV, if an argument exceeds a limit or Halo fails. A failure of Halo has the
   *   `HaloError` as its `cause`.
   * @example
   * ```ts
   * const users = await haloKV(halo).get<{ name: string }>(
   *   ["user:7", "user:8"],
   *   "json",
   * );
   * ```
   */
  get<Value = unknown>(keys: Key[], options?: As<"json">): Promise<Map<string, Value | null>>;

  /**
   * Returns the value as text, with its metadata. Both are `null` if the key does not exist.
   *
   * @throws {TypeError} If an argument has the wrong type.
   * @throws {Error} In the form of Workers KV, if an argument exceeds a limit or Halo fails. A failure of Halo has the
   *   `HaloError` as its `cause`.
   * @example
   * ```ts
   * const kv = haloKV(halo);
   * await kv.put("greeting", "Hello", { metadata: { language: "en" } });
   * const { value, metadata } = await kv.getWithMetadata<{ language: string }>(
   *   "greeting",
   * );
   * console.log(value, metadata?.language); // Hello en
   * ```
   */
  getWithMetadata<Metadata = unknown>(key: Key, options?: AsText): Promise<KVEntry<string, Metadata>>;
  /**
   * Returns the value parsed as JSON, with its metadata. Both are `null` if the key does not exist.
   *
   * @throws {SyntaxError} If the value is not JSON.
   * @throws {TypeError} If an argument has the wrong type.
   * @throws {Error} In the form of Workers KV, if an argument exceeds a limit or Halo fails. A failure of Halo has the
   *   `HaloError` as its `cause`.
   * @example
   * ```ts
   * const { value, metadata } = await haloKV(halo).getWithMetadata<{
   *   name: string;
   * }>("user:7", "json");
   * ```
   */
  getWithMetadata<Value = unknown, Metadata = unknown>(
    key: Key,
    options: As<"json">,
  ): Promise<KVEntry<Value, Metadata>>;
  /**
   * Returns the bytes of the value, with its metadata. Both are `null` if the key does not exist.
   *
   * @throws {TypeError} If an argument has the wrong type.
   * @throws {Error} In the form of Workers KV, if an argument exceeds a limit or Halo fails. A failure of Halo has the
   *   `HaloError` as its `cause`.
   * @example
   * ```ts
   * const { value, metadata } = await haloKV(halo).getWithMetadata<{
   *   type: string;
   * }>("logo.png", "arrayBuffer");
   * ```
   */
  getWithMetadata<Metadata = unknown>(key: Key, options: As<"arrayBuffer">): Promise<KVEntry<ArrayBuffer, Metadata>>;
  /**
   * Returns the value as a stream, with its metadata. Both are `null` if the key does not exist.
   *
   * @throws {TypeError} If an argument has the wrong type.
   * @throws {Error} In the form of Workers KV, if an argument exceeds a limit or Halo fails. A failure of Halo has the
   *   `HaloError` as its `cause`.
   * @example
   * ```ts
   * const { value, metadata } = await haloKV(halo).getWithMetadata<{
   *   type: string;
   * }>("report.pdf", "stream");
   * const response = new Response(value, {
   *   headers: { "Content-Type": metadata?.type ?? "text/plain" },
   * });
   * ```
   */
  getWithMetadata<Metadata = unknown>(key: Key, options: As<"stream">): Promise<KVEntry<ReadableStream, Metadata>>;
  /**
   * Reads up to 100 keys as text, each with its metadata.
   *
   * @throws {TypeError} If an argument has the wrong type.
   * @throws {Error} In the form of Workers KV, if an argument exceeds a limit or Halo fails. A failure of Halo has the
   *   `HaloError` as its `cause`.
   * @example
   * ```ts
   * const entries = await haloKV(halo).getWithMetadata(["greeting", "farewell"]);
   * console.log(entries.get("greeting")?.metadata);
   * ```
   */
  getWithMetadata<Metadata = unknown>(keys: Key[], options?: AsText): Promise<Map<string, KVEntry<string, Metadata>>>;
  /**
   * Reads up to 100 keys as JSON, each with its metadata.
   *
   * @throws {TypeError} If an argument has the wrong type.
   * @throws {Error} In the form of Workers KV, if an argument exceeds a limit or Halo fails. A failure of Halo has the
   *   `HaloError` as its `cause`.
   * @example
   * ```ts
   * const entries = await haloKV(halo).getWithMetadata<{ name: string }>(
   *   ["user:7", "user:8"],
   *   "json",
   * );
   * console.log(entries.get("user:7")?.value?.name);
   * ```
   */
  getWithMetadata<Value = unknown, Metadata = unknown>(
    keys: Key[],
    options?: As<"json">,
  ): Promise<Map<string, KVEntry<Value, Metadata>>>;

  /**
   * Stores a value of up to 25 MiB. When the call resolves, every read without `cacheTtl` sees it. A key may be written
   * at any rate. A full store refuses the write with `KV PUT failed: 507 …`, and evicts nothing.
   *
   * @throws {TypeError} If an argument has the wrong type.
   * @throws {Error} In the form of Workers KV, if an argument exceeds a limit or Halo fails. A failure of Halo has the
   *   `HaloError` as its `cause`.
   * @example
   * ```ts
   * await haloKV(halo).put("session:7", JSON.stringify({ user: "ada" }), {
   *   expirationTtl: 3_600,
   * });
   * ```
   */
  put(key: Key, value: KVValue, options?: KVPutOptions): Promise<void>;
  /**
   * Deletes the key. Deleting a key that does not exist is not an error.
   *
   * @throws {TypeError} If an argument has the wrong type.
   * @throws {Error} In the form of Workers KV, if an argument exceeds a limit or Halo fails. A failure of Halo has the
   *   `HaloError` as its `cause`.
   * @example
   * ```ts
   * await haloKV(halo).delete("session:7");
   * ```
   */
  delete(key: Key): Promise<void>;
  /**
   * Returns one page of keys, in the order of their UTF-8 bytes. A page may be short or empty although more keys
   * follow, so stop only when `list_complete` is true.
   *
   * @throws {TypeError} If an argument has the wrong type.
   * @throws {Error} In the form of Workers KV, if an argument exceeds a limit or Halo fails. A failure of Halo has the
   *   `HaloError` as its `cause`.
   * @example
   * ```ts
   * const kv = haloKV(halo);
   * let page = await kv.list({ prefix: "session:" });
   * const keys = [...page.keys];
   * while (!page.list_complete) {
   *   page = await kv.list({ prefix: "session:", cursor: page.cursor });
   *   keys.push(...page.keys);
   * }
   * ```
   */
  list<Metadata = unknown>(options?: KVListOptions): Promise<KVListResult<Metadata, Key>>;
}

/** A `KVNamespace` with atomic operations. These reject while a migration still reads from Workers KV. */
export interface HaloKVNamespace<Key extends string = string> extends KVMethods<Key> {
  /**
   * Returns the value as text, with its metadata and the version for `compareAndSet`. All are `null` if the key does
   * not exist.
   *
   * @throws {TypeError} If an argument has the wrong type.
   * @throws {Error} In the form of Workers KV, if an argument exceeds a limit or Halo fails. A failure of Halo has the
   *   `HaloError` as its `cause`.
   * @example
   * ```ts
   * const { value, version } = await haloKV(halo).getWithVersion("greeting");
   * ```
   */
  getWithVersion<Metadata = unknown>(key: Key, type?: "text"): Promise<KVVersionedEntry<string, Metadata>>;
  /**
   * Returns the value parsed as JSON, with its metadata and the version for `compareAndSet`.
   *
   * @throws {SyntaxError} If the value is not JSON.
   * @throws {TypeError} If an argument has the wrong type.
   * @throws {Error} In the form of Workers KV, if an argument exceeds a limit or Halo fails. A failure of Halo has the
   *   `HaloError` as its `cause`.
   * @example
   * ```ts
   * const { value, version } = await haloKV(halo).getWithVersion<string[]>(
   *   "cart",
   *   "json",
   * );
   * ```
   */
  getWithVersion<Value = unknown, Metadata = unknown>(
    key: Key,
    type: "json",
  ): Promise<KVVersionedEntry<Value, Metadata>>;
  /**
   * Returns the bytes of the value, with its metadata and the version for `compareAndSet`.
   *
   * @throws {TypeError} If an argument has the wrong type.
   * @throws {Error} In the form of Workers KV, if an argument exceeds a limit or Halo fails. A failure of Halo has the
   *   `HaloError` as its `cause`.
   * @example
   * ```ts
   * const { value, version } = await haloKV(halo).getWithVersion(
   *   "logo.png",
   *   "arrayBuffer",
   * );
   * ```
   */
  getWithVersion<Metadata = unknown>(key: Key, type: "arrayBuffer"): Promise<KVVersionedEntry<ArrayBuffer, Metadata>>;

  /**
   * Like `put`, but only if the key still has `version`. With `null`, it stores the value only if the key does not
   * exist. Returns whether the value was stored. If not, read the key again and repeat your change.
   *
   * @throws {TypeError} If an argument has the wrong type.
   * @throws {Error} In the form of Workers KV, if an argument exceeds a limit or Halo fails. A failure of Halo has the
   *   `HaloError` as its `cause`.
   * @example
   * ```ts
   * const kv = haloKV(halo);
   * const { value, version } = await kv.getWithVersion<string[]>("cart", "json");
   * const cart = JSON.stringify([...(value ?? []), "tea"]);
   * console.log(await kv.compareAndSet("cart", version, cart)); // true
   * ```
   */
  compareAndSet(key: Key, version: number | null, value: KVValue, options?: KVPutOptions): Promise<boolean>;

  /**
   * Adds an integer (default: 1) to the stored number atomically, and returns the sum. A missing key starts from 0 and
   * gets the lifetime, which may be as short as a second.
   *
   * @throws {Error} If the value is not an integer, or the sum is not a safe integer.
   * @throws {TypeError} If an argument has the wrong type.
   * @throws {Error} In the form of Workers KV, if an argument exceeds a limit or Halo fails. A failure of Halo has the
   *   `HaloError` as its `cause`.
   * @example
   * ```ts
   * const kv = haloKV(halo);
   * console.log(await kv.increment("logins:ada", 1, { expirationTtl: 60 })); // 1
   * ```
   */
  increment(key: Key, by?: number, options?: KVLifetime): Promise<number>;

  /**
   * Deletes the key and returns its value as text, or `null` if there was none. Of concurrent callers, only one gets
   * the value.
   *
   * @throws {TypeError} If an argument has the wrong type.
   * @throws {Error} In the form of Workers KV, if an argument exceeds a limit or Halo fails. A failure of Halo has the
   *   `HaloError` as its `cause`.
   * @example
   * ```ts
   * const kv = haloKV(halo);
   * await kv.put("notice:7", "Saved", { expirationTtl: 60 });
   * console.log(await kv.getAndDelete("notice:7")); // Saved
   * ```
   */
  getAndDelete(key: Key, type?: "text"): Promise<string | null>;
  /**
   * Deletes the key and returns its value parsed as JSON, or `null` if there was none.
   *
   * @throws {SyntaxError} If the value is not JSON. It is then not deleted.
   * @throws {TypeError} If an argument has the wrong type.
   * @throws {Error} In the form of Workers KV, if an argument exceeds a limit or Halo fails. A failure of Halo has the
   *   `HaloError` as its `cause`.
   * @example
   * ```ts
   * const job = await haloKV(halo).getAndDelete<{ id: number }>("next-job", "json");
   * ```
   */
  getAndDelete<Value = unknown>(key: Key, type: "json"): Promise<Value | null>;
  /**
   * Deletes the key and returns the bytes of its value, or `null` if there was none.
   *
   * @throws {TypeError} If an argument has the wrong type.
   * @throws {Error} In the form of Workers KV, if an argument exceeds a limit or Halo fails. A failure of Halo has the
   *   `HaloError` as its `cause`.
   * @example
   * ```ts
   * const nonce = await haloKV(halo).getAndDelete("nonce:7", "arrayBuffer");
   * ```
   */
  getAndDelete(key: Key, type: "arrayBuffer"): Promise<ArrayBuffer | null>;
}

/**
 * A binding of Workers KV, as any version of `@cloudflare/workers-types` declares it. The versions disagree on the result
 * of `getWithMetadata` for several keys, so this type leaves that form out.
 */
export interface KVBinding extends Omit<KVMethods, "getWithMetadata"> {
  /** Returns the value as a stream, with its metadata. Both are `null` if the key does not exist. */
  getWithMetadata(key: string, type: "stream"): Promise<KVEntry<ReadableStream>>;
}

/**
 * A migration between Workers KV and Halo (docs/use/migrate-from-kv.md). Every write goes to both.
 *
 * Migrations are experimental, because they have never run against the real Workers KV, and write to your data. Any
 * release may change them.
 */
export interface KVMigration {
  /** The binding of the Workers KV namespace. */
  readonly kv: KVBinding;
  /** The store that answers reads: `kv` at first, then `halo`, which takes effect once a backfill has succeeded. */
  readonly read: "kv" | "halo";
  /**
   * Keeps a write running after the response. Pass a bound `ctx.waitUntil`, or `waitUntil` from `cloudflare:workers`.
   */
  readonly waitUntil: (promise: Promise<unknown>) => void;
}
