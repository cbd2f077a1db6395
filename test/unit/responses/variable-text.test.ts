import { EventEmitter } from "node:events";
import { drizzle } from "drizzle-orm/d1";
import { integer, sqliteTable } from "drizzle-orm/sqlite-core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { CHARS_MAX, MEMBERS_MAX, variableText } from "../../../client/adapters/variable-text.ts";

class User {
  readonly data: unknown;
  constructor(data: unknown) {
    this.data = data;
  }
}

test("values that differ have different texts", () => {
  const cycle = (name: string) => Object.assign(new User(name), { self: [] as unknown[] });
  const [a, b] = [cycle("a"), cycle("b")];
  for (const one of [a, b]) one.self.push(one);
  const values = [
    ...[undefined, null, "", "null", "undefined", 0, "0", 0n, Number.NaN, false, true, new Date(0), new Date(1)],
    ...[[], {}, [[]], [undefined], ["a", "b"], ["a b"], { a: "b" }, { b: "a" }, new User(1), new User(2), a, b],
    ...["a", "b"].flatMap((text) => [
      new Map([["k", text]]),
      new Set([text]),
      new URL(`https://${text}.test`),
      new URLSearchParams({ text }),
      new Headers({ text }),
      new TextEncoder().encode(text),
      { text, format: () => text },
      Object.assign(new EventEmitter(), { database: text }),
    ]),
  ];
  const texts = values.map(variableText);
  expect(texts).not.toContain(undefined);
  expect(new Set(texts).size).toBe(values.length);
});

test("two values of JSON have the same text exactly if they are equal", () => {
  const json = fc
    .jsonValue({ maxDepth: 2, stringUnit: fc.constantFrom("a", " ", "1", "{") })
    .map((one) => JSON.stringify(one));
  fc.assert(
    fc.property(json, json, (one, other) => {
      const [first, again, second] = [one, one, other].map((text) => variableText(JSON.parse(text)));
      expect([first === again, first === second]).toEqual([true, one === other]);
    }),
  );
});

test("functions do not count, and no getter or method runs", () => {
  const trap = () => {
    throw new Error("called");
  };
  const holderOf = (run: () => unknown) =>
    Object.defineProperty({ run, toJSON: trap, toString: trap }, "lazy", { get: trap });
  expect(variableText(holderOf(() => 1))).toBe(variableText(holderOf(() => 2)));
});

test("data beyond the limits has no text, whatever holds it", () => {
  const many = Array.from({ length: MEMBERS_MAX + 1 }, (_, at) => at);
  const large = [many, "x".repeat(CHARS_MAX), new Set(many), new Uint8Array(many), many.map((at) => new User(at))];
  for (const value of large)
    for (const held of [value, { value }, new User(value)]) expect(variableText(held)).toBeUndefined();
});

test("data beside a handle counts at any depth", () => {
  const handle = Object.assign(new User(() => {}), Array(2_000).fill(0));
  for (const holderOf of [
    (name: string) => ({ handle, a: { b: { c: { d: [{ name }] } } } }),
    (name: string) => ({ _events: [], user: { name } }),
  ])
    expect(variableText(holderOf("Ada")) ?? "none").not.toBe(variableText(holderOf("Bob")) ?? "none");
});

test("a value with a promise has no text, unless that is deep in a handle", () => {
  const promise = Promise.resolve("Ada");
  const handleOf = (data: unknown) => Object.assign(new User(data), { query() {} });
  for (const value of [promise, { user: [promise] }, new User(promise), handleOf(promise)])
    expect(variableText(value)).toBeUndefined();
  expect(variableText(handleOf({ started: promise }))).toBeDefined();
});

test("the nearest 512 members of a handle count", () => {
  const handle = (last: string) =>
    Object.assign(new User(() => {}), Array(510).fill(0), { last, beyond: Math.random() });
  expect(variableText(handle("a"))).toBe(variableText(handle("a")));
  expect(variableText(handle("a"))).not.toBe(variableText(handle("b")));
});

test("the handle of a database has the same text in each request", () => {
  const columns = () => Object.fromEntries(Array.from({ length: 30 }, (_, at) => [`c${at}`, integer(`c${at}`)]));
  const schema = Object.fromEntries(
    Array.from({ length: 40 }, (_, at) => [`t${at}`, sqliteTable(`t${at}`, columns())]),
  );
  const connection = () =>
    Object.assign(new EventEmitter(), { host: "db", processID: Math.random(), queue: [Date.now()] });
  for (const open of [
    connection,
    () => drizzle(connection() as never, { schema }),
    () => ({ db: drizzle({} as never, { schema }) }),
    () => {
      const db = drizzle({} as never, { schema });
      return Array.from({ length: 5 }, () => Object.assign(new User(db), { find() {} }));
    },
  ])
    expect(variableText(open()) ?? "none").toBe(variableText(open()));
});
