// The rows of a checkpoint as rows of the tree: nothing is lost, and bytes sort like the keys that they stand for.

import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { compareKeys } from "../../../common/keys/keyspace.ts";
import {
  BODY_BYTES_MIN,
  ENTRIES,
  entryFromRow,
  headFromRow,
  recordFromRow,
  recordKey,
  slotKey,
  toTreeRows,
} from "../../../durable/persistence/lsm/checkpoint-codec.ts";
import { compareBytes } from "../../../durable/persistence/lsm/row.ts";
import type { Entry, IdempotencyRecord } from "../../../durable/store/model/entry.ts";
import { compareRows } from "../../../durable/store/model/rows.ts";
import { scaled } from "../../support/effort.ts";

const NO_ROWS = {
  metadataUpserts: [],
  metadataRemovals: [],
  upserts: [],
  removals: [],
  idempotencyUpserts: [],
  index: [],
};

const keys = fc.oneof(
  fc.string({ unit: "binary", maxLength: 8 }),
  fc
    .array(fc.constantFrom("\u0000", "\u0001", "a", "é", "\uffff", "\u{10000}", "\u{10ffff}"), { maxLength: 4 })
    .map((all) => all.join("")),
);
const slots = fc.nat({ max: 1_023 });
const ids = fc.constantFrom("", "a", "ab", "\u00ff");
const sign = (order: number) => Math.sign(order) + 0;

const entries: fc.Arbitrary<Entry> = fc.record({
  slot: slots,
  key: keys,
  version: fc.maxSafeNat(),
  value: fc.oneof(fc.uint8Array({ maxLength: 9 }), fc.constant(new Uint8Array(BODY_BYTES_MIN).fill(7))),
  contentType: fc.constantFrom("", "text/plain", "text/html", "image/png"),
  createdMs: fc.maxSafeNat(),
  modifiedMs: fc.maxSafeNat(),
  expiresMs: fc.option(fc.maxSafeNat(), { nil: undefined }),
  extras: fc.option(fc.constant({ metadata: "m", tags: ["t"] }), { nil: undefined }),
});

describe("rows of a checkpoint", () => {
  test("are decoded as they were encoded, with and without their values", () => {
    fc.assert(
      fc.property(entries, (entry) => {
        for (const row of toTreeRows({ ...NO_ROWS, upserts: [entry] })) {
          expect(entryFromRow(row)).toEqual(entry);
          const { value, ...rest } = entry;
          expect(headFromRow(row)).toEqual({ ...rest, size: value.byteLength });
        }
      }),
    );
    const outcome = { kind: "stored", version: 1, created: true } as const;
    const record: IdempotencyRecord = {
      slot: 5,
      key: "\u0000k",
      id: "i",
      fingerprint: "f",
      outcome,
      expiresMs: 9,
      group: 0,
      sequence: 16,
    };
    expect(toTreeRows({ ...NO_ROWS, idempotencyUpserts: [record] }).map(recordFromRow)).toEqual([record]);
  });

  test("sort by slot, key and id", () => {
    fc.assert(
      fc.property(slots, keys, ids, slots, keys, ids, (slotA, a, idA, slotB, b, idB) => {
        const byRow = compareRows({ slot: slotA, key: a }, { slot: slotB, key: b });
        expect(sign(compareBytes(slotKey(ENTRIES, slotA, a), slotKey(ENTRIES, slotB, b)))).toBe(sign(byRow));
        const byRecord = byRow || compareKeys(idA, idB);
        expect(sign(compareBytes(recordKey(slotA, a, idA), recordKey(slotB, b, idB)))).toBe(sign(byRecord));
      }),
      { numRuns: scaled(1_000) },
    );
  });
});
