import { expect, test } from "vitest";
import { NAMESPACES_MAX } from "../../../common/keys/limits.ts";
import { namespacesProblem } from "../../../durable/shard/admission/storage-limits.ts";
import type { NamespaceSize } from "../../../durable/wire/move-protocol.ts";

const OPTIONS = { storageBytesMax: 3_200, namespaces: new Map([["app", { quotaBytesPerShard: 100 }]]) };
const values = (namespace: string, bytes: number) => ({ namespace, bytes, pinnedBytes: 0, evictableBytes: bytes });
const kept = (namespace: string, bytes: number) => ({ namespace, bytes, pinnedBytes: 0 });
const locks = (namespace: string, bytes: number) => ({ namespace, bytes, pinnedBytes: bytes });

function fits(held: readonly NamespaceSize[], slot: NamespaceSize, sourceQuotaShare = 0, isNewShard = false): boolean {
  const size = { bytes: slot.bytes, keptBytes: 0, namespaces: [{ ...slot, sourceQuotaShare }] };
  return namespacesProblem(OPTIONS, held, size, isNewShard, () => false) === undefined;
}

test.for([true, false])("two large hash tags never meet in one shard (a new one: %s)", (isNewShard) => {
  expect(fits([values("app", 60)], values("app", 60), 0.6, isNewShard)).toBe(false);
  expect(fits([values("anon", 60)], values("app", 95), 0.95, isNewShard)).toBe(true);
});

test("a lowered quota prevents a merge, but no split", () => {
  expect(fits([values("app", 200)], values("app", 1), 5, false)).toBe(false);
  expect(fits([values("app", 200)], values("app", 1), 5, true)).toBe(true);
});

test("locks keep to their share of the budget, and of an anonymous quota", () => {
  expect([300, 500].map((bytes) => fits([locks("jobs", 400)], locks("jobs", bytes)))).toEqual([true, false]);
  expect([10, 30].map((bytes) => fits([locks("anon", 30)], locks("anon", bytes)))).toEqual([true, false]);
});

test("a full table of namespaces takes only those that it has", () => {
  const held = Array.from({ length: NAMESPACES_MAX }, (_, at) => values(`n${at}`, 1));
  expect(["n0", "other"].map((namespace) => fits(held, values(namespace, 1)))).toEqual([true, false]);
});

test.for(["source", "target"])("a new shard counts only the kept data of a cache that is full in the %s", (where) => {
  const takes = (held: NamespaceSize, slot: NamespaceSize, isNewShard = true) => {
    const namespaces = [{ ...slot, sourceQuotaShare: 0.5, isFullCache: where === "source" }];
    const size = { bytes: slot.bytes, keptBytes: 0, namespaces };
    return namespacesProblem(OPTIONS, [held], size, isNewShard, () => where === "target") === undefined;
  };
  expect(takes(values("app", 97), values("app", 10))).toBe(true);
  expect(takes(values("app", 97), values("app", 10), false)).toBe(false);
  expect(takes({ ...values("app", 97), pinnedBytes: 10, evictableBytes: 87 }, locks("app", 10))).toBe(true);
  expect(takes(locks("app", 90), values("app", 10))).toBe(true);
  expect(takes(locks("app", 90), locks("app", 10))).toBe(false);
  expect(takes(values("app", 97), kept("app", 10))).toBe(true);
  expect(takes(kept("app", 90), values("app", 10))).toBe(true);
  expect(takes(kept("app", 90), kept("app", 10))).toBe(false);
});
