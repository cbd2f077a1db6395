// Altered rows of a replica are never used: a read finds the damage, and the next instance repairs the storage.

import { reset, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { afterEach, describe, expect, test } from "vitest";
import { DamagedStorageError } from "../../../durable/persistence/port/damage.ts";
import { SqlReplicaStorage } from "../../../durable/persistence/sql-storage.ts";
import { type LogEntry, withChecksum } from "../../../durable/raft/log/entry.ts";
import type { KeyMutation } from "../../../durable/store/command.ts";
import { Store } from "../../../durable/store/store.ts";
import { replicaNamespace } from "../../../durable/wire/stubs/namespaces.ts";
import { saveCheckpoint } from "../../support/save-checkpoint.ts";

const REPLICA = replicaNamespace(env, { name: "any", region: "weur", replica: 0 });
const members = { voters: ["0.1", "1.1", "2.1"], learners: [] };

afterEach(async () => {
  await reset();
});

function onStorage<T>(run: (storage: DurableObjectStorage) => T): Promise<T> {
  return runInDurableObject(REPLICA.getByName("storage under test"), (_, state) => run(state.storage));
}

function entry(index: number, term = 1): LogEntry {
  return withChecksum({ index, term, kind: "batch", data: new TextEncoder().encode(`entry ${index}`) });
}

const put: KeyMutation = {
  kind: "put",
  slot: 3,
  key: "k",
  value: new TextEncoder().encode("value"),
  contentType: "text/plain",
  tags: ["a tag"],
  idempotency: { id: "request", fingerprint: "f" },
};

/** A log of four entries, and a checkpoint after the second one with an entry, an outcome and a mark. */
function filled(storage: DurableObjectStorage): SqlReplicaStorage {
  const opened = new SqlReplicaStorage(storage, members);
  opened.saveHardState({ term: 5, quiesced: false });
  opened.appendLog([entry(1), entry(2)], 0);
  opened.appendLog([entry(3)], 2);
  opened.appendLog([entry(4, 2)], 2);
  const store = new Store(opened, opened.checkpointState);
  const purge = { kind: "purge", scope: { kind: "tag", namespace: "", tag: "other" }, isSoft: false } as const;
  store.apply({ stampMs: 1_000, mutations: [put, purge] });
  saveCheckpoint(opened, store.checkpointDelta(), 2);
  return opened;
}

const everything = [
  "SET commit_idx = 9 WHERE last = 3",
  "SET data = x'00' WHERE last = 3",
  "SET kinds = 'bb' WHERE last = 3",
  "SET kinds = 'n' WHERE last = 3",
] as const;

describe("a damaged row of the log", () => {
  test.each(everything)("after the checkpoint's index deletes the rest of the log: %s", async (change) => {
    await onStorage((storage) => {
      filled(storage);
      storage.sql.exec(`UPDATE log_1 ${change}`);
      const opened = new SqlReplicaStorage(storage, members);
      expect(opened.recovered).toEqual({ kind: "cut", from: 3, lost: { index: 4, term: 2 } });
      expect([opened.lastIndex, opened.checkpointIndex, opened.commitIndex]).toEqual([2, 2, 2]);
      expect(opened.hardState).toEqual({ term: 5, quiesced: false, lost: { index: 4, term: 2 } });
      // The next instance finds no damage.
      expect(new SqlReplicaStorage(storage, members).recovered).toBeUndefined();
    });
  });

  test("that is missing counts as damaged", async () => {
    await onStorage((storage) => {
      filled(storage);
      storage.sql.exec("DELETE FROM log_1 WHERE last = 3");
      expect(new SqlReplicaStorage(storage, members).recovered).toMatchObject({ kind: "cut", from: 3 });
    });
  });

  test("before the checkpoint's index makes the replica start again with only its members", async () => {
    await onStorage((storage) => {
      filled(storage);
      storage.sql.exec("UPDATE log_1 SET data = x'00' WHERE last = 2");
      const opened = new SqlReplicaStorage(storage, { voters: ["9.9"], learners: [] });
      expect(opened.recovered).toEqual({ kind: "begin_anew", lost: { index: 4, term: 2 } });
      expect(opened.snapshot).toEqual({ index: 0, term: 0, membership: members });
      expect([opened.lastIndex, opened.checkpointIndex, opened.logBytes]).toEqual([0, 0, 0]);
      expect(opened.entry(3, "k")).toBeUndefined();
    });
  });

  test("that is read while the replica runs ends the instance", async () => {
    await onStorage((storage) => {
      const seen: Error[] = [];
      filled(storage);
      const opened = new SqlReplicaStorage(storage, members, (error) => seen.push(error));
      storage.sql.exec("UPDATE log_1 SET data = x'00' WHERE last = 3");
      expect(() => opened.entries(1, 4, 1_000_000)).toThrow(DamagedStorageError);
      expect(seen).toHaveLength(1);
    });
  });
});

describe("a damaged block of the checkpoint", () => {
  const changes = [
    "UPDATE segment_1 SET data = x'00'",
    "UPDATE segment_1 SET data = zeroblob(length(data))",
    "UPDATE segment_1 SET page = -page",
    "DELETE FROM segment_1",
    "DROP TABLE segment_1",
  ];

  test.each(changes)(
    "that has metadata records makes the next instance start again without data: %s",
    async (change) => {
      await onStorage((storage) => {
        filled(storage);
        storage.sql.exec(change);
        const next = new SqlReplicaStorage(storage, members);
        expect(next.recovered).toEqual({ kind: "begin_anew", lost: { index: 4, term: 2 } });
        expect(next.entry(3, "k")).toBeUndefined();
        expect(new SqlReplicaStorage(storage, members).recovered).toBeUndefined();
      });
    },
  );

  test.each(changes)("is never returned, and ends the instance that reads it: %s", async (change) => {
    await onStorage((storage) => {
      const first = new SqlReplicaStorage(storage, members);
      const store = new Store(first, first.checkpointState);
      store.apply({ stampMs: 1_000, mutations: [put] });
      saveCheckpoint(first, store.checkpointDelta(), 0);
      storage.sql.exec(change);
      for (const read of [
        (opened: SqlReplicaStorage) => opened.entry(3, "k"),
        (opened: SqlReplicaStorage) => opened.idempotency(3, "k", "request"),
        (opened: SqlReplicaStorage) => opened.records(3, { key: "", id: "" }, 10),
        (opened: SqlReplicaStorage) => opened.headsAfter({ slot: -1, key: "" }, 10),
        (opened: SqlReplicaStorage) => opened.exportChunk(undefined),
      ]) {
        const seen: Error[] = [];
        const opened = new SqlReplicaStorage(storage, members, (error) => seen.push(error));
        expect(opened.recovered).toBeUndefined();
        expect(() => read(opened)).toThrow(DamagedStorageError);
        expect(seen).toHaveLength(1);
        storage.sql.exec("DELETE FROM meta WHERE name = 'marked_damaged'");
      }
      new SqlReplicaStorage(storage, members).markDamaged();
      expect(new SqlReplicaStorage(storage, members).recovered).toMatchObject({ kind: "begin_anew" });
    });
  });
});

describe("a damaged row of `meta`", () => {
  test("makes the replica start again without data if it describes the checkpoint", async () => {
    await onStorage((storage) => {
      filled(storage);
      storage.sql.exec(
        `UPDATE meta SET value = replace(value, '"revision":2', '"revision":3') WHERE name = 'checkpoint'`,
      );
      expect(new SqlReplicaStorage(storage, members).recovered).toMatchObject({ kind: "begin_anew" });
    });
  });

  test.each([
    ["hard_state", '"term":5', '"term":4'],
    ["compacted", '"index":0', '"index":1'],
  ])("prevents opening if it has the replica's promises: %s", async (name, what, other) => {
    await onStorage((storage) => {
      filled(storage);
      storage.sql.exec("UPDATE meta SET value = replace(value, ?, ?) WHERE name = ?", what, other, name);
      for (let tries = 0; tries < 2; tries++) {
        expect(() => new SqlReplicaStorage(storage, members)).toThrow(DamagedStorageError);
      }
    });
  });
});
