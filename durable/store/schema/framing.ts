// Pure. The frame of all encoded data of the state machine: a version byte, then one MessagePack value.
//
//   ┌─────────┬───────────────────────────────────────────────┐
//   │ version │ MessagePack array, fields by position         │
//   └─────────┴───────────────────────────────────────────────┘
//
// Every JavaScript string is decoded exactly as it was encoded. The leader applies its own objects, and the other replicas
// apply what they decode, so any difference would make their states diverge.
//
// A replica that cannot read its log must stop. So decoding errors are thrown, and never returned as values.

import { Decoder, Encoder, ExtData, ExtensionCodec } from "@msgpack/msgpack";
import { UnsupportedFormatError } from "../../../common/format.ts";
import { readUtf8, toUtf8 } from "./utf8.ts";

/**
 * Maximum number of items of an encoded array. A real batch has far fewer. The limit keeps a damaged length from
 * causing an allocation of gigabytes.
 */
export const WIRE_ARRAY_LENGTH_MAX = 65_536;

/**
 * The encoder or decoder is replaced after a message of more than this many bytes. The encoder's buffer never shrinks,
 * and the decoder keeps its last input. So one large batch would otherwise keep occupying memory that all objects of
 * the isolate share.
 */
const CODEC_RETAINED_BYTES_MAX = 256 * 1024;

export { UnsupportedFormatError };

/** Thrown if the bytes are truncated or damaged, or have another format. */
export class MalformedBytesError extends Error {
  override readonly name = "MalformedBytesError";
}

/** An encoded object: its fields by position. */
export type Wire = readonly unknown[];

/** MessagePack extension type of a string that the type `str` would alter. The payload is WTF-8 (store/schema/utf8.ts). */
const EXACT_STRING_TYPE = 0;
const BYTE_ORDER_MARK = 0xfeff;

const extensionCodec = new ExtensionCodec();
extensionCodec.register({ type: EXACT_STRING_TYPE, encode: () => null, decode: readUtf8 });
const DECODER_OPTIONS = { maxArrayLength: WIRE_ARRAY_LENGTH_MAX, extensionCodec };

let encoder = new Encoder();
let decoder = new Decoder(DECODER_OPTIONS);

/**
 * Wraps the strings that the MessagePack library would alter in an extension type. The library passes long strings
 * through TextEncoder, which replaces lone surrogates, and TextDecoder, which removes a leading U+FEFF.
 */
function withExactStrings(wire: unknown): unknown {
  if (Array.isArray(wire)) return wire.map(withExactStrings);
  const isAltered = typeof wire === "string" && (wire.charCodeAt(0) === BYTE_ORDER_MARK || !wire.isWellFormed());
  return isAltered ? new ExtData(EXACT_STRING_TYPE, toUtf8(wire)) : wire;
}

/** Encodes `version` and `wire` into a new buffer. */
export function encodeFrame(version: number, wire: unknown): Uint8Array {
  // `encodeSharedRef` returns a view of its own buffer, which saves a copy.
  const body = encoder.encodeSharedRef(withExactStrings(wire));
  const frame = new Uint8Array(1 + body.byteLength);
  frame[0] = version;
  frame.set(body, 1);
  if (frame.byteLength > CODEC_RETAINED_BYTES_MAX) encoder = new Encoder();
  return frame;
}

/** Returns the array after the version byte. Its binary fields are views into `frame`, so copy those that you keep. */
export function decodeFrame(what: string, version: number, frame: Uint8Array): readonly unknown[] {
  const found = frame[0];
  if (found === undefined) throw new MalformedBytesError(`${what}: expected a version byte, got no bytes`);
  if (found !== version) throw new UnsupportedFormatError(`${what}: expected codec version ${version}, got ${found}`);
  let wire: unknown;
  try {
    wire = decoder.decode(frame.subarray(1));
  } catch (cause) {
    throw new MalformedBytesError(`${what}: expected one whole MessagePack value`, { cause });
  } finally {
    if (frame.byteLength > CODEC_RETAINED_BYTES_MAX) decoder = new Decoder(DECODER_OPTIONS);
  }
  return asArray(what, wire);
}

/** Removes absent fields at the end. */
export function trimmed(fields: Wire): Wire {
  return fields.slice(0, fields.findLastIndex((field) => field !== undefined) + 1);
}

export function asArray(what: string, wire: unknown): readonly unknown[] {
  if (Array.isArray(wire)) return wire;
  throw new MalformedBytesError(`${what}: expected an array`);
}

/** Whether `value` is a non-negative safe integer. -0 is rejected, because decoding would turn it into 0. */
export function isCount(value: unknown): value is number {
  return typeof value === "number" && Number.isSafeInteger(value) && value >= 0 && !Object.is(value, -0);
}
