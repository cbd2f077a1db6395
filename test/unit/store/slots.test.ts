import { describe, expect, it } from "vitest";
import { decodeMetadataRecord, encodeMetadataRecord } from "../../../durable/store/codec/entry-codec.ts";
import type { Outcome } from "../../../durable/store/command.ts";
import type { MoveStep } from "../../../durable/store/commands/slot-mutation.ts";
import type { Entry } from "../../../durable/store/model/entry.ts";
import { REPEATS_MAX } from "../../../durable/store/state/shard-metadata.ts";
import { slotBitmap } from "../../../durable/store/state/slots.ts";
import { bytesOf } from "./arbitraries.ts";
import { increment, OneShard, purge, put, remove, SLOT, START_MS, tag, transaction } from "./one-shard.ts";

const S = 0;
const T = 1;
const MOVE = 5;

function take(shard: OneShard, step: MoveStep): Extract<Outcome, { kind: "move" }> {
  const outcome = shard.do({ kind: "move", ...step });
  if (outcome.kind !== "move") throw new Error(`a step's outcome, not ${outcome.kind}`);
  return outcome;
}

/** A shard that owns SLOT, with a row in it. */
function source(): OneShard {
  const shard = new OneShard();
  shard.do({ kind: "bootstrap_slots", slots: slotBitmap([SLOT]) });
  shard.do(put("k", "v", { tags: ["t"] }));
  return shard;
}

function target(): OneShard {
  const shard = new OneShard();
  shard.do({ kind: "bootstrap_slots", slots: slotBitmap([]) });
  return shard;
}

function begin(shard: OneShard, move = MOVE): { slot: number; move: number; attempt: number } {
  const { attempt, isDone } = take(shard, { step: "begin", slot: SLOT, move, to: T });
  expect(isDone).toBe(true);
  return { slot: SLOT, move, attempt };
}

const ROW: Entry = {
  slot: SLOT,
  key: "k",
  version: 400,
  value: bytesOf("moved"),
  contentType: "text/plain",
  createdMs: 1,
  modifiedMs: 1,
  extras: { tags: ["t"] },
};

/** A target that has received ROW and owns the slot. */
function owner(shard = target(), attempt = 1): OneShard {
  const id = { slot: SLOT, move: MOVE, attempt };
  take(shard, { step: "import", ...id, from: S });
  shard.do({ kind: "import", ...id, chunk: 1, rows: [ROW], removals: [], records: [] });
  return owning(shard, attempt);
}

/** Seals the copy with the rows that the target has. */
function owning(shard: OneShard, attempt = 1): OneShard {
  const id = { slot: SLOT, move: MOVE, attempt };
  const { chunks = 0, rows = 0, digest = 0 } = shard.store.shardMetadata.slots.record(SLOT) ?? {};
  expect(take(shard, { step: "seal", ...id, chunks, rows, digest }).isDone).toBe(true);
  expect(take(shard, { step: "own", ...id, revision: 500 }).isDone).toBe(true);
  return shard;
}

describe("a shard whose log does not record slots", () => {
  it("refuses no mutation, because only the topology decides", () => {
    const shard = new OneShard();
    expect(shard.do(put("k", "v"))).toMatchObject({ kind: "stored" });
    expect(shard.store.shardMetadata.slots.owns(1)).toBe(true);
  });
});

describe("a purge that is repeated with a newer topology", () => {
  const inRound = (round: number) => ({ ...purge(tag("t")), attempt: { id: "purge", round } });

  it("leaves later values alone if no slot has arrived since", () => {
    const shard = owner();
    shard.do(inRound(0));
    shard.do(put("k", "later", { tags: ["t"] }));
    expect(shard.do(inRound(2))).toMatchObject({ kind: "purged" });
    expect(shard.text("k")).toBe("later");
  });

  it("removes the rows of a slot that has arrived since", () => {
    const shard = target();
    shard.do(inRound(0));
    owner(shard).do(inRound(0));
    expect(shard.text("k")).toBe("moved");
    shard.do(inRound(2));
    expect(shard.text("k")).toBeUndefined();
  });

  /** Lets an empty slot arrive, and writes a value with the tag into it. */
  function arrive(shard: OneShard, slot: number): void {
    const id = { slot, move: MOVE, attempt: 1 };
    take(shard, { step: "import", ...id, from: S });
    take(shard, { step: "seal", ...id, chunks: 0, rows: 0, digest: 0 });
    take(shard, { step: "own", ...id, revision: 0 });
    write(shard, slot);
  }
  const write = (shard: OneShard, slot: number) => shard.do({ ...put(`in ${slot}`, "v", { tags: ["t"] }), slot });
  const stateIn = ({ store }: OneShard, slot: number) => {
    const entry = store.read(slot, `in ${slot}`, START_MS);
    return entry === undefined ? "gone" : entry.extras?.purgedMs === undefined ? "fresh" : "stale";
  };

  it.each([
    [false, "gone"],
    [true, "stale"],
  ])("applies only to the slots that have arrived since its last round (soft: %s)", (isSoft, purged) => {
    const shard = source();
    const slots = [SLOT, SLOT + 1, SLOT + 2];
    shard.do({ ...inRound(0), isSoft });
    for (const round of [1, 2]) {
      write(shard, SLOT + round - 1);
      arrive(shard, SLOT + round);
      shard.do({ ...inRound(round), isSoft });
      expect(stateIn(shard, SLOT + round)).toBe(purged);
    }
    const restarted = { store: shard.store.fork() } as OneShard;
    expect(slots.map((slot) => stateIn(restarted, slot))).toEqual(["fresh", "fresh", purged]);
    for (const record of shard.store.shardMetadata.all()) {
      expect(decodeMetadataRecord(encodeMetadataRecord(record))).toEqual(record);
    }
  });

  it("is not undone by more repeats than a tombstone lists, by a soft purge, or by forgetting older purges", () => {
    const shard = source();
    shard.do(inRound(0));
    write(shard, SLOT);
    const slots = Array.from({ length: REPEATS_MAX + 2 }, (_, at) => SLOT + 1 + at);
    for (const slot of slots) {
      arrive(shard, slot);
      shard.do(inRound(slot));
    }
    shard.do({ kind: "forget_purges", revision: shard.store.revision - 1 });
    expect(shard.store.shardMetadata.all()[0]).toHaveProperty("repeats.length", REPEATS_MAX);
    shard.do({ ...purge(tag("t")), isSoft: true });
    expect([SLOT, ...slots].map((slot) => stateIn(shard, slot))).toEqual(["stale", ...slots.map(() => "gone")]);
  });

  it("revokes fill leases only in the slots that have arrived", () => {
    const shard = source();
    shard.do(inRound(0));
    arrive(shard, SLOT + 1);
    const { revision, shardMetadata } = shard.store;
    shard.do(inRound(1));
    const isValid = (slot: number) => shardMetadata.isFillValid({ slot, key: "loaded" }, ["t"], revision);
    expect([SLOT, SLOT + 1].map(isValid)).toEqual([true, false]);
  });

  it("recognizes a duplicate of a round in which it had nothing to do", () => {
    const shard = target();
    shard.do(inRound(0));
    shard.do(inRound(1));
    owner(shard).do(inRound(1));
    expect(shard.text("k")).toBe("moved");
  });

  it("removes the rows of a slot that is arriving", () => {
    const shard = target();
    const id = { slot: SLOT, move: MOVE, attempt: 1 };
    take(shard, { step: "import", ...id, from: S });
    shard.do(inRound(0));
    shard.do({ kind: "import", ...id, chunk: 1, rows: [ROW], removals: [], records: [] });
    shard.do(inRound(1));
    expect(owning(shard).text("k")).toBeUndefined();
  });
});

describe("the source of a move", () => {
  it("neither applies mutations nor remembers their outcomes after the freeze", () => {
    const shard = source();
    const id = begin(shard);
    expect(shard.do(put("k", "while copying"))).toMatchObject({ kind: "stored" });
    take(shard, { step: "freeze", ...id });
    const retried = { idempotency: { id: "i", fingerprint: "f" } };
    for (const mutation of [put("k", "x", retried), remove("k"), increment("n", "1"), transaction()]) {
      expect(shard.do(mutation)).toEqual({ kind: "moving" });
    }
    expect(shard.text("k")).toBe("while copying");
    take(shard, { step: "thaw", ...id });
    expect(shard.do(put("k", "after", retried))).toMatchObject({ kind: "stored" });
  });

  it("refuses purges while a slot is frozen, because the copy would not reflect them", () => {
    const shard = source();
    const id = begin(shard);
    take(shard, { step: "freeze", ...id });
    expect(shard.do(purge(tag("t")))).toEqual({ kind: "moving" });
    expect(shard.text("k")).toBe("v");
    take(shard, { step: "thaw", ...id });
    expect(shard.do(purge(tag("t")))).toMatchObject({ kind: "purged" });
  });

  it("stops being the owner with the decision: reads find nothing", () => {
    const shard = source();
    const id = begin(shard);
    take(shard, { step: "freeze", ...id });
    take(shard, { step: "out", ...id });
    expect(shard.do(put("k", "x"))).toEqual({ kind: "moved" });
    expect(shard.read("k")).toBeUndefined();
    expect(shard.store.shardMetadata.slots.record(SLOT)).toMatchObject({ peer: T, revision: shard.store.revision });
  });

  it("race: never begins a cancelled move again, even after a later move was thawed", () => {
    const shard = source();
    const beginMove = (move: number) => take(shard, { step: "begin", slot: SLOT, move, to: T });
    take(shard, { step: "cancel", slot: SLOT, move: MOVE });
    take(shard, { step: "thaw", slot: SLOT, move: MOVE + 1, attempt: beginMove(MOVE + 1).attempt });
    expect([beginMove(MOVE).isDone, beginMove(MOVE + 1).isDone]).toEqual([false, true]);
  });

  it("decides only the frozen attempt", () => {
    const shard = source();
    const id = begin(shard);
    expect(take(shard, { step: "out", ...id }).isDone).toBe(false);
    const again = begin(shard);
    expect(again.attempt).toBeGreaterThan(id.attempt);
    expect(take(shard, { step: "freeze", ...id }).isDone).toBe(false);
    take(shard, { step: "freeze", ...again });
    expect(take(shard, { step: "out", ...id }).isDone).toBe(false);
    expect(take(shard, { step: "begin", slot: SLOT, move: MOVE, to: T }).isDone).toBe(false);
    expect(take(shard, { step: "out", ...again })).toMatchObject({ isDone: true, state: "moved" });
    expect(take(shard, { step: "out", ...again }).isDone).toBe(true);
  });

  it("never makes a cancelled move, and refuses to cancel a decided one", () => {
    const shard = source();
    const id = begin(shard);
    take(shard, { step: "freeze", ...id });
    expect(take(shard, { step: "cancel", slot: SLOT, move: MOVE })).toMatchObject({ isDone: true, state: "owned" });
    expect(take(shard, { step: "out", ...id }).isDone).toBe(false);
    expect(take(shard, { step: "begin", slot: SLOT, move: MOVE, to: T }).isDone).toBe(false);
    expect(shard.do(put("k", "x"))).toMatchObject({ kind: "stored" });
    const later = begin(shard, MOVE + 1);
    take(shard, { step: "freeze", ...later });
    take(shard, { step: "out", ...later });
    expect(take(shard, { step: "cancel", slot: SLOT, move: MOVE + 1 }).isDone).toBe(false);
  });

  it("can cancel a move that has not begun", () => {
    const shard = source();
    expect(take(shard, { step: "cancel", slot: SLOT, move: MOVE }).isDone).toBe(true);
    expect(take(shard, { step: "begin", slot: SLOT, move: MOVE, to: T }).isDone).toBe(false);
  });

  it("lets rows of a moved slot be reclaimed, and none of a frozen slot", () => {
    const shard = source();
    const version = shard.row("k")?.version ?? 0;
    const reclaim = { kind: "reclaim" as const, rows: [{ slot: SLOT, key: "k", version }], evicts: true };
    const id = begin(shard);
    take(shard, { step: "freeze", ...id });
    expect(shard.do(reclaim)).toEqual({ kind: "reclaimed", rows: 0 });
    take(shard, { step: "out", ...id });
    expect(shard.do(reclaim)).toEqual({ kind: "reclaimed", rows: 1 });
    expect(shard.store.state).toMatchObject({ keys: 0, bytes: 0 });
  });
});

describe("the target of a move", () => {
  it("shows no rows before it owns the slot, and then all of them with their versions", () => {
    const shard = target();
    const id = { slot: SLOT, move: MOVE, attempt: 1 };
    take(shard, { step: "import", ...id, from: S });
    shard.do({ kind: "import", ...id, chunk: 1, rows: [ROW], removals: [], records: [] });
    expect(shard.read("k")).toBeUndefined();
    expect(shard.do(put("k", "early"))).toEqual({ kind: "moved" });
    const { chunks = 0, rows = 0, digest = 0 } = shard.store.shardMetadata.slots.record(SLOT) ?? {};
    take(shard, { step: "seal", ...id, chunks, rows, digest });
    expect(shard.read("k")).toBeUndefined();
    take(shard, { step: "own", ...id, revision: 500 });
    expect(shard.read("k")).toMatchObject({ version: 400, value: bytesOf("moved") });
    // Versions continue after those of the source.
    expect(shard.do(put("k", "x"))).toMatchObject({ kind: "stored", version: 502, created: false });
    expect(shard.row("k")?.extras?.purgeRevision).toBeUndefined();
  });

  it("does not seal a copy that lacks a row or a chunk, or has another version of a row", () => {
    const shard = target();
    const id = { slot: SLOT, move: MOVE, attempt: 1 };
    const nothing = { kind: "import" as const, ...id, rows: [], removals: [], records: [] };
    take(shard, { step: "import", ...id, from: S });
    shard.do({ ...nothing, chunk: 1, rows: [ROW, { ...ROW, key: "l" }] });
    const { rows = 0, digest = 0 } = shard.store.shardMetadata.slots.record(SLOT) ?? {};
    expect(rows).toBe(2);
    shard.do({ ...nothing, chunk: 2, rows: [{ ...ROW, version: 401 }] });
    const seal = { step: "seal" as const, ...id, rows, digest };
    expect(take(shard, { ...seal, chunks: 2 })).toMatchObject({ isDone: false, state: "importing" });
    shard.do({ ...nothing, chunk: 3, rows: [ROW], removals: ["l", "never there"] });
    expect(take(shard, { ...seal, chunks: 3 }).isDone).toBe(false);
    shard.do({ ...nothing, chunk: 4, rows: [{ ...ROW, key: "l" }] });
    expect(take(shard, { ...seal, chunks: 5 }).isDone).toBe(false);
    expect(take(shard, { ...seal, chunks: 4 }).isDone).toBe(true);
  });

  it("applies chunks in order, and each only once", () => {
    const shard = target();
    const id = { slot: SLOT, move: MOVE, attempt: 1 };
    const chunk = (number: number, version: number) =>
      shard.do({ kind: "import", ...id, chunk: number, rows: [{ ...ROW, version }], removals: [], records: [] });
    take(shard, { step: "import", ...id, from: S });
    expect(chunk(1, 400)).toMatchObject({ isDone: true });
    expect(chunk(3, 403)).toMatchObject({ isDone: false });
    expect(chunk(2, 402)).toMatchObject({ isDone: true });
    expect(chunk(1, 400)).toMatchObject({ isDone: true });
    expect(shard.row("k")?.version).toBe(402);
  });

  it("begins with an empty copy, even if it has rows from an earlier time", () => {
    const shard = target();
    const first = { slot: SLOT, move: MOVE, attempt: 1 };
    take(shard, { step: "import", ...first, from: S });
    shard.do({ kind: "import", ...first, chunk: 1, rows: [ROW, { ...ROW, key: "gone" }], removals: [], records: [] });
    const second = { ...first, attempt: 2 };
    take(shard, { step: "import", ...second, from: S });
    expect(shard.do({ kind: "import", ...first, chunk: 2, rows: [ROW], removals: [], records: [] })).toMatchObject({
      isDone: false,
    });
    owner(shard, 2);
    expect(shard.text("k")).toBe("moved");
    expect(shard.read("gone")).toBeUndefined();
    const left = { slot: SLOT, key: "gone", version: ROW.version };
    expect(shard.do({ kind: "reclaim", rows: [left] })).toEqual({ kind: "reclaimed", rows: 1 });
  });

  it("accepts no rows of a dropped move, and does not drop a slot that it owns", () => {
    const shard = target();
    const id = { slot: SLOT, move: MOVE, attempt: 1 };
    expect(take(shard, { step: "drop", slot: SLOT, move: MOVE }).isDone).toBe(true);
    expect(take(shard, { step: "import", ...id, from: S }).isDone).toBe(false);
    const moved = owner();
    expect(take(moved, { step: "drop", slot: SLOT, move: MOVE }).isDone).toBe(false);
    expect(take(moved, { step: "import", ...id, attempt: 2, from: S }).isDone).toBe(false);
    expect(take(moved, { step: "own", ...id, revision: 900 }).isDone).toBe(true);
    expect(moved.store.revision).toBe(501);
    expect(moved.text("k")).toBe("moved");
  });

  it("cannot own a slot before its copy is sealed", () => {
    const shard = target();
    const id = { slot: SLOT, move: MOVE, attempt: 1 };
    take(shard, { step: "import", ...id, from: S });
    expect(take(shard, { step: "own", ...id, revision: 1 }).isDone).toBe(false);
    expect(take(shard, { step: "own", ...id, attempt: 2, revision: 1 }).isDone).toBe(false);
  });

  it("knows the idempotency keys that the source remembered", () => {
    const shard = target();
    const id = { slot: SLOT, move: MOVE, attempt: 1 };
    const known = increment("n", "1", { idempotency: { id: "i", fingerprint: "f" } });
    const outcome: Outcome = { kind: "number", value: "1", version: 300, created: true };
    take(shard, { step: "import", ...id, from: S });
    const record = {
      slot: SLOT,
      key: "n",
      id: "i",
      fingerprint: "f",
      outcome,
      expiresMs: START_MS * 2,
      group: 13,
      sequence: 77,
    };
    shard.do({ kind: "import", ...id, chunk: 1, rows: [], removals: [], records: [record] });
    take(shard, { step: "seal", ...id, chunks: 1, rows: 0, digest: 0 });
    take(shard, { step: "own", ...id, revision: 500 });
    expect(shard.do(known)).toEqual(outcome);
    expect(shard.read("n")).toBeUndefined();
  });
});

describe("purges at the target", () => {
  it("do not concern a row that arrived later, whatever its version", () => {
    const shard = target();
    for (let count = 0; count < 600; count++) shard.do(purge(tag("t")));
    owner(shard);
    expect(shard.text("k")).toBe("moved");
  });

  it("concern rows that have arrived, even before the shard owns the slot", () => {
    const shard = target();
    const id = { slot: SLOT, move: MOVE, attempt: 1 };
    take(shard, { step: "import", ...id, from: S });
    shard.do({ kind: "import", ...id, chunk: 1, rows: [ROW], removals: [], records: [] });
    shard.do(purge(tag("t")));
    owning(shard);
    expect(shard.read("k")).toBeUndefined();
  });

  it("are not forgotten while a slot is arriving, because no garbage collection sees its rows", () => {
    const shard = target();
    const id = { slot: SLOT, move: MOVE, attempt: 1 };
    take(shard, { step: "import", ...id, from: S });
    shard.do({ kind: "import", ...id, chunk: 1, rows: [ROW], removals: [], records: [] });
    shard.do(purge(tag("t")));
    shard.do({ kind: "forget_purges", revision: shard.store.revision });
    owning(shard);
    expect(shard.read("k")).toBeUndefined();
  });

  it("concern a moved row that was touched later, and not one that was written later", () => {
    const shard = owner();
    shard.do({ kind: "touch", slot: SLOT, key: "k", ttlMs: 1_000 });
    shard.do(purge(tag("t"), true));
    expect(shard.read("k")?.extras?.staleMs).toBeDefined();
    shard.do(put("k", "new", { tags: ["t"] }));
    expect(shard.read("k")?.extras?.staleMs).toBeUndefined();
  });
});

describe("the state of slots", () => {
  it("survives checkpoints and snapshots", () => {
    const shard = owner();
    shard.restart();
    expect(shard.text("k")).toBe("moved");
    expect(shard.store.shardMetadata.slots.ownedSince(SLOT)).toBe(MOVE);
    shard.table = shard.table.throughSnapshot(1);
    shard.restart();
    expect(shard.text("k")).toBe("moved");
    expect(shard.do({ kind: "bootstrap_slots", slots: slotBitmap([1, 2]) })).toEqual({ kind: "slots_bootstrapped" });
    expect([1, 2, SLOT].map((slot) => shard.store.shardMetadata.slots.owns(slot))).toEqual([false, false, true]);
  });
});
