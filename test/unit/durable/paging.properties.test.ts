// Pages over rows whose names have two parts: a slot and a key, or a key and an idempotency key. A page may end anywhere,
// and the second part starts again with each first part.

import fc from "fast-check";
import { expect, test } from "vitest";
import { SlotTransfer } from "../../../durable/shard/moves/slot-transfer.ts";
import type { KeyMutation } from "../../../durable/store/command.ts";
import { scaled } from "../../support/effort.ts";
import { put, SqlReplica } from "./sql-replica.ts";

/** The slot of `put`. */
const SLOT = 3;
const RUNS = { numRuns: scaled(60, 15) };

/** Names are prefixes of each other, so that different pairs have the same concatenation. */
const names = fc.constantFrom("a", "aa", "ab", "b", "1:a", "é", "\uffff", "😀");
const rows = fc.record({ slot: fc.constantFrom(SLOT, SLOT, SLOT, SLOT - 1, SLOT + 1), key: names, id: names });
type Row = { readonly slot: number; readonly key: string; readonly id: string };
const steps = <Step>(step: fc.Arbitrary<Step>) =>
  fc.array(fc.oneof({ arbitrary: rows, weight: 4 }, step), { maxLength: 40, size: "max" });

/** A key belongs to one slot. */
const keyOf = ({ slot, key }: Row): string => (slot === SLOT ? key : `${key} in ${slot}`);
const nameOf = (...parts: readonly (string | number)[]): string => JSON.stringify(parts);
const distinct = (all: readonly string[]): string[] => [...new Set(all)].sort();

function write(replica: SqlReplica, row: Row): KeyMutation[] {
  const mutations = [{ ...put(keyOf(row), "v", row.id), slot: row.slot }];
  replica.append({ stampMs: 1_000, mutations });
  return mutations;
}

/** Runs the steps on a new replica. Returns it with the rows that were written. */
function replicaAfter(life: readonly (Row | "checkpoint")[]) {
  const replica = new SqlReplica();
  for (const step of life) {
    if (step === "checkpoint") replica.finishCheckpoint();
    else write(replica, step);
  }
  return { replica, written: life.filter((step) => step !== "checkpoint") };
}

function allPages<Item>(first: Item, pageAfter: (last: Item) => readonly Item[], itemsMax: number): Item[] {
  const items: Item[] = [];
  for (
    let page = pageAfter(first);
    page.length > 0 && items.length <= itemsMax;
    page = pageAfter(items.at(-1) ?? first)
  )
    items.push(...page);
  return items;
}

test("the pages of a checkpoint have each row and each idempotency record once", () => {
  const property = fc.property(
    steps(fc.constant("checkpoint" as const)),
    fc.integer({ min: 1, max: 5 }),
    (life, limit) => {
      const { replica, written } = replicaAfter([...life, "checkpoint"]);
      const { storage } = replica;
      const heads = allPages({ slot: -1, key: "" }, (last) => storage.headsAfter(last, limit), life.length);
      expect(heads.map(({ slot, key }) => nameOf(slot, key)).sort()).toEqual(
        distinct(written.map((row) => nameOf(row.slot, keyOf(row)))),
      );
      const records = allPages({ key: "", id: "" }, (last) => storage.records(SLOT, last, limit), life.length);
      expect(records.map(({ key, id }) => nameOf(key, id)).sort()).toEqual(
        distinct(written.filter(({ slot }) => slot === SLOT).map(({ key, id }) => nameOf(key, id))),
      );
      replica.disk.close();
    },
  );
  fc.assert(property, RUNS);
});

test("a move sends the idempotency records of all keys of its slot, wherever its pages and chunks end", () => {
  const limits = fc.record({
    pageRows: fc.integer({ min: 1, max: 6 }),
    chunkItemsMax: fc.integer({ min: 1, max: 6 }),
    chunkBytesTarget: fc.constantFrom(1, 1_000, 100_000),
  });
  const before = steps(fc.constant("checkpoint" as const));
  const during = steps(fc.constantFrom("checkpoint" as const, "chunk" as const, "chunk" as const));
  const property = fc.property(before, during, limits, (past, meanwhile, moveLimits) => {
    const { replica, written } = replicaAfter(past);
    const transfer = new SlotTransfer(replica.store, replica.storage, SLOT, moveLimits);
    const sent = { keys: [] as string[], records: [] as string[] };
    const sendChunk = (): boolean => {
      const chunk = transfer.next();
      sent.keys.push(...(chunk?.rows ?? []).map(({ key }) => key));
      sent.records.push(...(chunk?.records ?? []).map(({ key, id }) => nameOf(key, id)));
      return chunk !== undefined;
    };
    for (const step of meanwhile) {
      if (step === "chunk") sendChunk();
      else if (step === "checkpoint") replica.finishCheckpoint();
      else {
        transfer.applied(write(replica, step));
        written.push(step);
      }
    }
    for (let chunks = 0; sendChunk(); chunks++) expect(chunks).toBeLessThan(4 * written.length + 2);
    const own = written.filter(({ slot }) => slot === SLOT);
    expect(distinct(sent.keys)).toEqual(distinct(own.map(({ key }) => key)));
    expect(distinct(sent.records)).toEqual(distinct(own.map(({ key, id }) => nameOf(key, id))));
    replica.disk.close();
  });
  fc.assert(property, RUNS);
});
