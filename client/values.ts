// The client's methods for a single key.

import { bytes, type Codec, type CodecAndOptions, codecAndOptions, encodeWith, type Json } from "./codec.ts";
import { type BytesReply, type Call, type Core, callOf, type ReadOptions, type WriteOptions } from "./core.ts";
import { decoded, type Entry, type EntryInfo, entryOf, infoOf } from "./entry.ts";
import { HaloError, HaloPreconditionFailedError, invalid, notHalo, numberOf, settled } from "./errors.ts";
import { fill } from "./fill.ts";
import { bytesOf, type Conditions, type Lifetime, type SetOptions, withDefaults, writeHeaders } from "./headers.ts";
import { jsonBody } from "./json.ts";
import { type Counted, countedOf, counterBody, type IncrementOptions, type Stored, storedOf } from "./operation.ts";
import type { Filled, GetOrSetOptions, Loader } from "./options/fill-options.ts";
import {
  CHANGE,
  CONDITIONS,
  FILL,
  GET,
  INCREMENT,
  known,
  knownFallback,
  type Names,
  READ,
  SET,
  STORE,
  WRITE,
} from "./options/known.ts";
import { nowMs } from "./retry.ts";
import type { ByteStream } from "./transport.ts";

export interface ByteRange {
  /** Position of the first byte. A negative number counts from the end. */
  readonly start: number;
  /** Position of the last byte, inclusive. Absent: the last byte of the value. */
  readonly end?: number | undefined;
}

export interface GetOptions extends ReadOptions {
  /** Accepts a stale value too: any, or only one that has been stale for at most this many seconds. */
  readonly maxStaleSeconds?: number | "any" | undefined;
}

export interface GetStreamOptions extends GetOptions {
  readonly range?: ByteRange | undefined;
}

export interface StreamEntry extends Entry<ByteStream> {
  /** Bytes in the stream. Undefined: the reply does not say. */
  readonly size: number | undefined;
  /** The part of the value that was sent, if a range was requested. */
  readonly range: { readonly start: number; readonly end: number; readonly total: number } | undefined;
}

export interface SetStreamOptions extends SetOptions {
  readonly contentType?: string | undefined;
}

export type CompareAndSetResult =
  | { readonly stored: true; readonly version: number }
  /** The value was not stored. `version`: the current version; undefined: there is no entry. */
  | { readonly stored: false; readonly version: number | undefined };

export class ValueClient {
  protected readonly core: Core;

  constructor(core: Core) {
    this.core = core;
  }

  /**
   * Returns the value, or `undefined` if the key does not exist. A stored `null`, `false`, `0` or `""` is returned as
   * it is. Rejects with `HaloDecodeError` if the codec cannot decode the value.
   *
   * @example
   * const user = await halo.get<User>("user:7");
   */
  async get<T = Json>(key: string, ...rest: CodecAndOptions<T, GetOptions>): Promise<T | undefined> {
    return (await this.getEntry(key, ...rest))?.value;
  }

  /**
   * Like `get`, but returns the value with its version, age, tags and other metadata.
   *
   * @example
   * const entry = await halo.getEntry<User>("user:7");
   * console.log(entry?.value.name, entry?.version);
   */
  async getEntry<T = Json>(key: string, ...rest: CodecAndOptions<T, GetOptions>): Promise<Entry<T> | undefined> {
    const [codec, options] = this.chosen(rest, GET);
    return decoded(entryOf(key, codec, await this.core.send(readCall("GET", key, options), options)));
  }

  /**
   * Returns the metadata of a value without the value.
   *
   * @example
   * const isCached = (await halo.head("user:7")) !== undefined;
   */
  async head(key: string, options: GetOptions = {}): Promise<EntryInfo | undefined> {
    const reply = await this.core.send(readCall("HEAD", key, known(options, GET)), options);
    const info = infoOf(reply);
    return reply.status === 404 ? undefined : info;
  }

  /**
   * Returns the value, or a range of it, as a stream, or `undefined` if the key does not exist. Read the stream to its
   * end, or cancel it.
   *
   * @example
   * return new Response(await halo.getStream("report.pdf"));
   */
  async getStream(key: string, options?: GetStreamOptions): Promise<ByteStream | undefined> {
    return (await this.getStreamEntry(key, options))?.value;
  }

  /**
   * Like `getStream`, but returns the stream with its size and the entry's metadata.
   *
   * @example
   * const file = await halo.getStreamEntry("report.pdf");
   * if (file) return new Response(file.value, { headers: { "Content-Type": file.contentType } });
   */
  async getStreamEntry(key: string, options: GetStreamOptions = {}): Promise<StreamEntry | undefined> {
    const call = readCall("GET", key, known(options, { range: true, ...GET }));
    const headers = { ...call.headers, Range: options.range && rangeHeader(options.range) };
    const reply = await this.core.send({ ...call, headers, isStreamed: true }, options);
    if (reply.status === 404) return undefined;
    const [start = 0, end = 0, total] = (reply.headers["content-range"]?.match(/\d+/g) ?? []).map(Number);
    return {
      ...infoOf(reply),
      value: new Response(reply.body ?? "").body as ByteStream,
      size: numberOf(reply.headers["content-length"]),
      range: total ? { start, end, total } : undefined,
    };
  }

  /**
   * Stores a value. It is JSON unless you give a codec. Rejects with `HaloInvalidRequestError`, and sends nothing, if
   * the value cannot be encoded.
   *
   * @example
   * await halo.set("user:7", { name: "Ada" }, { ttlSeconds: 60, tags: ["users"] });
   * await halo.set("page", "<h1>Hello</h1>", text);
   */
  async set<T>(key: string, value: T, ...rest: CodecAndOptions<T, SetOptions>): Promise<Stored> {
    const [codec, options] = this.chosen(rest, SET);
    return storedBy(
      await this.core.send(this.#put(key, encodeWith(codec, value), codec.contentType, options), options),
    );
  }

  /**
   * Stores a blob or a stream. To allow retries, pass a blob, or a function that creates the stream. A bare stream can
   * be sent only once.
   *
   * @example
   * await halo.setStream("report.pdf", new Blob([report], { type: "application/pdf" }));
   */
  async setStream(
    key: string,
    source: ByteStream | Blob | (() => ByteStream),
    options: SetStreamOptions = {},
  ): Promise<Stored> {
    known(options, { contentType: true, ...SET });
    const type = (source instanceof Blob && source.type) || bytes.contentType;
    return storedBy(await this.core.send(this.#put(key, source, options.contentType ?? type, options), options));
  }

  /**
   * Returns the cached value. On a miss, calls `loader`, then stores and returns its result. A fill lease ensures that
   * only one caller loads a key at a time. The loader can call `setOptions` to change how its result is stored, or
   * `skip` to leave it out of the cache.
   *
   * If Halo is unavailable, returns the loader's result after at most `fallbackAfterMs`, and calls `onError`. Rejects
   * with the loader's error, `HaloInvalidRequestError` or `HaloUnauthorizedError`.
   *
   * @example
   * const rates = await halo.getOrSet("rates", async ({ signal, setOptions }) => {
   *   const rates = await fetchRates(signal);
   *   setOptions({ ttlSeconds: rates.validSeconds });
   *   return rates;
   * });
   */
  async getOrSet<T>(key: string, loader: Loader<T>, ...rest: CodecAndOptions<T, GetOrSetOptions>): Promise<T> {
    return (await this.getOrSetEntry(key, loader, ...rest)).value;
  }

  /**
   * Like `getOrSet`, but returns the value with its version and its `source`.
   *
   * @example
   * const { value, source } = await halo.getOrSetEntry("page:home", () => render("home"));
   */
  async getOrSetEntry<T>(
    key: string,
    loader: Loader<T>,
    ...rest: CodecAndOptions<T, GetOrSetOptions>
  ): Promise<Filled<T>> {
    const [codec, options] = this.chosen(rest, { ...STORE, ...FILL, ...READ });
    return await fill(this.core, key, loader, codec, knownFallback(options));
  }

  /**
   * Deletes the value. Returns whether there was a value.
   *
   * @example
   * await halo.delete("user:7");
   */
  async delete(key: string, options: WriteOptions & Conditions = {}): Promise<boolean> {
    known(options, { ...CONDITIONS, ...WRITE });
    const call = callOf("DELETE", "/v1/kv/", key, { headers: writeHeaders(options) });
    const existed = (await this.core.send(call, options)).headers["halo-existed"];
    if (!existed) throw notHalo();
    return existed === "true";
  }

  /**
   * Sets a new lifetime; without one, the value never expires. Returns the version, or `undefined` if the key does not
   * exist.
   *
   * @example
   * await halo.touch("user:7", { ttlSeconds: 60 });
   */
  async touch(key: string, options: WriteOptions & Lifetime & Conditions = {}): Promise<number | undefined> {
    known(options, { ...CHANGE, ...WRITE });
    const call = callOf("POST", "/v1/touch/", key, { headers: writeHeaders(options), mayMiss: true });
    const reply = await this.core.send(call, options);
    return reply.status === 404 ? undefined : infoOf(reply).version;
  }

  /**
   * Adds an integer to the stored number and returns the sum, which is exact to 64 bits. A negative `by` subtracts.
   * Rejects with `HaloCounterError` if the value is not a number, or if the sum is out of bounds.
   *
   * @example
   * const visits = await halo.increment("visits"); // a bigint
   */
  async increment(key: string, by?: bigint | number, options?: WriteOptions & IncrementOptions): Promise<bigint> {
    return (await this.incrementEntry(key, by, options)).value;
  }

  /**
   * Like `increment`, but returns the sum with the entry's version and expiry, and whether the call created the entry.
   *
   * @example
   * const { value, expiresMs } = await halo.incrementEntry("visits", 1, { ttlMs: 1_500 });
   */
  async incrementEntry(
    key: string,
    by: bigint | number = 1,
    options: WriteOptions & IncrementOptions = {},
  ): Promise<Counted> {
    return countedOf(await this.#count(key, counterBody(by, options), options));
  }

  /**
   * Adds a floating-point number to the stored number and returns the sum.
   *
   * @example
   * const balance = await halo.incrementFloat("balance", -0.5);
   */
  async incrementFloat(key: string, by: number, options?: WriteOptions & IncrementOptions): Promise<number> {
    return (await this.incrementFloatEntry(key, by, options)).value;
  }

  /**
   * Like `incrementFloat`, but returns the sum with the entry's version, and whether the call created the entry.
   *
   * @example
   * const { value, version } = await halo.incrementFloatEntry("balance", -0.5);
   */
  async incrementFloatEntry(
    key: string,
    by: number,
    options: WriteOptions & IncrementOptions = {},
  ): Promise<Counted<number>> {
    const found = await this.#count(key, { ...counterBody(by, options), float: true }, options);
    return { ...found, value: Number(found.value) };
  }

  /**
   * Adds text or bytes to the end of the stored value.
   *
   * @example
   * await halo.append("journal", "one more line\n");
   */
  async append(
    key: string,
    value: string | Uint8Array,
    options: WriteOptions & Lifetime & Conditions = {},
  ): Promise<Stored> {
    const headers = writeHeaders(withDefaults(this.core.options, known(options, { ...CHANGE, ...WRITE })));
    const call = callOf("POST", "/v1/append/", key, { headers, body: bytesOf(value), bytesMax: 1_048_576 });
    return storedBy(await this.core.send(call, options));
  }

  /**
   * Replaces the value and returns the old one, or undefined if there was none. If the old value cannot be decoded, it
   * stays and the call rejects with `HaloDecodeError`.
   *
   * @example
   * const before = await halo.getAndSet("state", "running");
   */
  async getAndSet<T>(key: string, value: T, ...rest: CodecAndOptions<T, SetOptions>): Promise<T | undefined> {
    const [codec, options] = this.chosen(rest, SET);
    return await this.#take(key, codec, this.#put(key, encodeWith(codec, value), codec.contentType, options), options);
  }

  /**
   * Removes the value and returns it. If it cannot be decoded, it stays and the call rejects with `HaloDecodeError`.
   *
   * @example
   * const job = await halo.getAndDelete<Job>("next-job");
   */
  async getAndDelete<T = Json>(
    key: string,
    ...rest: CodecAndOptions<T, WriteOptions & Conditions>
  ): Promise<T | undefined> {
    const [codec, options] = this.chosen(rest, { ...CONDITIONS, ...WRITE });
    return await this.#take(key, codec, callOf("DELETE", "/v1/kv/", key, { headers: writeHeaders(options) }), options);
  }

  /**
   * Stores the value only if the current version is `expected`. If `expected` is undefined, stores it only if there is
   * no entry.
   *
   * @example
   * const entry = await halo.getEntry<string[]>("cart");
   * const { stored } = await halo.compareAndSet("cart", entry?.version, [...(entry?.value ?? []), "tea"]);
   */
  async compareAndSet<T>(
    key: string,
    expected: number | undefined,
    value: T,
    ...rest: CodecAndOptions<T, Omit<SetOptions, keyof Conditions>>
  ): Promise<CompareAndSetResult> {
    const [codec, options] = this.chosen(rest, { ...STORE, sourceVersion: true, ...WRITE });
    const found = await settled(
      this.set(key, value, codec, { ...options, ifVersion: expected, ifAbsent: expected === undefined }),
    );
    const stored = !(found instanceof HaloError);
    if (stored || found instanceof HaloPreconditionFailedError)
      return { stored, version: found.version } as CompareAndSetResult;
    throw found;
  }

  protected chosen<T, Options extends object>(
    rest: CodecAndOptions<T, Options>,
    names: NoInfer<Names<Options>>,
  ): readonly [Codec<T>, Options] {
    const [codec, options] = codecAndOptions(rest, this.core.options.codec);
    return [codec, known(options, names)];
  }

  #put(key: string, body: Call["body"], contentType: string, options: SetOptions): Call {
    const headers = { ...writeHeaders(withDefaults(this.core.options, options)), "Content-Type": contentType };
    return callOf("PUT", "/v1/kv/", key, { headers, body });
  }

  /**
   * Makes a write that returns the old value. It first reads the old value, because the write would destroy a value
   * that cannot be decoded. Race: another writer may store such a value in between. The error then has the bytes of
   * that value.
   */
  async #take<T>(key: string, codec: Codec<T>, call: Call, options: WriteOptions): Promise<T | undefined> {
    const endMs = this.core.endMsOf(options);
    const { signal, deadlineMs } = options;
    if (codec !== bytes)
      await this.get(key, codec, { signal, deadlineMs, consistency: "strong", maxStaleSeconds: "any" });
    const reply = await this.core.send(
      { ...call, headers: { ...call.headers, "Halo-Return": "previous" } },
      { ...options, deadlineMs: endMs - nowMs() },
    );
    // Statuses 201 and 204 mean that there was no old value.
    return decoded(entryOf(key, codec, reply))?.value;
  }

  async #count(key: string, request: object, options: WriteOptions & IncrementOptions): Promise<Counted<string>> {
    known(options, { ...INCREMENT, ...WRITE });
    const { headers, body } = jsonBody(request);
    const complete = options.ttlMs === undefined ? withDefaults(this.core.options, options) : options;
    const all = { ...writeHeaders(complete), ...headers };
    return await this.core.json(callOf("POST", "/v1/counters/", key, { headers: all, body }), options);
  }
}

export function readCall(method: "GET" | "HEAD", key: string, { maxStaleSeconds }: GetOptions): Call {
  // Rounds down, so that the value is never staler than the caller accepts.
  const stale = maxStaleSeconds === "any" ? "max-stale" : `max-stale=${Math.floor(maxStaleSeconds ?? 0)}`;
  const headers = { "Cache-Control": maxStaleSeconds === undefined ? undefined : stale };
  return callOf(method, "/v1/kv/", key, { headers, kind: "read", mayMiss: true });
}

function storedBy(reply: BytesReply): Stored {
  return storedOf({ ...reply, ...infoOf(reply) });
}

function rangeHeader({ start, end }: ByteRange): string {
  if (!Number.isInteger(start) || (end !== undefined && (start < 0 || !Number.isInteger(end) || end < start))) {
    throw invalid("malformed-range", `${start}-${end}: expected whole numbers`);
  }
  return start < 0 ? `bytes=${start}` : `bytes=${start}-${end ?? ""}`;
}
