// Values inside JSON: `{"text": …}`, `{"base64": …}` or `{"json": …}`. Replies have only the first two, because the
// store keeps bytes and not how they were written.

import * as z from "zod/mini";
import { toWire } from "../../../client/wire/codec.ts";
import { fromBase64, toBase64 } from "../../../common/base64.ts";

export const valueSchema = z.lazy(() =>
  z
    .strictObject(
      { text: z.optional(z.string()), base64: z.optional(z.base64()), json: z.optional(z.unknown()) },
      {
        error: ({ code }) =>
          code === "invalid_type" ? 'expected an object such as {"text": "…"} or {"json": 7}' : undefined,
      },
    )
    .check(
      z.refine((value) => Object.keys(value).length === 1, "expected one of text, base64 and json"),
      z.meta({
        description: "A value to store: UTF-8 text, padded base64, or JSON that is stored as text.",
        minProperties: 1,
      }),
    ),
);

export const readValueSchema = z.lazy(() =>
  z
    .strictObject({ text: z.optional(z.string()), base64: z.optional(z.base64()) })
    .check(z.describe("A stored value: `text` if it is UTF-8 that needs little escaping, otherwise `base64`.")),
);

export type WireValue = z.infer<typeof valueSchema>;
export type ReadValue = z.infer<typeof readValueSchema>;

const encoder = new TextEncoder();

export function bytesOfValue({ text, base64, json }: WireValue): Uint8Array {
  if (text !== undefined) return encoder.encode(text);
  if (base64 !== undefined) return fromBase64(base64);
  // A number that a double would change is raw JSON here (json-numbers.ts), so it keeps its digits.
  return encoder.encode(JSON.stringify(json));
}

/** Returns the content type of a value that is written without one. */
export function contentTypeOf({ text, base64 }: WireValue): string {
  if (text !== undefined) return "text/plain;charset=utf-8";
  return base64 === undefined ? "application/json" : "application/octet-stream";
}

/** The most bytes by which the JSON of a text may exceed its base64. */
const TEXT_EXCESS_BYTES_MAX = 1_024;
/** For each byte value, the number of bytes that escaping adds in a JSON string (RFC 8259, section 7). */
const ESCAPE_BYTES = Uint8Array.from(
  { length: 0x100 },
  (_, byte) => JSON.stringify(String.fromCharCode(byte)).length - 3,
);

/**
 * Returns a value for a reply. Its JSON takes at most 4/3 of the bytes plus 1 KiB, because text that needs more
 * escaping is sent as base64. Escaped text could be six times as large.
 */
export function valueOfBytes(bytes: Uint8Array): ReadValue {
  const value = toWire(bytes);
  if ("base64" in value) return value;
  // This loop is faster than measuring with `JSON.stringify`, if the text has many quotes.
  let added = 0;
  for (let at = 0; at < bytes.length; at++) added += ESCAPE_BYTES[bytes[at] ?? 0] ?? 0;
  return added > bytes.length / 3 + TEXT_EXCESS_BYTES_MAX ? { base64: toBase64(bytes) } : value;
}
