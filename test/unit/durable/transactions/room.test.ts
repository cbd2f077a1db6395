// Transactions over several shards where room is short: in a quota, and in a row of the database.

import { expect, test } from "vitest";
import { databaseBytesMaxOf } from "../../../../common/keys/budget.ts";
import { NAMESPACE_CHARS_MAX } from "../../../../common/keys/keyspace.ts";
import {
  INTENT_BYTES_MAX,
  INTENT_TIMEOUT_MS,
  NAMESPACES_MAX,
  OWNER_CHARS_MAX,
  VALUE_BYTES_MAX,
} from "../../../../common/keys/limits.ts";
import { SqlReplicaStorage } from "../../../../durable/persistence/sql-storage.ts";
import { decodeSnapshotChunk, SNAPSHOT_CHUNK_BYTES_TARGET } from "../../../../durable/store/codec/snapshot-codec.ts";
import { Store } from "../../../../durable/store/store.ts";
import { getOf, target, transactionOf } from "../../../simulation/transactions/requests.ts";
import { SqliteDisk } from "../../../support/sqlite-disk.ts";
import { MEMBERS } from "../sql-replica.ts";
import { add, put, Shards } from "./shards.ts";

/** Two shards with a quota of 10 kB each. In shard 1, `old` and a few smaller values use 8 kB. */
async function scene() {
  const shards = new Shards(2, {
    storageBytesMax: 1e9,
    namespaces: new Map([["", { quotaBytesPerShard: 10_000, evict: true }]]),
  });
  const [a, b, old] = [shards.keyIn(0), shards.keyIn(1), shards.keyIn(1, "old")];
  await shards.values(a, b);
  await shards.run({ onSuccess: [put(old, 4_000)] });
  for (const name of "pqrstuvw") await shards.run({ onSuccess: [put(shards.keyIn(1, name), 430)] });
  return { shards, clock: shards.clock, a, b, old };
}

test.each(["coordinator", "participant"])(
  "a quiescent %s frees capacity for the part that it has refused",
  async (role) => {
    const { shards, clock, a, b } = await scene();
    await clock.pass(120_000);
    const onSuccess = role === "coordinator" ? [put(b, 3_000), add(a)] : [add(a), put(b, 3_000)];
    expect((await shards.run({ onSuccess })).status).toBe("overloaded");
    await clock.pass(2_000);
    expect((await shards.run({ onSuccess })).status).toBe("ok");
  },
);

test("eviction takes other values while its first choice stays locked", async () => {
  const { shards, clock, a, b, old } = await scene();
  shards.lost = ["abort", "finish"];
  await shards.run({ onSuccess: [add(a), getOf(old)] });
  await clock.pass(INTENT_TIMEOUT_MS);
  expect((await shards.run({ onSuccess: [put(b, 3_000)] })).status).toBe("ok");
});

test.each([0, 1])("a full object remembers no more values that a transaction reads in shard %i", async (shard) => {
  const shards = new Shards(2);
  const [a, read] = [shards.keyIn(0), shards.keyIn(shard, "read")];
  await shards.run({ onSuccess: [put(a, 1), put(read, 1)] });
  const touch = { kind: "touch", ...target(a) } as const;
  const statusOf = async (id: string | undefined, ...gets: readonly string[]) => {
    const idempotency = id === undefined ? undefined : { id, fingerprint: id };
    return (await shards.run({ onSuccess: [touch, ...gets.map(getOf)], idempotency })).status;
  };
  expect(await statusOf("before", read)).toBe("ok");
  await shards.settled();
  Object.assign(shards.at(a).storage, { storedBytes: databaseBytesMaxOf("paid") });
  shards.at(a).replica.storeAll();
  expect(await statusOf("new", read)).toBe("full");
  expect(await statusOf("before", read)).toBe("ok");
  expect(await statusOf(undefined, read)).toBe("ok");
  expect(await statusOf("without a get")).toBe("ok");
});

test("intents and outcomes of the largest size survive a checkpoint, a snapshot and a restart", () => {
  const open = (disk: SqliteDisk) => new SqlReplicaStorage(disk.open(), MEMBERS);
  const disks = [new SqliteDisk(), new SqliteDisk()] as const;
  const [sender, receiver] = [open(disks[0]), open(disks[1])];
  const store = new Store(sender, sender.checkpointState);
  const ids = ["a", "b", "c"];
  const read = (id: string) => ({ ...transactionOf({ onSuccess: [getOf(id)] }), idempotency: { id, fingerprint: id } });
  for (const id of ids) {
    const large = put(id, VALUE_BYTES_MAX);
    const [attempt, transaction] = [{ id, slot: 0, since: 0 }, transactionOf({ onSuccess: [large] })];
    store.apply({
      stampMs: 1,
      mutations: [large, read(id), { kind: "prepare", attempt, transaction, hasElse: false }],
    });
  }
  sender.stageRows(store.checkpointDelta());
  sender.saveCheckpoint(store.state, 1);
  receiver.beginImport();
  for (let chunk = sender.exportChunk(undefined); ; chunk = sender.exportChunk(chunk.next)) {
    receiver.importChunk(chunk.bytes);
    if (chunk.next === undefined) break;
  }
  receiver.finishImport({ index: 1, term: 1, membership: MEMBERS });
  for (const storage of disks.map(open)) {
    const restored = new Store(storage, storage.checkpointState);
    expect([restored.stateHash(), [...restored.shardMetadata.transactions.locks.keys()]]).toEqual([
      store.stateHash(),
      ids,
    ]);
    for (const id of ids) expect(restored.answerBefore(read(id))?.kind).toBe("transaction");
  }
});

test("a snapshot has capacity for the largest intent after an almost full chunk, with the most namespaces", () => {
  const storage = new SqlReplicaStorage(new SqliteDisk().open(), MEMBERS);
  const store = new Store(storage, storage.checkpointState);
  for (const [name, bytes] of Object.entries({ a: SNAPSHOT_CHUNK_BYTES_TARGET - 1_000, b: INTENT_BYTES_MAX })) {
    const [attempt, onSuccess] = [{ id: name, slot: 0, since: 0 }, new Uint8Array(bytes)];
    store.shardMetadata.transactions.set({
      kind: "intent",
      name,
      attempt,
      slot: 0,
      stamp: 1,
      preparedMs: 1,
      keys: [],
      onSuccess,
    });
  }
  const usage = Array.from({ length: NAMESPACES_MAX }, (_, at) => {
    const namespace = String(at).padStart(NAMESPACE_CHARS_MAX, "n");
    return { namespace, keys: 1_000, bytes: 100_000, pinnedBytes: 0, owner: "o".repeat(OWNER_CHARS_MAX) };
  });
  store.noteChange("key", 1);
  storage.stageRows(store.checkpointDelta());
  storage.saveCheckpoint({ ...store.state, usage }, 1);
  const first = storage.exportChunk(undefined);
  const shardMetadata = [first, storage.exportChunk(first.next)].flatMap(
    ({ bytes }) => decodeSnapshotChunk(bytes).shardMetadata,
  );
  expect(shardMetadata.map(({ name }) => name)).toEqual(["a", "b"]);
});
