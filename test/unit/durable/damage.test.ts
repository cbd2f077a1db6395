// A damaged block never lets an older value through: not in reads, merges, scans for garbage, or a repair. And the
// quarantine gives way only to a leader's data.

import fc from "fast-check";
import { expect, test } from "vitest";
import { storedKey } from "../../../common/keys/keyspace.ts";
import { ShardRepair } from "../../../durable/object/shard-repair.ts";
import { tryRead, UnreadableError } from "../../../durable/persistence/port/damage.ts";
import { tryWrite } from "../../../durable/persistence/port/storage-limit.ts";
import { SqlReplicaStorage } from "../../../durable/persistence/sql-storage.ts";
import { withChecksum } from "../../../durable/raft/log/entry.ts";
import type { Mutation } from "../../../durable/store/command.ts";
import { BEFORE_ALL } from "../../../durable/store/model/rows.ts";
import { Store } from "../../../durable/store/store.ts";
import { slotOf } from "../../../routing/slots.ts";
import type { Topology } from "../../../routing/topology/topology.ts";
import { PLATFORM_ERRORS } from "../../../tools/platform/profiles.ts";
import { scaled } from "../../support/effort.ts";
import { compactAll, saveCheckpoint } from "../../support/save-checkpoint.ts";
import { SMALL_STORAGE } from "../../support/small-storage.ts";
import { SqliteDisk } from "../../support/sqlite-disk.ts";

const member = "0.1";
const KEYS = Array.from({ length: 24 }, (_, number) => storedKey("default", `key-${number}`));
const TOPOLOGY: Topology = { cluster: "halo", epoch: 0, shards: [], slots: [] };

function open(disk: SqliteDisk, voters = [member]): SqlReplicaStorage {
  return new SqlReplicaStorage(
    disk.open(),
    { voters, learners: [] },
    undefined,
    { ...SMALL_STORAGE, hasReserve: false },
    { member },
  );
}

/** `byte`: undefined deletes the key. Odd ones give values with a block of their own. */
function changeOf(key: string, byte: number | undefined): Mutation {
  if (byte === undefined) return { kind: "delete", slot: slotOf(key), key };
  const value = new Uint8Array(byte % 2 === 0 ? 1 : 200).fill(byte);
  return { kind: "put", slot: slotOf(key), key, value, contentType: "" };
}

function segmentsOf(disk: SqliteDisk): readonly string[] {
  const query = "SELECT name FROM sqlite_master WHERE name GLOB 'segment_*'";
  return [...disk.observe().sql.exec(query).raw<[string]>()].flat();
}

function flipBit(disk: SqliteDisk, choice: number): void {
  const { sql } = disk.observe();
  const pages = segmentsOf(disk).flatMap((table) =>
    [...sql.exec(`SELECT page, data FROM ${table}`).raw<[number, ArrayBuffer]>()].map(([page, data]) => ({
      table,
      page,
      data,
    })),
  );
  const chosen = pages[choice % pages.length];
  if (chosen === undefined) return;
  const data = new Uint8Array(chosen.data).map((byte, at, all) => (at === choice % all.length ? byte ^ 1 : byte));
  sql.exec(`UPDATE ${chosen.table} SET data = ? WHERE page = ?`, data.buffer, chosen.page);
}

const change = fc.tuple(fc.constantFrom(...KEYS), fc.option(fc.nat(255), { nil: undefined }));
const round = fc.record({
  changes: fc.array(change, { minLength: 4, maxLength: 16 }),
  flips: fc.option(fc.nat(), { nil: undefined, freq: 2 }),
  mergeSteps: fc.nat(40),
});

test("the only voter reads the newest value or fails, and a repair keeps every readable key", async () => {
  let [failedReads, frozen] = [0, 0];
  const property = fc.asyncProperty(fc.array(round, { minLength: 4, maxLength: 10 }), async (rounds) => {
    const disk = new SqliteDisk();
    const model = new Map<string, number | undefined>();
    let storage = open(disk);
    const read = (key: string) => tryRead(() => storage.entry(slotOf(key), key)?.value[0]);
    for (const [at, { changes, flips, mergeSteps }] of rounds.entries()) {
      const store = new Store(storage, storage.checkpointState);
      for (const [key, byte] of changes) {
        if (read(key) instanceof UnreadableError) continue;
        store.apply({ stampMs: 1, mutations: [changeOf(key, byte)] });
        model.set(key, byte);
      }
      saveCheckpoint(storage, store.checkpointDelta(), at + 1);
      storage.compactLog({ ...storage.snapshot, index: at + 1, term: 1 });
      for (let step = 0; step < mergeSteps && storage.compact(); step++);
      if (flips !== undefined) flipBit(disk, flips);
      storage = open(disk);
      for (const key of KEYS) if (!(read(key) instanceof UnreadableError)) expect(read(key)).toBe(model.get(key));
      for (const head of storage.headsAfter(BEFORE_ALL, KEYS.length))
        expect(head.version).toBe(storage.peek(head.slot, head.key)?.version);
    }
    compactAll(storage);
    const unreadable = KEYS.filter((key) => read(key) instanceof UnreadableError);
    for (const key of unreadable) expect(storage.damagedSlots).toContain(slotOf(key));
    if (storage.damagedSlots === undefined) return disk.close();
    failedReads += unreadable.length;
    frozen += disk.observe().sql.exec("SELECT 1 FROM meta WHERE value LIKE '%isFrozen%'").toArray().length;

    const request = { to: "", accept: "unreadable", term: 1, index: 0 } as const;
    const steps = new ShardRepair(disk.open(), { member, shard: 0, topology: TOPOLOGY }, request).run();
    let step = await steps.next();
    while (step.done !== true) step = await steps.next();
    const kept = KEYS.filter((key) => !unreadable.includes(key) && model.get(key) !== undefined);
    const lostSlots = expect.arrayContaining(unreadable.map((key) => slotOf(key)));
    expect(step.value).toMatchObject({ status: "repaired", keys: kept.length, lostSlots });
    storage = open(disk);
    expect(KEYS.map(read)).toEqual(KEYS.map((key) => (kept.includes(key) ? model.get(key) : undefined)));
    const listed = [...storage.index({ from: "", to: "~" }, false)].map(({ head }) => `${head?.key} ${head?.version}`);
    expect(listed.sort()).toEqual(kept.map((key) => `${key} ${storage.peek(slotOf(key), key)?.version}`).sort());
    disk.close();
  });
  await fc.assert(property, { numRuns: scaled(20, 15), endOnFailure: true });
  expect(Math.min(failedReads, frozen)).toBeGreaterThan(0);
});

test.for(["a block", "the log"])(
  "a quarantine that begins with %s survives restarts, merges and more damage, until a leader's data arrives",
  (first) => {
    const disk = new SqliteDisk();
    const voters = [member, "1.1", "2.1"];
    const entryAt = (index: number) => withChecksum({ index, term: 1, kind: "noop", data: new Uint8Array() });
    let storage = open(disk, voters);
    const store = new Store(storage, storage.checkpointState);
    store.apply({ stampMs: 1, mutations: KEYS.map((key) => changeOf(key, 2)) });
    storage.appendLog([entryAt(1), entryAt(2)], 2);
    saveCheckpoint(storage, store.checkpointDelta(), 2);
    const segments = segmentsOf(disk);
    if (first === "the log") {
      storage.appendLog([{ ...entryAt(3), term: 2 }], 2);
      storage = open(disk, voters);
      expect([storage.quarantined, storage.lastIndex]).toEqual([{ keys: undefined }, 2]);
    }
    const refuseOnce = () => {
      disk.onStatement = (query) => {
        if (!query.startsWith("INSERT")) return;
        disk.onStatement = () => {};
        throw new Error(PLATFORM_ERRORS.databaseFull);
      };
    };
    for (let damage = 0; damage < 2; damage++) {
      storage.markDamaged();
      storage = open(disk, voters);
      tryWrite(() => compactAll(storage));
      refuseOnce();
      tryWrite(() => storage.saveHardState({ ...storage.hardState, term: 2 + damage }));
      expect([storage.quarantined, segmentsOf(disk)]).toEqual([{ keys: KEYS.length }, segments]);
    }
    refuseOnce();
    storage.appendLog([entryAt(1)], 0);
    expect([storage.quarantined, segmentsOf(disk), storage.lastIndex]).toEqual([undefined, [], 1]);
  },
);
