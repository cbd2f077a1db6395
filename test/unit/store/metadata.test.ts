import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { metadataField, metadataOf } from "../../../common/keys/metadata.ts";

describe("metadata in a header", () => {
  test.each([
    ["imported", "imported"],
    ['{"by": "Ada", "at": 7}', '{"by": "Ada", "at": 7}'],
    ["100 %", "100 %"],
    ["a\tb", "a\tb"],
    ["Zoë", '%"Zo%c3%ab"'],
    ['"Zoë" 5 %', '%"%22Zo%c3%ab%22 5 %25"'],
    ["🙂", '%"%f0%9f%99%82"'],
    ["a\r\nSet-Cookie: b", '%"a%0d%0aSet-Cookie: b"'],
    ["", '%""'],
    [" a", '%" a"'],
    ['%"a"', '%"%25%22a%22"'],
  ])("%j is encoded as %s", (text, field) => {
    expect(metadataField(text)).toBe(field);
    expect(metadataOf(field)).toBe(text);
  });

  test("is decoded as it was encoded, and has only printable ASCII with tabs in between", () => {
    const texts = fc.oneof(
      fc.string({ unit: "binary" }),
      fc.string({ unit: fc.constantFrom("%", '"', " ", "\t", "a", "é") }),
    );
    fc.assert(
      fc.property(texts, (text) => {
        const field = metadataField(text);
        expect(field).toMatch(/^[\x21-\x7e](?:[\t\x20-\x7e]*[\x21-\x7e])?$/);
        expect(metadataOf(field)).toBe(text);
      }),
    );
  });

  test("may be a display string even if the text could be plain", () => {
    expect(metadataOf('%"imported"')).toBe("imported");
  });

  test.each([
    "Zoë",
    '%"',
    '%"a',
    '%"a"b',
    '%"a""',
    '%"%C3%AB"',
    '%"%c3"',
    '%"%zz"',
    '%"%"',
    '%"é"',
    '%"a";b',
    "",
    " a",
  ])("%j is invalid", (field) => {
    expect(metadataOf(field)).toBeUndefined();
  });
});
