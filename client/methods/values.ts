// The options, results and requests of the client's methods for a single key.

import { known } from "../options/known.ts";
import { GET_STREAM } from "../options/method-options.ts";
import { CHECKED_BY_CALLER } from "../options/option-types.ts";
import {
  type BytesReply,
  type Call,
  type Core,
  callOf,
  type ReadOptions,
  type WriteOptions,
} from "../requests/core.ts";
import { localEntry } from "../requests/local-hits.ts";
import { type Counted, countedOf, type IncrementOptions, type Stored, storedOf } from "../requests/operation.ts";
import { nowMs } from "../requests/retry.ts";
import { bytes, type Codec, encodeWith } from "../wire/codec.ts";
import { decoded, type Entry, type EntryInfo, entryOf, infoOf } from "../wire/entry.ts";
import { invalid, shown } from "../wire/errors.ts";
import { type SetOptions, withDefaultTtl, writeHeaders } from "../wire/headers.ts";
import { lengthIn, rangeIn } from "../wire/held-body.ts";
import { jsonBody } from "../wire/json.ts";
import type { ByteStream } from "../wire/transport.ts";

/** A part of a value. Positions count from 0. */
export interface ByteRange {
  /** Position of the first byte. A negative number counts from the end. */
  readonly start: number;
  /** Position of the last byte, inclusive. Default: the last byte of the value. */
  readonly end?: number | undefined;
}

/** The options of a read of one key. */
export interface GetOptions extends ReadOptions {
  /**
   * Also accepts a stale value that Halo still keeps, for example for its `staleIfErrorMs`. `"any"` accepts every such
   * value. A number accepts a value that has been stale for at most that many milliseconds, rounded down to whole
   * seconds. Default: only values within their `staleWhileRevalidateMs`.
   */
  readonly maxStaleMs?: number | "any" | undefined;
}

/** The options of a read that returns a stream. */
export interface GetStreamOptions extends GetOptions {
  /** The part of the value to read. Default: all of it. */
  readonly range?: ByteRange | undefined;
}

/** A value as a stream, with its metadata. */
export interface StreamEntry extends Entry<ByteStream> {
  /** The number of bytes in the stream, or undefined if the reply does not state it. */
  readonly size: number | undefined;
  /** The part of the value that was sent, if a range was requested. */
  readonly range: { readonly start: number; readonly end: number; readonly total: number } | undefined;
}

/** The options of {@link Halo.setStream}. */
export interface SetStreamOptions extends SetOptions {
  /** The content type to store. Default: the type of the blob, or `application/octet-stream`. */
  readonly contentType?: string | undefined;
}

/** Whether {@link Halo.compareAndSet} stored the value, and the version that the key has now. */
export type CompareAndSetResult =
  | { readonly stored: true; readonly version: number }
  /** The value was not stored. `version` is the current version, or undefined if the key does not exist. */
  | { readonly stored: false; readonly version: number | undefined };

const RANGE = { start: CHECKED_BY_CALLER, end: CHECKED_BY_CALLER };

export async function readEntry<T>(
  core: Core,
  key: string,
  codec: Codec<T>,
  options: GetOptions,
): Promise<Entry<T> | undefined> {
  const hit = core.options.local?.get(core, key, options);
  if (hit !== undefined) return decoded(localEntry(key, codec, hit));
  return decoded(entryOf(key, codec, await core.send(readCall("GET", key, options), options)));
}

export async function readInfo(core: Core, key: string, options: GetOptions = {}): Promise<EntryInfo | undefined> {
  const reply = await core.send(readCall("HEAD", key, options), options);
  const info = infoOf(reply);
  return reply.status === 404 ? undefined : info;
}

export async function readStream(core: Core, key: string, options: GetStreamOptions): Promise<StreamEntry | undefined> {
  const own = known(options, GET_STREAM);
  const call = readCall("GET", key, own);
  const headers = { ...call.headers, Range: own.range && rangeHeader(known(own.range, RANGE)) };
  const reply = await core.send({ ...call, headers, isStreamed: true }, own);
  if (reply.status === 404) return undefined;
  return {
    ...infoOf(reply),
    value: new Response(reply.body ?? "").body as ByteStream,
    size: lengthIn(reply.headers),
    range: rangeIn(reply.headers),
  };
}

export async function writeValue<T>(
  core: Core,
  key: string,
  value: T,
  codec: Codec<T>,
  options: SetOptions,
): Promise<Stored> {
  return storedBy(await core.send(putCall(core, key, encodeWith(codec, value), codec.contentType, options), options));
}

export function putCall(core: Core, key: string, body: Call["body"], contentType: string, options: SetOptions): Call {
  const headers = { ...writeHeaders(withDefaultTtl(core.options, options)), "Content-Type": contentType };
  return callOf("PUT", "/v1/kv/", key, { headers, body });
}

/**
 * Makes a write that returns the old value. It first reads the old value, because the write would destroy a value that
 * cannot be decoded. Another writer may still store such a value in between. The error then has the bytes of that
 * value.
 */
export async function takePrevious<T>(
  core: Core,
  key: string,
  codec: Codec<T>,
  call: Call,
  options: WriteOptions,
): Promise<T | undefined> {
  const endMs = core.endMsOf(options);
  const { signal, deadlineMs } = options;
  if (codec !== bytes) await readEntry(core, key, codec, { signal, deadlineMs, consistency: "strong" });
  const reply = await core.send(
    { ...call, headers: { ...call.headers, "Halo-Return": "previous" } },
    { ...options, deadlineMs: endMs - nowMs() },
  );
  // Statuses 201 and 204 mean that there was no old value.
  return decoded(entryOf(key, codec, reply))?.value;
}

export async function addToCounter(
  core: Core,
  key: string,
  request: object,
  options: WriteOptions & IncrementOptions,
): Promise<Counted> {
  const { headers, body } = jsonBody(request);
  const all = { ...writeHeaders(withDefaultTtl(core.options, options)), ...headers };
  return countedOf(await core.json(callOf("POST", "/v1/counters/", key, { headers: all, body }), options));
}

export function readCall(method: "GET" | "HEAD", key: string, { maxStaleMs }: GetOptions): Call {
  // Rounds down, so that the value is never staler than the caller accepts.
  const stale = maxStaleMs === "any" ? "max-stale" : `max-stale=${Math.floor((maxStaleMs ?? 0) / 1_000)}`;
  const headers = { "Cache-Control": maxStaleMs === undefined ? undefined : stale };
  return callOf(method, "/v1/kv/", key, { headers, kind: "read", mayMiss: true });
}

export function storedBy(reply: BytesReply): Stored {
  return storedOf({ ...reply, ...infoOf(reply) });
}

function rangeHeader({ start, end }: ByteRange): string {
  if (!Number.isInteger(start) || (end !== undefined && (start < 0 || !Number.isInteger(end) || end < start))) {
    throw invalid("malformed-range", `the range is ${shown(start)} to ${shown(end)}: expected whole numbers in order`);
  }
  return start < 0 ? `bytes=${start}` : `bytes=${start}-${end ?? ""}`;
}
