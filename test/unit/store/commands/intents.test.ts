// The steps of transactions over several shards in one store: late, repeated, and among other mutations.

import { expect, test } from "vitest";
import { INTENTS_MAX, VALUE_BYTES_MAX } from "../../../../common/keys/limits.ts";
import { SlotTransfer } from "../../../../durable/shard/moves/slot-transfer.ts";
import { decodeBatch, encodeBatch } from "../../../../durable/store/batch-codec.ts";
import { decodeMetadataRecord, encodeMetadataRecord } from "../../../../durable/store/codec/entry-codec.ts";
import type { Mutation, TransactionMutation } from "../../../../durable/store/command.ts";
import { mutationBytes } from "../../../../durable/store/mutations.ts";
import { slotBitmap } from "../../../../durable/store/state/slots.ts";
import { slotOf } from "../../../../routing/slots.ts";
import {
  increment,
  OneShard,
  prefix,
  purge,
  put,
  SLOT,
  START_MS,
  tag,
  tokenNow,
  touch,
  transaction,
} from "../one-shard.ts";

const KEY = Array.from({ length: 20_000 }, (_, at) => `{${at}}`).find((key) => slotOf(key) === SLOT) as string;
const CONFLICT = { kind: "conflict" };
const attempt = { id: "1.1.1", slot: SLOT, since: 0 };
const part = { ...transaction({ onSuccess: [increment(KEY, "1")] }), key: KEY };
const participants = [{ slot: 9, stamp: 3 }];
const votes = { holds: true, onSuccess: [], onFailure: [], participants };
const decide = { kind: "decide", attempt, transaction: part, votes } as const;
const record = { kind: "record", name: attempt.id, slot: SLOT, succeeded: true, participants } as const;

function prepare(more: Partial<TransactionMutation> = {}, id = attempt.id): Mutation {
  return { kind: "prepare", attempt: { ...attempt, id }, transaction: { ...part, ...more }, hasElse: false };
}

/** Makes an intent. Returns the step that commits it. */
function prepared(shard: OneShard, more: Partial<TransactionMutation> = {}) {
  const { stamp } = shard.do(prepare(more)) as { stamp: number };
  return { kind: "finish", id: attempt.id, slot: SLOT, commit: { stamp, succeeded: true } } as const;
}

test("steps and metadata records survive their encoding", () => {
  const shard = new OneShard();
  shard.apply(START_MS, decide, { kind: "abort", attempt: { ...attempt, id: "other" } });
  const own = {
    kind: "move",
    step: "own",
    slot: SLOT,
    move: 1,
    attempt: 1,
    revision: 1,
    records: [record],
  } as const;
  const steps: Mutation[] = [
    prepare(),
    decide,
    prepared(shard),
    { kind: "abort", attempt },
    { kind: "forget", ids: ["a"] },
    own,
  ];
  for (const step of steps) {
    const bytes = encodeBatch({ stampMs: 1, mutations: [step] });
    expect(decodeBatch(bytes).mutations).toEqual([step]);
    expect(bytes.byteLength).toBeLessThan(mutationBytes(step));
  }
  const shardMetadata = shard.store.shardMetadata.all();
  expect(shardMetadata.map(({ kind }) => kind)).toEqual(["intent", "record", "aborts"]);
  expect(shardMetadata.map(encodeMetadataRecord).map(decodeMetadataRecord)).toEqual(shardMetadata);
});

test("an intent survives a restart, and keeps writes, purges and eviction from its keys", () => {
  const shard = new OneShard();
  shard.do(put(KEY, "1"));
  const commit = prepared(shard);
  shard.restart();
  const write = increment(KEY, "10", { idempotency: { id: "i", fingerprint: "f" } });
  for (const other of [write, part, decide, prepare({}, "other"), purge(prefix("{")), purge(tag("any"))]) {
    expect(shard.do(other)).toEqual(CONFLICT);
  }
  expect(shard.do({ kind: "reclaim", evicts: true, rows: [{ slot: SLOT, key: KEY, version: 1 }] })).toMatchObject({
    rows: 0,
  });
  expect(shard.do(purge(prefix("other"))).kind).toBe("purged");
  shard.apply(START_MS, commit, write);
  expect(shard.text(KEY)).toBe("12");
});

test("an intent that ends while a checkpoint writes it is deleted by the next one", () => {
  const shard = new OneShard();
  const commit = prepared(shard);
  const delta = shard.store.checkpointDelta();
  shard.do(commit);
  shard.table.write(delta);
  shard.store.markCheckpointed(delta);
  shard.restart();
  expect(shard.store.shardMetadata.all()).toEqual([]);
});

test("late duplicates of prepare and finish apply nothing twice", () => {
  const shard = new OneShard();
  const commit = prepared(shard);
  shard.apply(START_MS, prepare(), commit, commit, prepare(), commit);
  expect([shard.text(KEY), shard.store.shardMetadata.transactions.isEmpty]).toEqual(["1", true]);
});

test("the steps of another part of the same attempt leave an intent alone", () => {
  const shard = new OneShard();
  const commit = prepared(shard);
  expect(shard.do(prepare({ slot: 9, key: "other", onSuccess: [] }))).toEqual(CONFLICT);
  shard.apply(START_MS, { kind: "finish", id: attempt.id, slot: 9 }, commit);
  expect(shard.text(KEY)).toBe("1");
});

test("a commit keeps its promise if the value has expired meanwhile, and refuses a value that was loaded before", () => {
  const shard = new OneShard();
  shard.do(put(KEY, "kept", { ttlMs: 10 }));
  const commit = prepared(shard, { onSuccess: [touch(KEY), put(`${KEY}b`, "new")] });
  const fillToken = tokenNow(shard);
  shard.apply(START_MS + 20, { kind: "reclaim", rows: [{ slot: SLOT, key: KEY, version: 1 }] }, commit);
  expect(shard.text(KEY)).toBe("kept");
  expect(shard.do(put(`${KEY}b`, "old", { fillToken })).kind).toBe("fill_refused");
});

test("the first of decide and abort wins", () => {
  const [committed, aborted] = [new OneShard(), new OneShard()];
  committed.do(decide);
  expect(committed.do({ kind: "abort", attempt })).toEqual({ kind: "decision", record });
  expect(aborted.do({ kind: "abort", attempt })).toEqual({ kind: "decision" });
  aborted.restart();
  expect(aborted.do(decide)).toEqual(CONFLICT);
  expect(aborted.do({ ...decide, attempt: { ...attempt, since: aborted.store.revision } }).kind).toBe("transaction");
});

test("a slot leaves only without intents, and its former owner answers no more for it", () => {
  const shard = new OneShard();
  const move = { kind: "move", slot: SLOT, move: 1, attempt: 1 } as const;
  shard.apply(START_MS, { kind: "bootstrap_slots", slots: slotBitmap([SLOT, 9]) }, { ...move, step: "begin", to: 1 });
  const commit = prepared(shard);
  expect(shard.do({ ...move, step: "freeze" })).toMatchObject({ isDone: false });
  shard.apply(START_MS, commit, { ...move, step: "freeze" });
  expect(shard.do(prepare({ slot: 9, key: "other" }))).toEqual({ kind: "moving" });
  shard.do({ ...move, step: "out" });
  for (const step of [commit, decide, { kind: "abort", attempt } as const])
    expect(shard.do(step)).toEqual({ kind: "moved" });
});

test("a slot arrives with its records, and attempts from before that cannot commit", () => {
  const shard = new OneShard();
  const move = { kind: "move", slot: SLOT, move: 1, attempt: 1 } as const;
  shard.do({ kind: "bootstrap_slots", slots: slotBitmap([]) });
  shard.do({ ...move, step: "import", from: 1 });
  shard.do({ ...move, step: "seal", chunks: 0, rows: 0, digest: 0 });
  shard.do({ ...move, step: "own", revision: 5, records: [record] });
  expect(shard.do({ kind: "abort", attempt })).toEqual({ kind: "decision", record });
  expect(shard.do({ ...decide, attempt: { ...attempt, id: "other", since: 5 } })).toEqual(CONFLICT);
});

test("an intent has capacity for one value of the largest size, but not for two", () => {
  const shard = new OneShard();
  for (const key of ["a", "b"]) shard.do(put(key, "", { value: new Uint8Array(VALUE_BYTES_MAX) }));
  const vote = shard.do(prepare({ onSuccess: [touch("a"), touch("b")], onFailure: [touch("a")] }));
  expect(vote).toMatchObject({ onSuccess: [{}, { kind: "too_large" }], onFailure: [{ kind: "touched" }] });
});

test("one caller cannot use up the capacity for intents", () => {
  const shard = new OneShard();
  const by = (owner: string, key: string) => shard.do(prepare({ key, onSuccess: [], owner }, key)).kind;
  expect(Array.from({ length: INTENTS_MAX / 2 }, (_, at) => by("greedy", `${at}`)).at(-1)).toBe("conflict");
  expect(by("modest", "other")).toBe("vote");
});

const idempotency = { id: "once", fingerprint: "f" };

test.each<[string, Mutation, string[]]>([
  ["a single write", increment(KEY, "1", { idempotency }), [KEY]],
  ["a transaction in one shard", { ...part, idempotency }, [KEY]],
  ["a transaction across shards", { ...decide, transaction: { ...part, idempotency } }, [KEY]],
  [
    "a decision that changes only other shards",
    { ...decide, transaction: { ...part, onSuccess: [], idempotency } },
    [],
  ],
])("race: a move that has read its slot still sends the rows and the idempotency record of %s", (_, mutation, keys) => {
  const shard = new OneShard();
  const transfer = new SlotTransfer(shard.store, shard.table, SLOT);
  transfer.next();
  expect(transfer.hasWalked).toBe(true);
  shard.do(mutation);
  transfer.applied([mutation]);
  expect(transfer.next()).toMatchObject({ rows: keys.map((key) => ({ key })), records: [{ key: KEY, id: "once" }] });
});

test("race: a move that has read its slot still sends the rows of an intent that commits", () => {
  const shard = new OneShard();
  const finish = prepared(shard);
  const transfer = new SlotTransfer(shard.store, shard.table, SLOT);
  expect(transfer.next()?.rows).toEqual([]);
  shard.do(finish);
  transfer.applied([finish]);
  expect(transfer.next()?.rows).toMatchObject([{ key: KEY }]);
});
