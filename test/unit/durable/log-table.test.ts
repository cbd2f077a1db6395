// Log entries that share rows: the log behaves like a list, wherever it is cut, compacted or damaged.

import fc from "fast-check";
import { expect, test } from "vitest";
import { SqlReplicaStorage } from "../../../durable/persistence/sql-storage.ts";
import { type LogEntry, withChecksum } from "../../../durable/raft/log/entry.ts";
import { EMPTY_STORE_STATE } from "../../../durable/store/store.ts";
import { scaled, sweepBelow } from "../../support/effort.ts";
import { SMALL_STORAGE } from "../../support/small-storage.ts";
import { SqliteDisk } from "../../support/sqlite-disk.ts";
import { ALL, MEMBERS } from "./sql-replica.ts";

function entry(index: number, term: number, bytes = 3): LogEntry {
  const kind = bytes % 7 === 0 ? "config" : "batch";
  return withChecksum({ index, term, kind, data: new Uint8Array(bytes).fill(index) });
}

const open = (disk: SqliteDisk) => new SqlReplicaStorage(disk.open(), MEMBERS, undefined, SMALL_STORAGE);

test("entries that are stored together take as few rows as their size allows", () => {
  const log = new SqlReplicaStorage(new SqliteDisk().open(), MEMBERS);
  const rowsFor = (...sizes: number[]) => {
    const before = log.rowsWritten;
    log.appendLog(
      sizes.map((bytes, at) => entry(log.lastIndex + 1 + at, 1, bytes)),
      0,
    );
    return log.rowsWritten - before;
  };
  rowsFor(1);
  expect([rowsFor(100, 0, 100), rowsFor(500_000, 500_000, 1_500_000, 1)]).toEqual([1, 3]);
});

test("a read with a limit of bytes does not read the rest of a long log", () => {
  const log = new SqlReplicaStorage(new SqliteDisk().open(), MEMBERS);
  for (let index = 1; index <= 100; index++) log.appendLog([entry(index, 1, 30_000)], 0);
  const before = log.rowsRead;
  expect(log.entries(1, 100, 50_000)).toHaveLength(1);
  expect(log.rowsRead - before).toBe(2);
  expect(log.entries(1, 100, ALL)).toHaveLength(100);
});

test("the log is a list, also if it is cut or compacted inside a row", () => {
  const sizes = fc.array(fc.nat(300), { minLength: 1, maxLength: 6 });
  const step = fc.record({ sizes, cut: fc.nat(4), compacted: fc.nat(2), restarts: fc.boolean() });
  fc.assert(
    fc.property(fc.array(step), (steps) => {
      const disk = new SqliteDisk();
      let [log, list, start] = [open(disk), [] as LogEntry[], 0];
      for (const [term, { sizes, cut, compacted, restarts }] of steps.entries()) {
        list = list.slice(0, Math.max(0, list.length - cut));
        const added = sizes.map((bytes, at) => entry(start + list.length + 1 + at, term, bytes));
        log.appendLog(added, start);
        list.push(...added);
        start += list.splice(0, compacted).length;
        log.saveCheckpoint(EMPTY_STORE_STATE, start);
        log.compactLog({ index: start, term, membership: MEMBERS });
        if (restarts) log = open(disk);
        expect([log.recovered, log.lastIndex, log.term(start)]).toEqual([undefined, start + list.length, undefined]);
        expect(log.entries(start + 1, log.lastIndex, ALL)).toEqual(list);
        expect(list.flatMap(({ index }) => log.entries(index, index + 1, 1))).toEqual(list);
        expect(log.configEntries()).toEqual(list.filter(({ kind }) => kind === "config"));
        expect(log.logBytes).toBe(list.reduce((sum, { data }) => sum + data.length, 0));
      }
      disk.close();
    }),
    { numRuns: scaled(40, 15) },
  );
});

test("any flipped bit of a row cuts the log at its entry, and the replica remembers the row's last index", () => {
  const entries = [entry(1, 1), entry(2, 1), entry(3, 2)];
  const recordBits = 8 * 19;
  for (const bit of sweepBelow(3 * recordBits)) {
    const disk = new SqliteDisk();
    open(disk).appendLog(entries, 0);
    const { sql } = disk.open();
    const bytes = new Uint8Array(sql.exec<{ data: ArrayBuffer }>("SELECT data FROM log_1").one().data);
    bytes[bit >> 3] = (bytes[bit >> 3] ?? 0) ^ (1 << (bit & 7));
    sql.exec("UPDATE log_1 SET data = ?", bytes.buffer);
    const intact = Math.floor(bit / recordBits);
    expect(open(disk).recovered, `bit ${bit}`).toMatchObject({ kind: "cut", from: intact + 1, lost: { index: 3 } });
    expect(open(disk).entries(1, 3, ALL)).toEqual(entries.slice(0, intact));
    disk.close();
  }
});

/** 100 entries in rows of their own, with a checkpoint after the 98th. The tenth has the members. */
function longLog(): SqliteDisk {
  const disk = new SqliteDisk();
  const log = new SqlReplicaStorage(disk.open(), MEMBERS);
  for (let index = 1; index <= 100; index++) log.appendLog([entry(index, 1, index === 10 ? 7 : 3)], index);
  log.saveCheckpoint(EMPTY_STORE_STATE, 98);
  return disk;
}

test("a start reads only the members of the log before the checkpoint", () => {
  const log = open(longLog());
  expect([log.configEntries(), log.logBytes]).toEqual([[entry(10, 1, 7)], 304]);
  expect(log.rowsRead).toBeLessThan(20);
});

test("a start notices if these members no longer look like members", () => {
  const disk = longLog();
  disk.open().sql.exec("UPDATE log_1 SET kinds = 'b'");
  expect(open(disk).recovered).toMatchObject({ kind: "begin_anew" });
});

test.each(["UPDATE log_1 SET commit_idx = 0", "DELETE FROM log_1"])(
  "other damage there is found by a read: %s",
  (change) => {
    const disk = longLog();
    disk.open().sql.exec(`${change} WHERE last = 50`);
    const log = open(disk);
    expect(() => log.term(50)).toThrow("damaged");
    expect(() => log.entries(49, 51, ALL)).toThrow("damaged");
    expect(disk.open().sql.exec("SELECT 1 FROM meta WHERE name = 'marked_damaged'").toArray()).toHaveLength(1);
  },
);
