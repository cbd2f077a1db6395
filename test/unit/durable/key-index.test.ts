// The index of keys, in memory and in SQLite, against a sorted model: at any moment of a checkpoint or a merge, after a
// restart and after a snapshot.

import fc from "fast-check";
import { expect, test } from "vitest";
import { storedKey, systemKey, userKey } from "../../../common/keys/keyspace.ts";
import { type Listing, rangeOf } from "../../../common/keys/listing.ts";
import { DEFAULT_STORAGE_LIMITS } from "../../../durable/persistence/sql-storage.ts";
import type { KeyMutation } from "../../../durable/store/command.ts";
import { slotOf } from "../../../routing/slots.ts";
import { scaled } from "../../support/effort.ts";
import { SqliteDisk } from "../../support/sqlite-disk.ts";
import { MEMBERS, put, SqlReplica } from "./sql-replica.ts";

const namespaces = fc.constantFrom("", "n", "n.1");
const texts = fc.string({ unit: fc.constantFrom("\u0000", "\u0002", "a", "\uffff", "\u{10000}"), maxLength: 2 });
const keys = fc.tuple(namespaces, texts).map(([namespace, key]) => storedKey(namespace, `${key || "b"}`));
const listings = fc.record(
  { namespace: namespaces, prefix: fc.constantFrom("", "", "a"), start: texts, end: texts, reverse: fc.boolean() },
  { requiredKeys: ["namespace", "prefix"] },
);
const steps = fc.record({
  changes: fc.array(fc.record({ key: keys, isDelete: fc.boolean() }), { maxLength: 8 }),
  event: fc.constantFrom("slice", "checkpoint", "checkpoint", "merge", "merge", "restart", "snapshot"),
  listing: listings,
});

function compare(left: string, right: string): number {
  return Buffer.compare(Buffer.from(left), Buffer.from(right));
}

function write(replica: SqlReplica, changes: readonly { key: string; isDelete?: boolean }[]) {
  const mutations = changes.map(({ key, isDelete }): KeyMutation => {
    return isDelete ? { kind: "delete", slot: slotOf(key), key } : { ...put(key, "a value"), slot: slotOf(key) };
  });
  replica.append({ stampMs: 1_000, mutations });
}

function after(event: string, replica: SqlReplica): SqlReplica {
  if (event === "restart") return new SqlReplica(replica.disk);
  if (event === "slice") replica.checkpoint();
  if (event === "merge") replica.storage.compact();
  if (event === "checkpoint") replica.finishCheckpoint();
  if (event !== "snapshot") return replica;
  // The first checkpoint may have begun before the last changes.
  replica.finishCheckpoint();
  replica.finishCheckpoint();
  const receiver = new SqlReplica();
  receiver.storage.beginImport();
  for (const part of replica.parts()) receiver.storage.importChunk(part);
  receiver.storage.finishImport({ index: replica.storage.lastIndex, term: 1, membership: MEMBERS });
  receiver.snapshotTaken();
  return receiver;
}

function expectedKeys(model: ReadonlySet<string>, { namespace, prefix, start = "", end, reverse }: Listing): string[] {
  const found = [...model]
    .map(userKey)
    .flatMap((name) => (name.namespace === namespace && name.key.startsWith(prefix) ? name.key : []))
    .filter((key) => compare(key, start) >= 0 && (end === undefined || compare(key, end) < 0))
    .sort(compare)
    .map((key) => storedKey(namespace, key));
  return reverse ? found.reverse() : found;
}

test("a range of the index has the model's keys in order, each with the head of its entry", () => {
  const property = fc.property(fc.array(steps, { minLength: 20, maxLength: 40 }), (all) => {
    let replica = new SqlReplica();
    const model = new Set<string>();
    write(replica, [{ key: systemKey("lock", "", "a") }]);
    for (const { changes, event, listing } of all) {
      write(replica, changes);
      for (const { key, isDelete } of changes) model[isDelete ? "delete" : "add"](key);
      replica = after(event, replica);
      const { store } = replica;
      const heads = [...store.index(rangeOf(listing), listing.reverse ?? false)].flatMap(({ head }) => head ?? []);
      expect(heads.map(({ key }) => key)).toEqual(expectedKeys(model, listing));
      for (const { size, ...head } of heads) {
        expect(store.find(head.slot, head.key)).toEqual({ ...head, value: expect.objectContaining({ length: size }) });
      }
    }
  });
  fc.assert(property, { numRuns: scaled(40, 15) });
});

test("a range costs a block of each run, however many other keys there are", () => {
  const replica = new SqlReplica(new SqliteDisk(), DEFAULT_STORAGE_LIMITS);
  const runs = 3;
  for (let run = 0; run < runs; run++) {
    write(
      replica,
      Array.from({ length: 1_000 }, (_, at) => ({ key: `key ${at * runs + run}.` })),
    );
    replica.finishCheckpoint();
  }
  const { store, storage } = new SqlReplica(replica.disk, DEFAULT_STORAGE_LIMITS);
  for (const [listing, keys] of [
    [{ namespace: "", prefix: "key 1234." }, 1],
    [{ namespace: "empty", prefix: "" }, 0],
  ] as const) {
    const before = storage.rowsRead;
    expect([...store.index(rangeOf(listing), false)]).toHaveLength(keys);
    // The segment's own index, the block, and perhaps the next one.
    expect(storage.rowsRead - before).toBeLessThanOrEqual(3 * runs);
  }
});
