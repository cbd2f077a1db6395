// The production adapter on SQLite, which fails at every statement in turn. The next instance must find the state
// before the interrupted step or after it, never a mixture.

import { isDeepStrictEqual } from "node:util";
import fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { ReplicaStorage } from "../../../durable/persistence/port/replica-storage.ts";
import { SqlReplicaStorage } from "../../../durable/persistence/sql-storage.ts";
import { SnapshotReceiver } from "../../../durable/shard/maintenance/snapshot-stream.ts";
import { EMPTY_STORE_STATE, Store } from "../../../durable/store/store.ts";
import { hashBytes } from "../../../routing/hash.ts";
import { StorageGoneError } from "../../simulation/sim-storage.ts";
import { coverageBound, scaled, sweep, sweepBelow } from "../../support/effort.ts";
import { SqliteDisk } from "../../support/sqlite-disk.ts";
import { aimed, anyMutations, logOf } from "../store/arbitraries.ts";
import { CheckpointTable } from "../store/checkpoint-table.ts";
import {
  ALL,
  endAfterFailure,
  entryOf,
  failFrom,
  found,
  KEPT,
  MEMBERS,
  put,
  SqlReplica,
  StatementFailed,
  senderWith,
} from "./sql-replica.ts";

/** Each item is one turn. Together they use every method that writes. */
function life(): readonly { readonly does: string; readonly run: (replica: SqlReplica) => void }[] {
  const one = senderWith("one", 4, 2);
  const other = senderWith("other", 5, 3);
  const writes = (from: number, count: number) =>
    Array.from({ length: count }, (_, at) => put(`key ${from + at}`, `value ${from}`, `request ${from + at}`));
  const importing = (sender: SqlReplica, upTo: number) => [
    { does: "a snapshot begins", run: ({ storage }: SqlReplica) => storage.beginImport() },
    ...sender
      .parts()
      .slice(0, upTo)
      .map((part) => ({ does: "a part comes", run: ({ storage }: SqlReplica) => storage.importChunk(part) })),
  ];
  const compacting = (turns: number) =>
    Array.from({ length: turns }, () => ({
      does: "a turn that merges or deletes",
      run: ({ storage }: SqlReplica) => void storage.compact(),
    }));
  return [
    { does: "it votes", run: ({ storage }) => storage.saveHardState({ term: 1, vote: "1.1", quiesced: false }) },
    { does: "an entry is appended", run: (replica) => replica.append({ stampMs: 1_000, mutations: writes(0, 2) }) },
    { does: "a small checkpoint", run: (replica) => replica.finishCheckpoint() },
    { does: "another entry", run: (replica) => replica.append({ stampMs: 2_000, mutations: writes(1, 20) }) },
    ...Array.from({ length: 12 }, () => ({
      does: "a turn of a checkpoint in slices",
      run: (replica: SqlReplica) => replica.checkpoint(),
    })),
    { does: "the log is compacted", run: (replica) => replica.compact() },
    ...compacting(8),
    { does: "an entry after that", run: (replica) => replica.append({ stampMs: 3_000, mutations: writes(5, 3) }) },
    { does: "a collection", run: (replica) => replica.collect(3_500) },
    { does: "the checkpoint of its point", run: (replica) => replica.finishCheckpoint() },
    { does: "an entry after the point", run: (replica) => replica.append({ stampMs: 3_600, mutations: writes(6, 1) }) },
    { does: "the log is dropped up to the point", run: (replica) => replica.compact() },
    { does: "the rest of its table is erased", run: ({ storage }) => storage.beginCompaction() },
    ...compacting(6),
    ...importing(one, 2),
    // The stream breaks off, and another leader starts one with another state.
    ...importing(other, ALL),
    {
      does: "the snapshot is taken over",
      run: (replica) => {
        replica.storage.finishImport({ index: 40, term: 7, membership: MEMBERS });
        replica.snapshotTaken();
      },
    },
    ...compacting(12),
    { does: "an entry behind it", run: (replica) => replica.append({ stampMs: 7_000, mutations: writes(0, 9) }, 8) },
    { does: "a turn of another checkpoint", run: (replica) => replica.checkpoint() },
    { does: "and one more", run: (replica) => replica.checkpoint() },
    {
      does: "another leader replaces the end of the log by one entry",
      run: ({ storage }) => storage.appendLog([entryOf(41, 9, { stampMs: 7_001, mutations: writes(2, 2) })], 40),
    },
    { does: "damage is noted", run: ({ storage }) => storage.markDamaged() },
  ];
}

describe("an instance that ends at any statement", () => {
  test.each(sweep(KEPT))("leaves the state before or after its step, if the platform keeps %s", (kept) => {
    const steps = life();
    const whole = new SqlReplica();
    whole.disk.flushed(whole.disk.endTurn());
    const states = [found(whole.disk)];
    const statements: number[] = [];
    whole.disk.onStatement = () => {
      statements[states.length - 1] = (statements[states.length - 1] ?? 0) + 1;
    };
    for (const { does, run } of steps) {
      run(whole);
      whole.disk.flushed(whole.disk.endTurn());
      const state = found(whole.disk);
      states.push(state);
      // The replica starts empty.
      if (state.hardState.lost !== undefined) break;
      // What the adapter keeps in memory matches what the next instance reads.
      const { logBytes, lastIndex, checkpointIndex, snapshot } = whole.storage;
      expect({ logBytes, lastIndex, checkpointIndex, snapshot }, does).toEqual({
        logBytes: state.logBytes,
        lastIndex: state.lastIndex,
        checkpointIndex: state.checkpointIndex,
        snapshot: state.snapshot,
      });
    }
    expect(states.at(-1)?.hardState.lost).toEqual({ index: 41, term: 9 });
    let ended = 0;
    for (const [at, { does, run }] of steps.entries()) {
      for (const statement of sweepBelow(statements[at] ?? 0)) {
        const replica = new SqlReplica();
        for (const before of steps.slice(0, at)) {
          before.run(replica);
          replica.disk.flushed(replica.disk.endTurn());
        }
        const lastTurn = replica.disk.endTurn();
        failFrom(replica.disk, statement);
        expect(() => run(replica), does).toThrow(StatementFailed);
        endAfterFailure(replica.disk, kept, lastTurn);
        const next = found(replica.disk);
        const expected = isDeepStrictEqual(next, states[at]) ? states[at] : states[at + 1];
        expect(next, `${does}, statement ${statement}`).toEqual(expected);
        replica.disk.close();
        ended += 1;
      }
    }
    expect(ended).toBeGreaterThan(coverageBound(60));
  });
});

/** Turns of checkpoints before each batch, the first statement that fails, and what the platform keeps of that turn. */
const endings = fc.record({
  turns: fc.array(fc.nat({ max: 4 }), { minLength: 25, maxLength: 25 }),
  statement: fc.nat({ max: 150 }),
  kept: fc.constantFrom(...KEPT),
});

describe("a replica whose instance ends at any statement of any log", () => {
  test("has every acknowledged entry, and the state that follows from them", () => {
    let ended = 0;
    fc.assert(
      fc.property(logOf(anyMutations).map(aimed), endings, (log, { turns, statement, kept }) => {
        const disk = new SqliteDisk();
        const reference = new Store(new CheckpointTable(), EMPTY_STORE_STATE);
        for (const batch of log) reference.apply(batch);
        let replica = new SqlReplica(disk);
        let durable = disk.endTurn();
        disk.flushed(durable);
        const step = (run: () => void): boolean => {
          try {
            run();
            durable = disk.endTurn();
            disk.flushed(durable);
            return true;
          } catch (error) {
            if (!(error instanceof StatementFailed)) throw error;
            ended += 1;
            endAfterFailure(disk, kept, durable);
            replica = new SqlReplica(disk);
            return false;
          }
        };
        failFrom(disk, statement);
        for (const [at, batch] of log.entries()) {
          for (let turn = 0; turn < (turns[at] ?? 0); turn++) step(() => replica.checkpoint());
          if (step(() => replica.append(batch))) continue;
          expect(replica.storage.lastIndex).toBeGreaterThanOrEqual(at);
          if (replica.storage.lastIndex === at) replica.append(batch);
        }
        disk.onStatement = () => {};
        expect(replica.storage.lastIndex).toBe(log.length);
        expect(replica.store.stateHash()).toBe(reference.stateHash());
        replica.finishCheckpoint();
        replica.compact();
        expect(new SqlReplica(disk).store.stateHash()).toBe(reference.stateHash());
        disk.close();
      }),
      { numRuns: scaled(150, 15) },
    );
    expect(ended).toBeGreaterThan(coverageBound(50));
  });
});

describe("a snapshot that breaks off", () => {
  const senders = [senderWith("one", 4, 2), senderWith("other", 5, 3), senderWith("one", 2, 4)].map((sender, at) => ({
    parts: sender.parts(),
    hash: sender.store.stateHash(),
    from: `${at % 2}.1`,
    meta: { index: sender.storage.checkpointIndex, term: 7, membership: MEMBERS },
  }));
  const streams = fc.array(
    fc.record({
      sender: fc.nat({ max: senders.length - 1 }),
      parts: fc.nat({ max: 4 }),
      statement: fc.option(fc.nat({ max: 12 })),
      kept: fc.constantFrom(...KEPT),
    }),
    { maxLength: 5 },
  );

  test("leaves nothing behind for the next snapshot, whatever its sender, its index and the instance", () => {
    fc.assert(
      fc.property(streams, fc.nat({ max: senders.length - 1 }), (broken, last) => {
        const disk = new SqliteDisk();
        let replica = new SqlReplica(disk);
        replica.append({ stampMs: 1_000, mutations: [put("own", "value")] });
        replica.finishCheckpoint();
        let durable = disk.endTurn();
        disk.flushed(durable);
        const before = found(disk);
        let receiver = new SnapshotReceiver(replica.storage);
        const receive = (number: number, at: number) => {
          const { parts, from, meta } = senders[number] ?? { parts: [], from: "", meta: before.snapshot };
          const bytes = parts[at] ?? new Uint8Array();
          const isLast = at === parts.length - 1;
          const progress = receiver.accept({
            v: 1,
            from,
            to: "2.1",
            term: 7,
            meta,
            part: at,
            isLast,
            bytes,
            checksum: hashBytes(bytes),
          });
          durable = disk.endTurn();
          disk.flushed(durable);
          return progress;
        };
        for (const { sender, parts, statement, kept } of broken) {
          if (statement !== null) failFrom(disk, statement);
          try {
            for (let at = 0; at < Math.min(parts, (senders[sender]?.parts.length ?? 0) - 1); at++) receive(sender, at);
          } catch (error) {
            if (!(error instanceof StatementFailed)) throw error;
            endAfterFailure(disk, kept, durable);
            replica = new SqlReplica(disk);
            receiver = new SnapshotReceiver(replica.storage);
          }
          disk.onStatement = () => {};
          durable = disk.endTurn();
          disk.flushed(durable);
          expect(found(disk)).toEqual(before);
        }
        const { parts, hash, meta } = senders[last] ?? { parts: [], hash: 0, meta: before.snapshot };
        const progress = parts.map((_, at) => receive(last, at));
        expect(progress).toEqual(parts.map((_, at) => (at === parts.length - 1 ? "complete" : "staged")));
        replica.storage.finishImport(meta);
        for (const next of [replica.storage, new SqlReplicaStorage(disk.open(), MEMBERS)]) {
          expect(next.snapshot).toEqual(meta);
          expect(next.lastIndex).toBe(meta.index);
        }
        expect(new SqlReplica(disk).store.stateHash()).toBe(hash);
        disk.close();
      }),
      { numRuns: scaled(100, 15) },
    );
  });
});

type Method = {
  [K in keyof ReplicaStorage]-?: ReplicaStorage[K] extends (...args: never[]) => unknown ? K : never;
}[keyof ReplicaStorage];

/** Add each new method of the port here. */
const ACCESSES: Readonly<Record<Method, (storage: ReplicaStorage, part: Uint8Array) => unknown>> = {
  term: (storage) => storage.term(1),
  entries: (storage) => storage.entries(1, 2, ALL),
  configEntries: (storage) => storage.configEntries(),
  entry: (storage) => storage.entry(3, "k"),
  logBytesAfter: (storage) => storage.logBytesAfter(storage.lastIndex),
  peek: (storage) => storage.peek(3, "k"),
  idempotency: (storage) => storage.idempotency(3, "k", "id"),
  records: (storage) => storage.records(3, { key: "", id: "" }, 9),
  heads: (storage) => storage.heads(3, "", 9),
  headsAfter: (storage) => storage.headsAfter({ slot: -1, key: "" }, 9),
  index: (storage) => [...storage.index({ from: "", to: "z" }, false)],
  // Reads nothing if there are no marks, so this asks for the storage itself.
  shardMetadata: (storage) => [storage.shardMetadata(), storage.assertNotFenced()],
  appendLog: (storage) => storage.appendLog([entryOf(2, 2, { stampMs: 2_000, mutations: [] })], 1),
  saveHardState: (storage) => storage.saveHardState({ term: 5, quiesced: false }),
  markDamaged: (storage) => storage.markDamaged(),
  assertNotFenced: (storage) => storage.assertNotFenced(),
  stageRows: (storage) => {
    const store = new Store(new CheckpointTable(), EMPTY_STORE_STATE);
    store.apply({ stampMs: 1_000, mutations: Array.from({ length: 9 }, (_, at) => put(`key ${at}`, "value")) });
    storage.stageRows(store.checkpointDelta());
  },
  saveCheckpoint: (storage) => storage.saveCheckpoint(EMPTY_STORE_STATE, 2),
  compact: (storage) => storage.compact(),
  compactLog: (storage) => storage.compactLog({ index: 1, term: 1, membership: MEMBERS }),
  // Reads nothing if the log has no deleted entries, so the merge follows.
  beginCompaction: (storage) => [storage.beginCompaction(), storage.compact()],
  exportChunk: (storage) => storage.exportChunk(undefined),
  pinCheckpoint: (storage) => storage.pinCheckpoint().exportChunk(undefined),
  beginImport: (storage) => storage.beginImport(),
  importChunk: (storage, part) => storage.importChunk(part),
  finishImport: (storage) => storage.finishImport({ index: 9, term: 3, membership: MEMBERS }),
};

describe("an instance that was replaced", () => {
  test.each(Object.entries(ACCESSES))(
    "fails at %s, and neither the storage nor what it remembers changes",
    (_, access) => {
      const [part = new Uint8Array()] = senderWith("sender", 2, 2).parts();
      const replica = new SqlReplica();
      const { disk, storage } = replica;
      replica.append({ stampMs: 1_000, mutations: [put("k", "value", "id")] });
      replica.finishCheckpoint();
      replica.append({ stampMs: 1_000, mutations: [put("k", "another")] });
      storage.beginImport();
      storage.importChunk(part);
      disk.flushed(disk.endTurn());
      const before = found(disk);
      const remembered = () => [storage.hardState, storage.snapshot, storage.lastIndex, storage.checkpointIndex];
      const wasRemembered = remembered();
      disk.open();
      expect(() => access(storage, part)).toThrow(StorageGoneError);
      expect(remembered()).toEqual(wasRemembered);
      expect(found(disk)).toEqual(before);
    },
  );
});

test("runs do not pile up if a bulk load leaves merges two turns for each checkpoint", () => {
  const replica = new SqlReplica();
  for (let run = 0; run < 80; run++) {
    replica.append({ stampMs: 1, mutations: Array.from({ length: 20 }, (_, at) => put(`key ${at} ${run}`, "v")) });
    replica.finishCheckpoint();
    replica.storage.compact();
    replica.storage.compact();
  }
  const query = "SELECT json_array_length(value, '$.runs') AS runs FROM meta WHERE name = 'checkpoint'";
  expect(replica.disk.open().sql.exec(query).one().runs).toBeLessThan(20);
});
