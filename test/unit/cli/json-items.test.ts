// Reading an array item by item agrees with `JSON.parse`.

import fc from "fast-check";
import { expect, test } from "vitest";
import { textsOf } from "../../../cli/files/input.ts";
import { jsonItems } from "../../../cli/transfer/json-items.ts";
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

test.each([
  ['[\n  {"a": 1},\n]', "line 3, column 1: value expected"],
  ['[\r\n  {"a": 1}\r\n  {"b": 2}\r\n]', "line 3, column 3: comma expected"],
  ['[1, {"a" 1}]', "line 1, column 10: colon expected"],
  ['[\n  {"a": "secret},\n  {"b": "c"}\n]', "line 2, column 9: unexpected end of string"],
  ['[\n  {"a": 1,\n  {"b": 2}\n]', "line 3, column 3: property name expected"],
  ["[\n  // secret\n  1\n]", "line 2, column 3: invalid comment token"],
  ["[1, secret]", "line 1, column 5: invalid symbol"],
  ["[1,\n2", "line 2, column 2: close bracket expected"],
  ["[1]\n [2]", "line 2, column 2: there is text outside the array"],
])("the error of %j has its place, wherever the chunks end", async (text, message) => {
  for (const chunkBytes of [1, 5, 100])
    await expect(itemsOf(text, chunkBytes)).rejects.toThrow(new SyntaxError(message));
});

test("nesting is limited, above the deepest metadata that KV accepts", async () => {
  const nested = (levels: number) => `${"[".repeat(levels)}${"]".repeat(levels)}`;
  expect(await itemsOf(nested(1_000), 64)).toHaveLength(1);
  await expect(itemsOf(nested(1_001), 64)).rejects.toThrow("it is nested more than 1000 levels deep");
});

test("the length of an item is limited", () => expect(itemsOf('["too long"]', 1, 5)).rejects.toThrow(RangeError));
