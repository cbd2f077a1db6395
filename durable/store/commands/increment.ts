// Pure. Adds to a number that is stored as decimal text. The number is an exact 64-bit integer, or an IEEE double in
// JavaScript's shortest form. A value that is not such a number stays unchanged.

import type { Entry } from "../model/entry.ts";
import { LIFETIME, lifetimeProblem } from "../model/header.ts";
import { accountedBytes } from "../model/sizes.ts";
import { flag, optional, text } from "../schema/fields.ts";
import type { Workspace } from "../state/workspace.ts";
import { ALWAYS, type Command, ITS_KEY, ITS_ROW, type KeyedMutation, NEVER, type Result } from "./command.ts";
import { bytesOf, capacityRefusal, refusalOf, rewrite, targetOf } from "./target.ts";

const INT64_MIN = -(2n ** 63n);
const INT64_MAX = 2n ** 63n - 1n;
const INTEGER = /^-?(?:0|[1-9][0-9]{0,18})$/;
const FLOAT = /^-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?(?:[eE][+-]?[0-9]{1,3})?$/;
/** Maximum length of a number as text. */
export const NUMBER_CHARS_MAX = 64;

const CONTENT_TYPE = "text/plain";
const ZERO = "0";

const decimal = text(
  (value) => value.length <= NUMBER_CHARS_MAX,
  `decimal text of at most ${NUMBER_CHARS_MAX} characters`,
);
/**
 * An example of a row with a number, for estimates of size. Its value has half of NUMBER_CHARS_MAX, which is enough for
 * most numbers.
 */
const NUMBER_ROW = { key: "", value: new Uint8Array(32), contentType: CONTENT_TYPE } as Entry;

const fields = {
  /** The number to add, as decimal text: a 64-bit integer, or with `isFloat` any finite number. */
  by: decimal,
  isFloat: flag,
  /** The value from which a new entry starts, before `by` is added. Default: "0". */
  initial: optional(decimal),
  min: optional(decimal),
  max: optional(decimal),
  /** Whether a result outside `min` and `max` becomes the nearest bound. Absent: the mutation fails. */
  clamps: flag,
  ...LIFETIME,
};

/** Adds `by` to the value. The lifetime is used only if the entry does not exist yet. */
export type IncrementMutation = KeyedMutation<"increment", typeof fields>;

export const increment: Command<IncrementMutation, "number"> = {
  kind: "increment",
  fields,
  outcome: "number",
  keys: ["value"],
  checksConditions: true,
  problemOf(mutation) {
    const { by, initial, min, max } = mutation;
    const isFloat = mutation.isFloat === true;
    for (const [name, given] of Object.entries({ by, initial, min, max })) {
      if (given !== undefined && !isNumberText(given, isFloat))
        return `${name}: expected the decimal text of ${isFloat ? "a finite number" : "a 64-bit integer"}`;
    }
    const isEmpty = min !== undefined && max !== undefined && isAbove(min, max, isFloat);
    return isEmpty ? "min: expected no more than max" : lifetimeProblem(mutation);
  },
  growthsOf(mutation) {
    const { slot, key } = mutation;
    const rowBytes = accountedBytes({ ...NUMBER_ROW, key });
    const valueBytesAfter = (value: Uint8Array): number =>
      sumWith(numberTextOf(value), mutation)?.length ?? value.byteLength;
    return [{ slot, key, rowBytes, valueBytes: 0, isRewritten: true, valueBytesAfter }];
  },
  wakes: ITS_KEY,
  reads: ITS_ROW,
  returnsValues: NEVER,
  isCumulative: ALWAYS,
  apply,
};

function isAbove(left: string, right: string, isFloat: boolean): boolean {
  return isFloat ? Number(left) > Number(right) : BigInt(left) > BigInt(right);
}

function apply(work: Workspace, mutation: IncrementMutation): Result<"number"> {
  const { present, kept, current: row } = targetOf(work, mutation);
  const refusal = refusalOf(work, mutation, kept);
  if (refusal !== undefined) return refusal;
  if (row !== undefined && bytesOf(row) > NUMBER_CHARS_MAX) return { kind: "not_a_number", version: row.version };
  const current = row && work.load(row);
  const before = current === undefined ? (mutation.initial ?? ZERO) : numberTextOf(current.value);
  const isReadable = before !== undefined && isNumberText(before, mutation.isFloat === true);
  if (!isReadable || current?.extras?.parts !== undefined)
    return { kind: "not_a_number", version: current?.version ?? 0 };
  const after = sumWith(before, mutation);
  if (after === undefined) return { kind: "out_of_range", value: before };
  const noCapacity = capacityRefusal(work, mutation.key, present);
  if (noCapacity !== undefined) return noCapacity;
  const { version, created, expiresMs } = rewrite(
    work,
    mutation,
    { present, current },
    bytesOfNumber(after),
    CONTENT_TYPE,
  );
  return { kind: "number", value: after, version, created, expiresMs };
}

export function isNumberText(text: string, isFloat: boolean): boolean {
  if (text.length > NUMBER_CHARS_MAX) return false;
  if (isFloat) return FLOAT.test(text) && Number.isFinite(Number(text));
  return INTEGER.test(text) && isInt64(BigInt(text));
}

/** The result as text. Undefined if `before` is no number, or if the result is out of range. */
function sumWith(before: string | undefined, mutation: IncrementMutation): string | undefined {
  if (before === undefined || !isNumberText(before, mutation.isFloat === true)) return undefined;
  return mutation.isFloat === true ? addFloats(before, mutation) : addIntegers(before, mutation);
}

function addIntegers(before: string, { by, min, max, clamps }: IncrementMutation): string | undefined {
  const low = min === undefined ? INT64_MIN : BigInt(min);
  const high = max === undefined ? INT64_MAX : BigInt(max);
  const sum = BigInt(before) + BigInt(by);
  if (sum >= low && sum <= high) return sum.toString();
  if (clamps !== true) return undefined;
  return (sum < low ? low : high).toString();
}

function addFloats(before: string, { by, min, max, clamps }: IncrementMutation): string | undefined {
  const low = min === undefined ? -Number.MAX_VALUE : Number(min);
  const high = max === undefined ? Number.MAX_VALUE : Number(max);
  const sum = Number(before) + Number(by);
  if (sum >= low && sum <= high) return String(sum);
  if (clamps !== true) return undefined;
  return String(sum < low ? low : high);
}

function isInt64(value: bigint): boolean {
  return value >= INT64_MIN && value <= INT64_MAX;
}

/** The bytes as ASCII text. Undefined if they are too long for a number or have other characters. */
function numberTextOf(bytes: Uint8Array): string | undefined {
  if (bytes.byteLength > NUMBER_CHARS_MAX) return undefined;
  for (const byte of bytes) if (byte > 0x7e) return undefined;
  return String.fromCharCode(...bytes);
}

function bytesOfNumber(text: string): Uint8Array {
  return Uint8Array.from(text, (char) => char.charCodeAt(0));
}
