// Stores the result of a database driver as JSON, with the values that JSON would change or refuse: bytes, dates, big
// integers and numbers that are not finite. Each of these, and each array, becomes an array that begins with its type.

import { fromBase64, toBase64 } from "../../common/base64.ts";
import type { Codec, Json } from "../index.ts";
import { fromUtf8, utf8 } from "../wire/codec.ts";
import { shown } from "../wire/errors.ts";

export const rows: Codec<unknown> = {
  contentType: "application/json",
  encode: (value) => utf8(JSON.stringify(packed(value))),
  decode: (stored) => unpacked(JSON.parse(fromUtf8(stored))),
};

/** Returns Node's `Buffer`, if the runtime has it. Drivers for Postgres and MySQL return bytes in that class. */
function nodeBuffer() {
  return (globalThis as { Buffer?: { isBuffer(value: unknown): boolean; from(bytes: Uint8Array): unknown } }).Buffer;
}

function packed(value: unknown): Json {
  if (typeof value === "bigint") return ["bigint", `${value}`];
  if (typeof value === "number" && !Number.isFinite(value)) return ["number", `${value}`];
  if (typeof value !== "object" || value === null) return value;
  if (value instanceof Date) return ["Date", `${value.getTime()}`];
  if (value instanceof ArrayBuffer) return ["ArrayBuffer", toBase64(new Uint8Array(value))];
  if (value instanceof Uint8Array) return [nodeBuffer()?.isBuffer(value) ? "Buffer" : "Uint8Array", toBase64(value)];
  // Refuses all other views, because they would be decoded as plain objects.
  if (ArrayBuffer.isView(value))
    throw new TypeError(`got ${shown(value)}: let the driver return an array or a Uint8Array`);
  // Stores arrays and libSQL's rows as arrays. Such a row is an object with non-enumerable indexes and `length`, and
  // Drizzle reads it by index.
  if (Object.getOwnPropertyDescriptor(value, "length")?.enumerable === false)
    return ["Array", Array.from(value as ArrayLike<unknown>, packed)];
  return mapValues(value, packed);
}

function unpacked(value: Json): unknown {
  if (typeof value !== "object" || value === null) return value;
  if (!Array.isArray(value)) return mapValues(value, unpacked);
  const [type, content] = value;
  if (type === "Array") return content.map(unpacked);
  if (type === "bigint") return BigInt(content);
  if (type === "number") return Number(content);
  if (type === "Date") return new Date(Number(content));
  const bytes = fromBase64(content);
  if (type === "ArrayBuffer") return bytes.buffer;
  return (type === "Buffer" && nodeBuffer()?.from(bytes)) || bytes;
}

function mapValues(object: object, map: (value: unknown) => unknown): object {
  return Object.fromEntries(Object.entries(object).map(([name, value]) => [name, map(value)]));
}
