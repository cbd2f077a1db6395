// The platform's copy of a message is the one that `structuredClone` makes.

import { expect, test } from "vitest";
import { clone } from "../../support/platform/clone.ts";

const shared = { count: 1 };

test.each<[string, unknown]>([
  ["plain data", { list: [1, -0, Number.NaN, "a", null, undefined, 1n], absent: undefined, inner: { flag: true } }],
  ["a hole", new Array(2).fill(1, 1)],
  ["an array with a named property", Object.assign([1], { name: "a" })],
  ["the name __proto__", JSON.parse('{"__proto__": {"a": 1}}')],
  ["other classes", [new Map([[1, shared]]), new Date(0), Buffer.from("a"), new (class {})()]],
])("%s", (_, value) => {
  expect(clone(value)).toStrictEqual(structuredClone(value));
});

test("a copy shares nothing with its original, and keeps what that shares with itself", () => {
  const bytes = Uint8Array.of(1, 2, 3);
  const original = { list: [{ view: bytes.subarray(1) }] };
  const { view } = clone(original).list[0] ?? expect.unreachable();
  expect([[...view], view.byteOffset, view.buffer.byteLength]).toEqual([[2, 3], 1, 3]);
  view.fill(0);
  expect([...bytes]).toEqual([1, 2, 3]);

  const [first, second] = clone([shared, shared]);
  expect([first === second, first === shared]).toEqual([true, false]);
  const [whole, part] = clone([bytes, bytes.subarray(1)] as const);
  expect(whole.buffer).toBe(part.buffer);
});

test.each<[string, unknown]>([
  ["a function", () => {}],
  ["a symbol", Symbol()],
  ["a proxy", new Proxy({}, {})],
  ["a promise", Promise.resolve()],
])("%s is refused", (_, value) => {
  expect(() => clone({ list: [value] })).toThrow(/could not be cloned/);
});
