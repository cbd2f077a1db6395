// The matchers of the client's contract, without vitest. test/unit/cli/selftest.test.ts compares them with vitest's.

import { inspect, isDeepStrictEqual } from "node:util";
import type { Matchers } from "../../verification/contract/suite.ts";

export function expect(actual: unknown): Matchers {
  const check = (holds: boolean, expected: string) => {
    if (!holds) throw new Error(`expected ${expected}, got ${show(actual)}`);
  };
  const rejection = () =>
    Promise.resolve(actual).then(
      (value) => Promise.reject(new Error(`expected an error, got ${show(value)}`)),
      (error: unknown) => error,
    );
  return {
    toBe: (expected) => check(Object.is(actual, expected), show(expected)),
    toBeUndefined: () => check(actual === undefined, "undefined"),
    toEqual: (expected) => check(matches(actual, expected, false), show(expected)),
    toMatchObject: (expected) => check(matches(actual, expected, true), `at least ${show(expected)}`),
    toBeGreaterThan: (least) => check(typeof actual === "number" && actual > least, `more than ${least}`),
    toBeInstanceOf: (expected) => check(actual instanceof expected, expected.name),
    toHaveLength: (length) => check(Object(actual).length === length, `${length} items`),
    rejects: {
      async toThrow(expected) {
        const error = await rejection();
        if (typeof expected !== "string") expect(error).toBeInstanceOf(expected);
        else if (!String(error).includes(expected)) throw new Error(`expected "${expected}", got ${show(error)}`);
      },
      toMatchObject: async (expected) => expect(await rejection()).toMatchObject(expected),
    },
  };
}

/** Compares deeply. An absent property equals an undefined one. `isPartial`: objects may have further properties. */
function matches(actual: unknown, expected: unknown, isPartial: boolean): boolean {
  if (Array.isArray(expected)) {
    const isAsLong = Array.isArray(actual) && actual.length === expected.length;
    return isAsLong && expected.every((item, at) => matches(actual[at], item, isPartial));
  }
  if (!isRecord(expected) || !isRecord(actual)) return isDeepStrictEqual(actual, expected);
  const names = Object.keys(isPartial ? expected : { ...actual, ...expected });
  return names.every((name) => matches(actual[name], expected[name], isPartial));
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null && !(Symbol.iterator in value);
}

function show(value: unknown): string {
  if (value instanceof Error) return String(value);
  return inspect(value, { breakLength: Number.POSITIVE_INFINITY, maxArrayLength: 10, maxStringLength: 100 });
}
