// The storage's part in periodic compaction: it reports a compaction point as done only once no row has older data.

import { expect, test } from "vitest";
import { DEFAULT_STORAGE_LIMITS } from "../../../durable/persistence/sql-storage.ts";
import { tablesOf } from "../../support/platform/object-storage.ts";
import { compactAll, saveCheckpoint } from "../../support/save-checkpoint.ts";
import { SMALL_STORAGE } from "../../support/small-storage.ts";
import { found, MEMBERS, put, SqlReplica } from "./sql-replica.ts";

/** Limits with which neither the number of runs nor the size of a log table causes any work. */
const LIMITS = {
  log: { ...SMALL_STORAGE.log, tableEntries: 100, tableBytes: 100_000 },
  checkpoint: { ...SMALL_STORAGE.checkpoint, runsMerged: 100, blobBytes: 10_000 },
};
const FILLER = "x".repeat(100);

function holdsSecret({ disk }: SqlReplica): boolean {
  const port = disk.observe();
  const cells = tablesOf(port).flatMap((table) => [...port.sql.exec(`SELECT * FROM ${table}`).raw()].flat());
  return cells.some((cell) => cell instanceof ArrayBuffer && Buffer.from(cell).includes("secret"));
}

const remove = (key: string) => ({ kind: "delete", slot: 3, key }) as const;

/** A replica with `deleted` of its 30 keys deleted, the checkpoint of a compaction point, and one later entry. */
function afterCollection(deleted = 1): { replica: SqlReplica; index: number } {
  const replica = new SqlReplica(undefined, LIMITS);
  const keys = Array.from({ length: 30 }, (_, at) => `key ${at}`);
  replica.append({ stampMs: 1, mutations: keys.map((key, at) => put(key, at === 0 ? "secret" : FILLER)) });
  replica.finishCheckpoint();
  replica.append({ stampMs: 2, mutations: [{ kind: "compact", step: "begin", sinceMs: 0 }] });
  replica.append({ stampMs: 3, mutations: keys.slice(0, deleted).map(remove) });
  replica.collect(4);
  replica.finishCheckpoint();
  const index = replica.storage.lastIndex;
  replica.append({ stampMs: 5, mutations: [put("later", "value")] });
  return { replica, index };
}

function restarted({ disk }: SqlReplica): SqlReplica {
  disk.crash(disk.endTurn());
  return new SqlReplica(disk, LIMITS);
}

test("a restart after any step leaves the point unfinished until the old rows are gone, and changes no read", () => {
  let { replica, index } = afterCollection();
  replica.compact();
  const before = found(replica.disk);
  let restarts = 0;
  for (; replica.storage.compactedIndex < index; restarts++) {
    expect(restarts).toBeLessThan(100);
    replica.storage.beginCompaction();
    // A segment takes more than one step, so an instance must make several to get any further.
    for (let step = 0; step <= restarts; step++) {
      replica.storage.compact();
      if (holdsSecret(replica)) expect(replica.storage.compactedIndex).toBeLessThan(index);
    }
    replica = restarted(replica);
  }
  expect(restarts).toBeGreaterThan(3);
  expect(holdsSecret(replica)).toBe(false);
  expect(found(replica.disk)).toEqual(before);
});

test("the log counts: a merged tree beside an old log table is not done", () => {
  const { replica, index } = afterCollection();
  replica.storage.beginCompaction();
  compactAll(replica.storage);
  replica.compact();
  expect([holdsSecret(replica), replica.storage.compactedIndex]).toEqual([true, 0]);
  replica.storage.beginCompaction();
  expect([holdsSecret(replica), replica.storage.compactedIndex]).toEqual([false, index]);
});

test("a snapshot that is being sent keeps the point unfinished until its pin ends", () => {
  const { replica, index } = afterCollection();
  const pinned = replica.storage.pinCheckpoint();
  replica.compact();
  replica.storage.beginCompaction();
  compactAll(replica.storage);
  expect([holdsSecret(replica), replica.storage.compactedIndex]).toEqual([true, 0]);
  pinned.release();
  compactAll(replica.storage);
  expect([holdsSecret(replica), replica.storage.compactedIndex]).toEqual([false, index]);
});

test("the receiver of a snapshot with the point needs no merge", () => {
  const { replica: sender, index } = afterCollection();
  const receiver = new SqlReplica(undefined, LIMITS);
  receiver.append({ stampMs: 1, mutations: [put("key 0", "secret")] });
  receiver.finishCheckpoint();
  receiver.storage.beginImport();
  for (const part of sender.parts()) receiver.storage.importChunk(part);
  receiver.storage.finishImport({ index, term: 1, membership: MEMBERS });
  expect([holdsSecret(receiver), receiver.storage.compactedIndex]).toEqual([true, 0]);
  compactAll(receiver.storage);
  expect([holdsSecret(receiver), receiver.storage.compactedIndex]).toEqual([false, index]);
});

test("an empty replica is done as soon as it has a snapshot with the point, as after a recovery", () => {
  const { replica: sender, index } = afterCollection();
  const { storage } = new SqlReplica(undefined, LIMITS);
  storage.beginImport();
  for (const part of sender.parts()) storage.importChunk(part);
  storage.finishImport({ index, term: 1, membership: MEMBERS });
  expect(storage.compactedIndex).toBe(index);
});

test("a collection that removes most rows causes no merge before the copy's turn, unless the database is full", () => {
  const { replica } = afterCollection(20);
  const { rowsWritten } = replica.storage;
  compactAll(replica.storage);
  expect(replica.storage.rowsWritten).toBe(rowsWritten);
  while (replica.storage.compact(true));
  expect(replica.storage.rowsWritten).toBeGreaterThan(rowsWritten);
});

test("after its rewrite, a copy merges for space as usual", () => {
  const { replica } = afterCollection();
  replica.storage.beginCompaction();
  compactAll(replica.storage);
  replica.append({ stampMs: 6, mutations: Array.from({ length: 25 }, (_, at) => remove(`key ${at}`)) });
  replica.finishCheckpoint();
  const { rowsWritten } = replica.storage;
  compactAll(replica.storage);
  expect(replica.storage.rowsWritten).toBeGreaterThan(rowsWritten);
});

test.for([1, 1_000])(
  "a rewrite stays within its estimate, which leaves out garbage, with values of %i bytes",
  (size) => {
    const replica = new SqlReplica(undefined, DEFAULT_STORAGE_LIMITS);
    const keys = Array.from({ length: size === 1 ? 20_000 : 4_000 }, (_, at) => at.toString(36));
    const times = { ttlMs: 2 ** 33, staleWhileRevalidateMs: 2 ** 33, staleIfErrorMs: 2 ** 33, sourceVersion: 2 ** 50 };
    for (const stampMs of [2 ** 41, 2 ** 41 + 1]) {
      const mutations = keys.map((key) => ({ ...put(key, "x".repeat(size)), contentType: "a/b", ...times }));
      for (let at = 0; at < keys.length; at += 1_000)
        replica.append({ stampMs, mutations: mutations.slice(at, at + 1_000) });
      replica.collect(stampMs);
      saveCheckpoint(replica.storage, replica.store.checkpointDelta(), replica.storage.lastIndex);
      replica.snapshotTaken();
    }
    replica.compact();
    const { compactionRows, rowsWritten } = replica.storage;
    replica.storage.beginCompaction();
    compactAll(replica.storage);
    const written = replica.storage.rowsWritten - rowsWritten;
    expect(written).toBeLessThanOrEqual(compactionRows);
    expect(compactionRows).toBeLessThan(1.75 * written);
  },
);
