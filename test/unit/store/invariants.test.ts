// The store's assertions fire on changes that only a bug could make, and stay silent on late or repeated log entries.

import { describe, expect, test } from "vitest";
import { InvariantError } from "../../../common/invariant.ts";
import { LockQueue } from "../../../durable/shard/mechanisms/lock-queue.ts";
import { blankSlot } from "../../../durable/store/commands/moves.ts";
import type { MoveStep } from "../../../durable/store/commands/slot-mutation.ts";
import type { Entry } from "../../../durable/store/model/entry.ts";
import type { Intent } from "../../../durable/store/model/transaction-records.ts";
import { Shares } from "../../../durable/store/state/shares.ts";
import { slotBitmap } from "../../../durable/store/state/slots.ts";
import { OneShard, put, SLOT, stage } from "./one-shard.ts";

function shardWithRow() {
  const shard = new OneShard();
  shard.apply(0, { kind: "bootstrap_slots", slots: slotBitmap([SLOT]) }, put("a", "1"), put("a", "2"));
  return { shard, store: shard.store, row: shard.store.find(SLOT, "a") as Entry };
}

function intent(id: string, keys: readonly string[]): Intent {
  return { kind: "intent", name: id, attempt: { id, slot: SLOT, since: 0 }, slot: SLOT, stamp: 1, preparedMs: 0, keys };
}

function expectBroken(change: () => void, message: string): void {
  expect(change).toThrow(new InvariantError(`halo: broken invariant: ${message}`));
}

describe("a broken invariant throws", () => {
  test("a row goes back to an older revision, or is ahead of the store", () => {
    const { store, row } = shardWithRow();
    expectBroken(() => store.put({ ...row, version: 1 }, row), "the revision of a row never decreases");
    expectBroken(() => store.put({ ...row, version: 3 }, row), "no row is newer than the store's revision");
  });

  test("a command overlooks the row that it replaces, or removes it twice", () => {
    const { store, row } = shardWithRow();
    expectBroken(() => store.put(row, undefined), "a change replaces the current row of its key");
    store.remove(row);
    expectBroken(() => store.remove(row), "a change replaces the current row of its key");
  });

  test("accounting becomes negative", () => {
    const { row } = shardWithRow();
    expectBroken(() => new OneShard().store.usage.removed(row), "the shard's usage is never negative");
    const shares = new Shares(8);
    shares.take("alice");
    expectBroken(() => shares.giveBack("bob"), "a caller gives back only what it has taken");
  });

  test("a slot leaves without a freeze", () => {
    const { slots } = shardWithRow().store.shardMetadata;
    const moved = { ...blankSlot(SLOT), state: "moved", move: 1 } as const;
    expectBroken(() => slots.set(moved), "a slot follows the state diagram of a move");
  });

  test("a key is latched twice, or its latch is released twice", () => {
    const timers = { now: () => 0, after: () => () => undefined };
    const locks = new LockQueue({ store: new OneShard().store, ports: { timers } });
    const release = locks.latch(["a"]);
    expectBroken(() => locks.latch(["b", "a"]), "a key has at most one latch");
    release();
    expectBroken(release, "a latch is released only once");
  });

  test("two intents lock one key, or an intent ends twice", () => {
    const { transactions } = new OneShard().store.shardMetadata;
    const first = intent("1", ["a", "b"]);
    transactions.set(first);
    expectBroken(() => transactions.set(intent("2", ["b"])), "a key has at most one intent");
    transactions.deleteIntent(first);
    expectBroken(() => transactions.deleteIntent(first), "an intent ends only once");
  });
});

describe("no log entry breaks an invariant", () => {
  test("any four steps of two moves, in any order, with repetitions", () => {
    const steps = [1, 2].flatMap((move): MoveStep[] => {
      // The first step that takes a revision gets 1 as the number of its attempt.
      const id = { slot: SLOT, move, attempt: 1 };
      return [
        { step: "begin", ...id, to: 1 },
        { step: "import", ...id, from: 1 },
        { step: "seal", ...id, chunks: 0, rows: 0, digest: 0 },
        { step: "own", ...id, revision: 0 },
        ...(["freeze", "thaw", "out", "cancel", "drop"] as const).map((step) => ({ step, ...id })),
      ];
    });
    const states = new Set<unknown>();
    const explore = (owned: readonly number[], path: readonly MoveStep[]): void => {
      const shard = new OneShard();
      shard.apply(0, { kind: "bootstrap_slots", slots: slotBitmap(owned) });
      shard.apply(0, ...path.map((step) => ({ kind: "move", ...step }) as const));
      const { slots } = shard.store.shardMetadata;
      states.add(slots.stateOf(SLOT));
      // A refused step changes nothing, so the paths that continue after it are covered by shorter ones.
      if (path.length < 4 && slots.changes === path.length) for (const step of steps) explore(owned, [...path, step]);
    };
    explore([SLOT], []);
    explore([], []);
    expect(states).toEqual(
      new Set([undefined, "owned", "copying", "frozen", "moved", "importing", "sealed", "dropped"]),
    );
  });

  test("a part is staged again over its obsolete row, after the slot has left and returned", () => {
    const { shard, store } = shardWithRow();
    shard.apply(0, stage("a", "upload", 0, "part"));
    const { bytes } = store.usage;
    const out = { kind: "move", slot: SLOT, move: 1, attempt: store.revision + 1 } as const;
    shard.apply(0, { ...out, step: "begin", to: 1 }, { ...out, step: "freeze" }, { ...out, step: "out" });
    const back = { ...out, move: 2 };
    shard.apply(
      0,
      { ...back, step: "import", from: 1 },
      { ...back, step: "seal", chunks: 0, rows: 0, digest: 0 },
      { ...back, step: "own", revision: 0 },
    );
    expect(shard.apply(0, stage("a", "upload", 0, "part"))).toEqual([{ kind: "staged" }]);
    expect(store.usage.bytes).toBe(bytes);
  });
});
