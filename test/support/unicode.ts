// Random strings that codecs tend to alter. Many are long, because MessagePack encodes and decodes short ones differently.

import fc from "fast-check";

const AWKWARD = ["\ufeff", "\ufffe", "\ufffd", "\u0000", "\u0001", "\u2028", " ", "%", "e\u0301", "\u{10ffff}"];
const SINGLE_SURROGATES = ["\ud800", "\udbff", "\udc00", "\udfff"];

function stringsWith(awkward: readonly string[]): fc.Arbitrary<string> {
  const unit = fc.oneof(fc.constantFrom(...awkward), fc.string({ unit: "binary", minLength: 1, maxLength: 1 }));
  const short = fc.string({ unit, maxLength: 4 });
  return fc
    .tuple(fc.constantFrom("", "\ufeff"), short, fc.constantFrom(0, 50, 200), short)
    .map(([mark, start, padding, end]) => `${mark}${start}${"a".repeat(padding)}${end}`);
}

/** Well-formed Unicode text of up to 240 bytes in UTF-8. */
export const anyText = stringsWith(AWKWARD);

/** Like `anyText`, but often with lone surrogates. */
export const anyString = stringsWith([...AWKWARD, ...SINGLE_SURROGATES]);
