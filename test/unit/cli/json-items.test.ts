// Reading an array item by item agrees with `JSON.parse`.

import fc from "fast-check";
import { expect, test } from "vitest";
import { textsOf } from "../../../cli/files/input.ts";
import { jsonItems } from "../../../cli/shared/json-items.ts";
import { scaled } from "../../support/effort.ts";

async function itemsOf(text: string, chunkBytes = 1, charsMax = text.length): Promise<unknown[]> {
  async function* chunks() {
    for (let rest = Buffer.from(text); rest.length > 0; rest = rest.subarray(chunkBytes))
      yield rest.subarray(0, chunkBytes);
  }
  const items: unknown[] = [];
  for await (const item of jsonItems(textsOf({ file: "items.json", read: chunks }), charsMax)) items.push(item);
  return items;
}

test("the items are the same wherever the chunks end", () => {
  const value = fc.jsonValue({ stringUnit: fc.constantFrom(...'[]{},"\\ é😀') });
  const property = fc.asyncProperty(fc.array(value), fc.integer({ min: 1, max: 40 }), async (items, chunkBytes) => {
    const text = JSON.stringify(items, undefined, chunkBytes % 2);
    expect(await itemsOf(text, chunkBytes)).toEqual(JSON.parse(text));
  });
  return fc.assert(property, { numRuns: scaled(1_000) });
});

test.each(["", "[", "[1,", "[1,]", "[,1]", "[1}", "[{]}", "[1 2]", '["]', "[][]", "[]x", "{}"])(
  "%j is refused",
  (text) => expect(itemsOf(text)).rejects.toThrow(SyntaxError),
);

test("nesting is limited, above the deepest metadata that KV accepts", async () => {
  const nested = (levels: number) => `${"[".repeat(levels)}${"]".repeat(levels)}`;
  expect(await itemsOf(nested(1_000), 64)).toHaveLength(1);
  await expect(itemsOf(nested(1_001), 64)).rejects.toThrow("it is nested more than 1000 levels deep");
});

test("the length of an item is limited", () => expect(itemsOf('["too long"]', 1, 5)).rejects.toThrow(RangeError));
