// The rules for the order of a batch, judged by what the real store makes of the writes.

import fc from "fast-check";
import { expect, test } from "vitest";
import { followersIn, merged, type Ordered, overtakenIn, sequencesOf } from "../../../common/keys/batch-order.ts";
import type { KeyMutation } from "../../../durable/store/command.ts";
import { increment } from "../../../durable/store/commands/increment.ts";
import { CONDITIONS } from "../../../durable/store/model/header.ts";
import { EMPTY_STORE_STATE, Store } from "../../../durable/store/store.ts";
import { scaled } from "../../support/effort.ts";
import { CheckpointTable } from "../store/checkpoint-table.ts";

const KEYS = ["a", "b"];
const bytes = (text: string) => new TextEncoder().encode(text);

const OPTIONS = [
  {},
  { min: `${Number.MIN_SAFE_INTEGER}`, max: `${Number.MAX_SAFE_INTEGER}` },
  { min: "0" },
  { max: "3" },
  { max: "3", clamps: true },
  { ifMatch: "any" },
  { ifNoneMatch: "any" },
  { ifValue: bytes("1") },
  { sourceVersion: 1 },
  { initial: "10" },
  { ttlMs: 1_000 },
  { expiresAtMs: 5_000 },
  { slidingMs: 2_000 },
  { ttlMs: 1_000, staleWhileRevalidateMs: 1_000 },
  { ttlMs: 1_000, staleIfErrorMs: 2_000 },
  // Halves have no rounding errors.
  { isFloat: true, by: "0.5" },
];

const increments = fc
  .tuple(fc.integer({ min: -3, max: 3 }), fc.oneof(fc.constant({}), fc.constantFrom(...OPTIONS)))
  .map(([by, options]) => ({ kind: "increment", by: `${by}`, ...options }));
const others = fc.constantFrom(
  { kind: "put", value: bytes("1"), contentType: "text/plain" },
  { kind: "append", value: bytes("0"), contentType: "text/plain" },
  { kind: "delete" },
);
const writes = fc
  .tuple(fc.constantFrom(...KEYS), fc.oneof({ arbitrary: increments, weight: 5 }, { arbitrary: others, weight: 1 }))
  .map(([key, write]) => ({ slot: 0, key, ...write }) as KeyMutation);
/** What the first attempt does with a write. A refused write lets later ones pass, and a postponed one does not. */
const fates = fc.constantFrom("runs", "runs", "refused", "postponed");

/** Returns the value of each key after these writes, and its lifetime unless the first of several increments chooses that. */
function stateAfter(mutations: readonly KeyMutation[], hasOneLifetime: boolean): unknown[] {
  const store = new Store(new CheckpointTable(), EMPTY_STORE_STATE, { cacheBytesMax: 0 });
  store.apply({ stampMs: 1_000, mutations });
  return KEYS.map((key) => {
    const { value, expiresMs, extras } = store.find(0, key) ?? {};
    return { value: value && new TextDecoder().decode(value), ...(hasOneLifetime && { expiresMs, extras }) };
  });
}

test("a repeat of the writes that are not overtaken leaves what they would have left in their order", () => {
  const batches = fc.array(fc.record({ write: writes, fate: fates }), { minLength: 2, maxLength: 6 });
  const property = fc.property(fc.array(writes, { maxLength: 1 }), batches, (earlier, batch) => {
    const operations = batch.map(({ write }) => write);
    const followers = followersIn(
      batch,
      ({ write }) => write,
      ({ fate }) => fate === "postponed",
    );
    const hasRun = batch.map((one) => one.fate === "runs" && !followers.includes(one));
    const overtaken = overtakenIn(sequencesOf(operations), (at) => hasRun[at] === true);
    const first = operations.filter((_, at) => hasRun[at]);
    const repeated = operations.filter((_, at) => !hasRun[at] && !overtaken.includes(at));
    const inOrder = operations.filter((_, at) => !overtaken.includes(at));
    const lifetimes = operations.flatMap((write) => {
      if (write.kind !== "increment") return [];
      return `${[write.ttlMs, write.expiresAtMs, write.slidingMs, write.staleWhileRevalidateMs, write.staleIfErrorMs]}`;
    });
    const after = (...mutations: KeyMutation[]) => stateAfter([...earlier, ...mutations], new Set(lifetimes).size < 2);
    expect(after(...first, ...repeated)).toEqual(after(...inOrder));
    // A write is given up only if it was refused, and a later one of its key has run.
    for (const at of overtaken) {
      expect(batch[at]?.fate).toBe("refused");
      expect(operations.some(({ key }, later) => later > at && hasRun[later] && key === operations[at]?.key)).toBe(
        true,
      );
    }
  });
  fc.assert(property, { numRuns: scaled(10_000) });
});

const PLAIN: Ordered = { kind: "increment", key: "a" };

test("increments that only add form no sequence, whatever else the batch has", () => {
  const timed = { ...PLAIN, key: "b", ttlMs: 1, initial: "5", isFloat: true };
  const [get, removal] = [
    { kind: "get", key: "a" },
    { kind: "delete", key: "c" },
  ];
  expect(sequencesOf([PLAIN, timed, removal, { ...PLAIN, ...OPTIONS[1] }, timed, removal, get])).toEqual([[2, 5]]);
});

/** These do not change the sum. `clamps` does nothing without a bound. */
const HARMLESS = ["by", "clamps", "ttlMs", "expiresAtMs", "staleWhileRevalidateMs", "staleIfErrorMs", "slidingMs"];

test.for(HARMLESS)("an increment with %s commutes with one without", (field) =>
  expect(sequencesOf([PLAIN, { ...PLAIN, [field]: "1" }])).toEqual([]),
);

// A new field fails here until the rule knows it.
test.for(Object.keys({ ...increment.fields, ...CONDITIONS }).filter((field) => !HARMLESS.includes(field)))(
  "an increment with %s does not commute with one without",
  (field) => expect(sequencesOf([PLAIN, { ...PLAIN, [field]: "1" }])).toEqual([[0, 1]]),
);

test.for(["min", "max", ...Object.keys(CONDITIONS)])("increments with the same %s do not commute", (field) => {
  const write = { ...PLAIN, [field]: "1" };
  expect(sequencesOf([write, write])).toEqual([[0, 1]]);
});

test("a postponed write takes the later reads of its key with it, but a postponed read takes nothing", () => {
  const get = { kind: "get", key: "a" };
  const followersOf = (operations: readonly Ordered[]) =>
    followersIn(
      operations,
      (operation) => operation,
      () => true,
    );
  expect([followersOf([PLAIN, get]), followersOf([get, PLAIN])]).toEqual([[get], []]);
});

test("results are merged by position, and a missing one is an error", () => {
  expect(merged([undefined, "known", undefined], [1, 2])).toEqual([1, "known", 2]);
  expect(() => merged([undefined], [])).toThrow("one item for each operation");
});
