// Checks and converts the arguments of KV methods as Workers KV does, with its errors. Callers may be untyped, so every
// argument is unknown. test/cluster/kv.test.ts compares the results with those of the runtime and Miniflare.

import { utf8 } from "../wire/codec.ts";
import type { Bytes } from "../wire/transport.ts";

// The limits of Workers KV: https://developers.cloudflare.com/kv/platform/limits/
const KEY_BYTES_MAX = 512;
export const VALUE_BYTES_MAX = 25 * 1_048_576;
const METADATA_BYTES_MAX = 1_024;
export const TTL_SECONDS_MIN = 60;
const CACHE_TTL_SECONDS_MIN = 30;
const BULK_KEYS_MAX = 100;
const LIST_KEYS_MAX = 1_000;

/** The operation that an error names. */
export type Method = "GET" | "GET_BULK" | "PUT" | "DELETE";

/** An error in the form of Workers KV. Applications look for the status in its message. */
export function kvError(method: Method, status: number, text: string, cause?: unknown): Error {
  return new Error(`KV ${method} failed: ${status} ${text}`, cause === undefined ? undefined : { cause });
}

export function nowSeconds(): number {
  return Math.floor(Date.now() / 1_000);
}

/** Converts any value to a string, as the runtime does. It replaces lone surrogates, because Halo stores only UTF-8. */
function textOf(value: unknown): string {
  return `${value}`.toWellFormed();
}

/** Converts a numeric option to a 32-bit integer, as the runtime does. */
function integerOf(value: unknown): number | undefined {
  if (value === undefined) return undefined;
  // Unlike `Number`, the operator refuses a bigint, as the runtime does.
  const number = +(value as number);
  if (!Number.isFinite(number)) return 0;
  if (number >= -(2 ** 31) && number < 2 ** 31) return Math.trunc(number);
  throw new TypeError("Value out of range. Must be between -2147483648 and 2147483647 (inclusive).");
}

/** The runtime's error for an argument that is missing, or has the wrong type. `position` counts from 1. */
function wrongArgument(method: string, position: number, type: string): TypeError {
  return new TypeError(
    `Failed to execute '${method}' on 'KvNamespace': parameter ${position} is not of type '${type}'.`,
  );
}

/** Throws if the caller has passed fewer arguments than `types` lists. An explicit `undefined` becomes a string instead. */
export function requireArguments(method: string, args: readonly unknown[], ...types: readonly string[]): void {
  const missing = types[args.length];
  if (missing === undefined) return;
  // Converts the given arguments first, because the runtime reports an error in one of them before a missing argument.
  for (const given of args) textOf(given);
  throw wrongArgument(method, args.length + 1, missing);
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return Object(value) === value;
}

/**
 * Returns the options as an object, and refuses a primitive. Otherwise `put(key, value, 600)` would store a key that
 * never expires.
 */
function fieldsOf(options: unknown, ...argument: Parameters<typeof wrongArgument>): Readonly<Record<string, unknown>> {
  const fields = options ?? {};
  if (isObject(fields)) return fields;
  throw wrongArgument(...argument);
}

export function keyOf(method: Method, given: unknown): string {
  const key = textOf(given);
  if (key === "") throw new TypeError("Key name cannot be empty.");
  if (key === "." || key === "..") throw new TypeError(`"${key}" is not allowed as a key name.`);
  checkKeyLength(method, key);
  return key;
}

function checkKeyLength(method: Method, key: string): void {
  const { length } = utf8(key);
  if (length <= KEY_BYTES_MAX) return;
  throw kvError(method, 414, `UTF-8 encoded length of ${length} exceeds key length limit of ${KEY_BYTES_MAX}.`);
}

export interface ReadOptions {
  /** The requested type. Workers KV checks it only if the key exists. */
  readonly type: string;
  readonly cacheTtl: number | undefined;
}

export function readOptionsOf(options: unknown): ReadOptions {
  const { type = "text", cacheTtl } = isObject(options) ? options : { type: options ?? undefined };
  return { type: textOf(type), cacheTtl: integerOf(cacheTtl) };
}

/** The arguments of a read, converted but not checked. A later change to the caller's objects does not affect them. */
export interface Read extends ReadOptions {
  readonly key: string | readonly string[];
}

export function readOf(key: unknown, options: unknown): Read {
  return { key: Array.isArray(key) ? Array.from(key, textOf) : textOf(key), ...readOptionsOf(options) };
}

export function checkCacheTtl(method: Method, cacheTtl: number | undefined): void {
  if (cacheTtl === undefined || cacheTtl >= CACHE_TTL_SECONDS_MIN) return;
  throw kvError(method, 400, `Invalid cache_ttl of ${cacheTtl}. Cache TTL must be at least ${CACHE_TTL_SECONDS_MIN}.`);
}

export function checkBulkRead(keys: readonly string[], { type, cacheTtl }: ReadOptions): void {
  const refusal = (text: string) => kvError("GET_BULK", 400, text);
  if (!["text", "json", ""].includes(type)) throw refusal(`"${type}" is not a valid type. Use "json" or "text"`);
  if (keys.length > BULK_KEYS_MAX) throw refusal(`You can request a maximum of ${BULK_KEYS_MAX} keys`);
  if (keys.length === 0) throw refusal("You must request a minimum of 1 key");
  for (const key of keys) {
    if (key === "") throw refusal("Key names must not be empty");
    if (key === "." || key === "..") throw refusal(`Illegal key name "${key}". Please use a different name.`);
    checkKeyLength("GET_BULK", key);
    checkCacheTtl("GET_BULK", cacheTtl);
  }
}

export interface Listing {
  readonly limit: number;
  readonly prefix: string;
  /** The cursor of the previous page. It is empty for the first page. */
  readonly cursor: string;
}

export function listingOf(options: unknown): Listing {
  const fields = fieldsOf(options, "list", 1, "ListOptions");
  const limit = integerOf(fields.limit) ?? 0;
  const [prefix, cursor] = [textOf(fields.prefix ?? ""), textOf(fields.cursor ?? "")];
  if (limit > LIST_KEYS_MAX) {
    const advice = `Please specify an integer less than ${LIST_KEYS_MAX}.`;
    throw kvError("GET", 400, `Invalid key_count_limit of ${limit}. ${advice}`);
  }
  checkKeyLength("GET", prefix);
  return { limit: limit > 0 ? limit : LIST_KEYS_MAX, prefix, cursor };
}

/** A checked lifetime. At most one field is present. */
export interface Expiry {
  readonly expiration?: number;
  readonly expirationTtl?: number;
}

/** A checked write. */
export interface Put {
  readonly key: string;
  readonly value: Bytes;
  readonly expiry: Expiry;
  /** The metadata as JSON, or undefined if there is none. */
  readonly metadata: string | undefined;
}

/** Checks the arguments of `put`. Reads a stream to its end, so that the write can be repeated and sent to two stores. */
export async function putOf(givenKey: unknown, given: unknown, options: unknown): Promise<Put> {
  // The order of these steps decides which of several mistakes is reported.
  const [name, content] = [textOf(givenKey), isObject(given) ? given : textOf(given)];
  const fields = fieldsOf(options, "put", 3, "PutOptions");
  const lifetime = { expiration: integerOf(fields.expiration), expirationTtl: integerOf(fields.expirationTtl) };
  const key = keyOf("PUT", name);
  const givenMetadata = fields.metadata ?? undefined;
  const metadata: string | undefined = JSON.stringify(givenMetadata);
  const body = bodyOf(content);
  const expiry = expiryOf(lifetime, TTL_SECONDS_MIN);
  if (givenMetadata !== undefined && metadata === undefined)
    throw new TypeError("KV put() accepts only metadata that can be serialized as JSON.");
  const { length } = utf8(metadata ?? "");
  if (length > METADATA_BYTES_MAX)
    throw kvError("PUT", 413, `Metadata length of ${length} exceeds limit of ${METADATA_BYTES_MAX}.`);
  const value = body instanceof ReadableStream ? await readUpTo(body, VALUE_BYTES_MAX, valueTooLarge) : body;
  if (value.length > VALUE_BYTES_MAX) throw valueTooLarge(value.length);
  return { key, value, expiry, metadata };
}

function valueTooLarge(length: number): Error {
  return kvError("PUT", 413, `Value length of ${length} exceeds limit of ${VALUE_BYTES_MAX}.`);
}

/** Copies bytes, so that the caller may reuse its buffer at once. */
function bodyOf(value: string | object): Bytes | ReadableStream {
  const body = value instanceof ReadableStream ? unused(value) : copyOf(value);
  if (body !== undefined) return body;
  throw new TypeError("KV put() accepts only strings, ArrayBuffers, ArrayBufferViews, and ReadableStreams as values.");
}

/**
 * Refuses a stream that was read before, as in a retry. Otherwise its unread part would be stored as the whole value.
 */
function unused(stream: ReadableStream): ReadableStream {
  if (stream.locked) throw new TypeError("The ReadableStream has been locked to a reader.");
  try {
    // Streams do not show whether they were read, but this constructor checks it.
    new Response(stream);
    return stream;
  } catch {
    throw new TypeError("This ReadableStream is disturbed.");
  }
}

/** Returns a copy of the bytes of a string, a buffer or a view. Returns undefined for any other value. */
function copyOf(value: unknown): Bytes | undefined {
  if (typeof value === "string") return utf8(value);
  // Checks the string tag, which also identifies the buffers of another realm, such as a test runner's.
  const isBuffer = /^\[object (?:Shared)?ArrayBuffer\]$/.test(Object.prototype.toString.call(value));
  if (!isBuffer && !ArrayBuffer.isView(value)) return undefined;
  // A detached buffer has the length 0, and cannot be viewed.
  if ((value as ArrayBuffer).byteLength === 0) return new Uint8Array(0);
  return (ArrayBuffer.isView(value) ? viewOf(value) : new Uint8Array(value as ArrayBuffer)).slice();
}

function viewOf({ buffer, byteOffset, byteLength }: ArrayBufferView): Uint8Array {
  return new Uint8Array(buffer, byteOffset, byteLength);
}

/** Returns the lifetime in `options`. Throws KV's error if it is shorter than `secondsMin` seconds. */
export function expiryOf(options: unknown, secondsMin: number): Expiry {
  const fields = fieldsOf(options, "increment", 3, "PutOptions");
  const [expiration, expirationTtl] = [integerOf(fields.expiration), integerOf(fields.expirationTtl)];
  if (expirationTtl !== undefined) {
    if (expirationTtl >= secondsMin) return { expirationTtl };
    const advice =
      expirationTtl > 0 ? `Expiration TTL must be at least ${secondsMin}.` : "Please specify integer greater than 0.";
    throw kvError("PUT", 400, `Invalid expiration_ttl of ${expirationTtl}. ${advice}`);
  }
  if (expiration === undefined) return {};
  const seconds = expiration - nowSeconds();
  if (seconds >= secondsMin) return { expiration };
  const advice =
    seconds > 0
      ? `Expiration times must be at least ${secondsMin} seconds in the future.`
      : "Please specify integer greater than the current number of seconds since the UNIX epoch.";
  throw kvError("PUT", 400, `Invalid expiration of ${expiration}. ${advice}`);
}

/**
 * Reads a stream of bytes or strings, and leaves it locked. After more than `bytesMax` bytes, cancels it and throws
 * `tooLarge(bytes so far)`.
 */
export async function readUpTo(
  stream: ReadableStream,
  bytesMax: number,
  tooLarge: (length: number) => Error,
): Promise<Bytes> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  const reader = stream.getReader();
  for (let read = await reader.read(); !read.done; read = await reader.read()) {
    // Copies the chunk, because its source may reuse the buffer.
    const chunk = copyOf(read.value);
    length += chunk?.length ?? 0;
    if (chunk === undefined || length > bytesMax) {
      const error = chunk === undefined ? new TypeError("This ReadableStream did not return bytes.") : tooLarge(length);
      // Does not await the cancellation, because a branch of `tee()` waits until the other branch is cancelled too.
      reader.cancel(error).catch(() => undefined);
      throw error;
    }
    chunks.push(chunk);
  }
  const all = new Uint8Array(length);
  let at = 0;
  for (const chunk of chunks) {
    all.set(chunk, at);
    at += chunk.length;
  }
  return all;
}
