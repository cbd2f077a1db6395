// Base64 and UTF-8 beside Node's own. Node has no native base64, so test/workerd/base64.test.ts covers that.

import fc from "fast-check";
import { expect, it } from "vitest";
import { fromBase64, fromBase64Url, toBase64, toBase64Url } from "../../common/base64.ts";
import { readUtf8, toUtf8 } from "../../durable/store/schema/utf8.ts";
import { scaled } from "../support/effort.ts";

it.for([0, 1, 2, 3, 8_192, 8_193, 300_000])("converts a view of %i bytes to base64 and back", (length) => {
  const bytes = Uint8Array.from({ length: length + 1 }, (_, at) => 256 - (at % 257)).subarray(1);
  const buffer = Buffer.from(bytes);
  expect([toBase64(bytes), toBase64Url(bytes)]).toEqual([buffer.toString("base64"), buffer.toString("base64url")]);
  expect(buffer.equals(fromBase64(toBase64(bytes)))).toBe(true);
  expect(buffer.equals(fromBase64Url(toBase64Url(bytes)))).toBe(true);
});

it("encodes well-formed text as UTF-8, after the prefix", () => {
  const property = fc.property(fc.string({ unit: "binary" }), (text) => {
    expect([...toUtf8(text, [7, 255])]).toEqual([7, 255, ...Buffer.from(text)]);
    expect(readUtf8(toUtf8(text))).toBe(text);
  });
  fc.assert(property, { numRuns: scaled(1_000), examples: [["\0\x7f\x80\u07ff\u0800\uffff\u{10000}\u{10ffff}"]] });
});

it("keeps unpaired surrogates, also in a long text", () => {
  expect([...toUtf8("\udc00\ud800")]).toEqual([0xed, 0xb0, 0x80, 0xed, 0xa0, 0x80]);
  const text = "a\udc00\ud800😀é".repeat(60_000);
  expect(readUtf8(toUtf8(text))).toBe(text);
});
