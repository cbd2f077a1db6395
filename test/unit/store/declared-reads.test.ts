// What applying a log entry may cost in memory: commands read only what they declare, and no entry exceeds a bound.

import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { APPLY_BYTES_MAX, ENTRY_READ_BYTES_MAX, VALUE_BYTES_MAX } from "../../../common/keys/limits.ts";
import { ReadEstimates } from "../../../durable/shard/commit/read-estimates.ts";
import type { Mutation, TransactionOperation } from "../../../durable/store/command.ts";
import { COMMANDS } from "../../../durable/store/commands/table.ts";
import { mutationBytes } from "../../../durable/store/mutations.ts";
import { IS_FULL_EFFORT, scaled } from "../../support/effort.ts";
import { aimed, anyMutations, logOf } from "./arbitraries.ts";
import { append, increment, OneShard, put, remove, SLOT, START_MS, touch, transaction } from "./one-shard.ts";

const LARGE = new Uint8Array(VALUE_BYTES_MAX - 1_000);
const KEYS = Array.from({ length: 12 }, (_, at) => `k${at}`);

/** A shard whose large values are all on disk. */
function filled(): OneShard {
  const shard = new OneShard();
  shard.apply(START_MS, ...KEYS.map((key) => put(key, "", { value: LARGE })));
  shard.restart();
  return shard;
}

it("every command reads and copies no more stored bytes than it declares", () => {
  const seen = new Set<string>();
  // Larger than any drawn mutation, so that an undeclared read stands out.
  const value = new Uint8Array(50_000);
  const enlarged = (one: Mutation) => (one.kind === "put" && one.parts === undefined ? { ...one, value } : one);
  fc.assert(
    fc.property(logOf(anyMutations), (log) => {
      const shard = new OneShard();
      for (const { stampMs, mutations } of aimed(log)) {
        for (const mutation of mutations.map(enlarged)) {
          shard.restart();
          const { store, table } = shard;
          const estimates = new ReadEstimates({ store });
          estimates.begin(mutation);
          // Garbage collection bounds what it rewrites by SOFTEN_BYTES_MAX.
          const rewritten = mutation.kind === "reclaim" && mutation.softens === true ? mutation.rows : [];
          const declared = rewritten.reduce(
            (sum, row) => sum + (store.sizeOf(SLOT, row.key) ?? 0),
            estimates.of(mutation),
          );
          const allowed = declared + mutationBytes(mutation);
          table.valueBytesRead = 0;
          store.apply({ stampMs, mutations: [mutation] });
          const copied = [...store.unwritten].reduce((sum, entry) => sum + entry.value.byteLength, 0);
          expect(table.valueBytesRead).toBeLessThanOrEqual(store.readBytes);
          expect(store.readBytes).toBeLessThanOrEqual(allowed);
          expect(copied).toBeLessThanOrEqual(allowed);
          seen.add(mutation.kind);
        }
      }
    }),
    { numRuns: scaled(60, 15) },
  );
  if (IS_FULL_EFFORT) expect([...seen]).toEqual(expect.arrayContaining(COMMANDS.map(({ kind }) => kind)));
});

it("replacing, deleting, evicting and comparing large values reads none of them", () => {
  const shard = filled();
  const { ranges } = new OneShard().store.state;
  const outcomes = shard.apply(
    START_MS,
    put("k0", "small"),
    increment("k1", "1"),
    { kind: "reclaim", rows: [{ slot: SLOT, key: "k2", version: 3 }], evicts: true },
    remove("k3", { ifValue: new Uint8Array(3) }),
    transaction({ compare: KEYS.map((key) => ({ slot: SLOT, key })), onSuccess: KEYS.map((key) => remove(key)) }),
  );
  expect(outcomes.map(({ kind }) => kind)).toEqual([
    "stored",
    "not_a_number",
    "reclaimed",
    "precondition_failed",
    "transaction",
  ]);
  expect(shard.table.valueBytesRead).toBe(0);
  expect(shard.store.state).toMatchObject({ keys: 0, bytes: 0, ranges });
});

describe.each<[string, (key: string) => Exclude<TransactionOperation, { kind: "get" }>]>([
  ["touches", (key) => touch(key, { ttlMs: 1_000 })],
  ["soft purges", (key) => touch(key, { softens: true })],
  ["appends", (key) => append(key, "x")],
  ["appends to one key", () => append("k0", "x")],
  ["deletes that return the value", (key) => remove(key, { returnPrevious: true })],
])("%s of large values", (_what, operation) => {
  it("are refused once their log entry has read its limit, and can be sent again", () => {
    const shard = filled();
    const mutations = KEYS.map((key) => ({ ...operation(key), idempotency: { id: key, fingerprint: "f" } }));
    const outcomes = shard.apply(START_MS, ...mutations);
    const applied = Math.ceil(ENTRY_READ_BYTES_MAX / LARGE.length);
    expect(outcomes.map(({ kind }) => kind === "conflict")).toEqual(KEYS.map((_, at) => at >= applied));
    expect(shard.store.readBytes).toBeLessThanOrEqual(APPLY_BYTES_MAX);
    expect(shard.apply(START_MS, ...mutations.slice(-1))).not.toEqual([{ kind: "conflict" }]);
  });

  it("end a transaction that reads too much, which then changes nothing", () => {
    const shard = filled();
    const whole = transaction({ onSuccess: KEYS.map(operation) });
    const [first] = shard.apply(START_MS, whole, whole, whole, whole, whole);
    expect(first).toMatchObject({ kind: "transaction_failed", outcome: { kind: "too_large" } });
    expect(shard.store.readBytes).toBeLessThanOrEqual(APPLY_BYTES_MAX);
    expect(shard.store.dirtyKeys).toBe(0);
  });
});

it("retries count the values of their first outcome", () => {
  const shard = filled();
  const once = remove("k0", { returnPrevious: true, idempotency: { id: "i", fingerprint: "f" } });
  shard.do(once);
  shard.restart();
  expect(new ReadEstimates(shard).of(once)).toBe(LARGE.length);
  expect(shard.apply(START_MS, ...KEYS.map(() => once)).at(-1)).toEqual({ kind: "conflict" });
});
