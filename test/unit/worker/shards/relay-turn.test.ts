// Which readers of a lane its next call serves, and when those that it leaves behind are refused.

import fc from "fast-check";
import { expect, test } from "vitest";
import { MERGED_GETS_MAX } from "../../../../durable/shard/reads/merged-path.ts";
import { BATCH_OPERATIONS_MAX } from "../../../../durable/wire/protocol.ts";
import { Backlog, planTurn, STANDING_MS } from "../../../../worker/shards/relay/turn.ts";

const reader = (keys: readonly string[], tenant = "", urgency = 3) => ({
  tenant,
  urgency,
  read: { keys: keys.map((key) => ({ slot: 0, key })) },
});
type Reader = ReturnType<typeof reader>;
const keysOf = (readers: readonly Reader[]) => [
  ...new Set(readers.flatMap(({ read }) => read.keys.map(({ key }) => key))),
];
/** Readers of one key each, which is named after their tenant and their place. */
const readersOf = (tenant: string, count: number, urgency?: number) =>
  Array.from({ length: count }, (_, at) => reader([`${tenant}${at}`], tenant, urgency));
const servedOf = (keysMax: number, ...groups: readonly Reader[][]) =>
  keysOf(planTurn(groups.flat(), keysMax).served).join(" ");

test("a full call takes the oldest readers, and each later one that adds no key", () => {
  const readers = [["a"], ["b"], ["c"], ["b", "a"], ["a", "c"]].map((keys) => reader(keys));
  expect(readers.map((one) => planTurn(readers, 2).served.includes(one))).toEqual([true, true, false, true, false]);
});

test("the tenants of one urgency take turns", () => {
  expect(servedOf(5, readersOf("a", 9), readersOf("b", 9), readersOf("c", 1))).toBe("a0 b0 c0 a1 b1");
});

test("urgent readers come first, but one tenant gets only half of a call that way", () => {
  expect(servedOf(4, readersOf("a", 9), readersOf("b", 9, 0))).toBe("b0 b1 a0 a1");
});

test("a tenant's own urgent readers come before its older ones, and it gets what no other tenant wants", () => {
  expect(servedOf(4, readersOf("a", 9), [reader(["urgent"], "a", 0)])).toBe("urgent a0 a1 a2");
});

test("a batch that would fill a call comes after the reads of other tenants, however urgent it is", () => {
  expect(servedOf(4, [reader([..."wxyz"], "a", 0)], readersOf("b", 1))).toBe("b0 w x y z");
});

test("a call that is not full takes the longest batch, and never has more keys than a replica accepts", () => {
  const large = (name: string, count: number) => reader(keysOf(readersOf(name, count)));
  const readers = [large("a", BATCH_OPERATIONS_MAX - 1), large("b", BATCH_OPERATIONS_MAX), reader(["small"])];
  const { served, behind } = planTurn(readers, BATCH_OPERATIONS_MAX);
  expect(behind).toEqual([readers[2]]);
  expect(keysOf(served).length).toBeLessThanOrEqual(MERGED_GETS_MAX);
});

test("each reader is served or left behind, and is left only by a full call that lacks one of its keys", () => {
  const keys = fc.uniqueArray(fc.constantFrom(..."abcdefghijkl"), { minLength: 1, maxLength: 3 });
  const readers = fc.array(fc.tuple(keys, fc.constantFrom("x", "y", "z"), fc.nat(2)), { minLength: 1 });
  fc.assert(
    fc.property(readers, fc.integer({ min: 1, max: 8 }), (given, keysMax) => {
      const all = given.map((args) => reader(...args));
      const { served, behind } = planTurn(all, keysMax);
      const called = keysOf(served);
      expect([served.length + behind.length, new Set([...served, ...behind]).size]).toEqual([all.length, all.length]);
      // Only a tenant that wants more than half of the call may lose its precedence.
      const wantedBy = (name: string) => all.flatMap(({ tenant, read }) => (tenant === name ? read.keys : [])).length;
      const preceding = all.filter(({ tenant }) => tenant === served[0]?.tenant || wantedBy(tenant) <= keysMax / 2);
      expect(served[0]?.urgency).toBe(Math.min(...preceding.map(({ urgency }) => urgency)));
      // Only the last reader that adds keys may exceed the limit.
      expect(called.length).toBeLessThan(keysMax + 3);
      for (const left of behind) {
        expect(called.length).toBeGreaterThanOrEqual(keysMax);
        expect(called).not.toEqual(expect.arrayContaining(keysOf([left])));
      }
    }),
  );
});

test.each([
  ["stays", [5, 5, 5], true],
  ["grows", [5, 6, 7], true],
  ["shrinks", [5, 4, 4], false],
  ["drains after a small beginning", [1, 90, 80], false],
  ["was gone in between", [5, 0, 5], false],
  ["is gone", [5, 5, 0], false],
])("a backlog that %s (%j) is refused after STANDING_MS: %s", (_, readers, expected) => {
  const backlog = new Backlog();
  const refusals = [0, STANDING_MS - 1, STANDING_MS].map((ms, at) => backlog.note(readers[at] ?? 0, 5_000 + ms));
  expect(refusals).toEqual([false, false, expected]);
});
