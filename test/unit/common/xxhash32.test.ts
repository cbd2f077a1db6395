// Formats 4 and 5 have checksums that `js-xxhash` has computed, so the two must agree on every input.

import fc from "fast-check";
import { xxHash32 as reference } from "js-xxhash";
import { expect, test } from "vitest";
import { xxHash32 } from "../../../common/xxhash32.ts";

const SEEDS = [0, 1, 2 ** 31 - 1, 2 ** 31, 2 ** 32 - 1];
const patterned = (length: number) => Uint8Array.from({ length }, (_, at) => Math.imul(at + 1, 0x9e3779b1) >>> 24);

test.each(SEEDS)("with the seed %d, every length at every alignment hashes as in the library", (seed) => {
  for (const bytes of [patterned(600), new Uint8Array(600).fill(0xff), new Uint8Array(600)]) {
    const parts = Array.from({ length: 4 * 590 }, (_, at) => bytes.subarray(at % 4, (at % 4) + (at >> 2)));
    expect(parts.map((part) => xxHash32(part, seed))).toEqual(parts.map((part) => reference(part, seed)));
  }
});

test("a large value hashes as in the library", () => {
  const bytes = patterned(1_048_576 + 7);
  expect(xxHash32(bytes)).toBe(reference(bytes));
});

test("any bytes with any seed hash as in the library, which gets the low 32 bits of the seed", () => {
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 1_000, size: "max" }), fc.maxSafeInteger(), (bytes, seed) => {
      expect(xxHash32(bytes, seed)).toBe(reference(bytes, seed >>> 0));
    }),
  );
});

test.each(["", "key", "\ufeffключ/長い鍵/😀", "a\ud800b", "é".repeat(300)])(
  "text %# hashes as in the library",
  (text) => {
    expect(xxHash32(text)).toBe(reference(text));
  },
);
