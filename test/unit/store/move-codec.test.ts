import { decode } from "@msgpack/msgpack";
import { describe, expect, it } from "vitest";
import { decodeBatch, encodeBatch } from "../../../durable/store/batch-codec.ts";
import { METADATA_RECORD } from "../../../durable/store/codec/entry-codec.ts";
import type { MoveMutation, MoveStep, SlotMutation } from "../../../durable/store/commands/slot-mutation.ts";
import { MUTATION } from "../../../durable/store/commands/table.ts";
import type { MetadataRecord } from "../../../durable/store/model/entry.ts";
import { encodeFrame, MalformedBytesError, UnsupportedFormatError } from "../../../durable/store/schema/framing.ts";
import { slotBitmap } from "../../../durable/store/state/slots.ts";

const ID = { slot: 5, move: 2, attempt: 3 };
const BITMAP = slotBitmap([0, 9, 1023]);
const VALUE = Uint8Array.of(9);
const ROW = { slot: 5, key: "k", version: 4, value: VALUE, contentType: "a/b", createdMs: 1, modifiedMs: 2 };
const RECORD = {
  slot: 5,
  key: "k",
  id: "i",
  fingerprint: "f",
  outcome: { kind: "staged" as const },
  expiresMs: 8,
  group: 0,
  sequence: 9,
};

function step(fields: MoveStep): MoveMutation {
  return { kind: "move", ...fields };
}

/** The arrays in the log. A replica must read what earlier releases wrote, so these forms never change. */
const GOLDEN: readonly (readonly [string, SlotMutation, readonly unknown[]])[] = [
  ["a founding", { kind: "bootstrap_slots", slots: BITMAP }, [14, BITMAP]],
  ["a begin", step({ step: "begin", slot: 5, move: 2, to: 1 }), [15, 0, 5, 2, 1]],
  ["a freeze", step({ step: "freeze", ...ID }), [15, 1, 5, 2, 3]],
  ["a thaw", step({ step: "thaw", ...ID }), [15, 2, 5, 2, 3]],
  ["a decision", step({ step: "out", ...ID }), [15, 3, 5, 2, 3]],
  ["a calling off", step({ step: "cancel", slot: 5, move: 2 }), [15, 4, 5, 2]],
  ["an import", step({ step: "import", ...ID, from: 0 }), [15, 5, 5, 2, 3, 0]],
  ["a seal", step({ step: "seal", ...ID, chunks: 8, rows: 6, digest: 7 }), [15, 6, 5, 2, 3, 8, 6, 7]],
  ["an owning", step({ step: "own", ...ID, revision: 6, records: [] }), [15, 7, 5, 2, 3, 6, []]],
  ["a drop", step({ step: "drop", slot: 5, move: 2 }), [15, 8, 5, 2]],
  [
    "rows",
    { kind: "import", ...ID, chunk: 1, rows: [ROW], removals: ["gone"], records: [RECORD] },
    [16, 5, 2, 3, 1, [[5, "k", 4, VALUE, "a/b", 1, 2]], ["gone"], [[5, "k", "i", "f", [10], 8, 9, 0]]],
  ],
];

function errorOf(read: () => unknown): unknown {
  try {
    read();
    return undefined;
  } catch (error) {
    return error;
  }
}

describe.each(GOLDEN)("%s", (_what, mutation, wire) => {
  it("has a fixed encoding, and is decoded as it was encoded", () => {
    expect(decode(encodeFrame(1, MUTATION.toWire(mutation)).subarray(1))).toEqual(wire);
    expect(MUTATION.fromWire("mutation", wire)).toEqual(mutation);
    const batch = { stampMs: 1, mutations: [mutation] };
    expect(decodeBatch(encodeBatch(batch))).toEqual(batch);
  });

  it("is refused as newer with an unknown field", () => {
    expect(errorOf(() => MUTATION.fromWire("mutation", [...wire, "new"]))).toBeInstanceOf(UnsupportedFormatError);
  });

  it("is refused as malformed without its last required field", () => {
    // The commit records of `own` are optional.
    const isOwn = mutation.kind === "move" && mutation.step === "own";
    expect(errorOf(() => MUTATION.fromWire("mutation", wire.slice(0, isOwn ? -2 : -1)))).toBeInstanceOf(
      MalformedBytesError,
    );
  });
});

describe("bytes of a newer release", () => {
  it("are refused if they have an unknown step or state", () => {
    expect(errorOf(() => MUTATION.fromWire("mutation", [15, 9, 5, 2]))).toBeInstanceOf(UnsupportedFormatError);
    const mark = [4, "5", 5, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0];
    expect(errorOf(() => METADATA_RECORD.fromWire("record", mark))).toBeInstanceOf(UnsupportedFormatError);
  });

  it("are malformed if a bitmap has the wrong length", () => {
    expect(errorOf(() => MUTATION.fromWire("mutation", [14, BITMAP.subarray(1)]))).toBeInstanceOf(MalformedBytesError);
    expect(errorOf(() => METADATA_RECORD.fromWire("record", [3, "", BITMAP.subarray(1)]))).toBeInstanceOf(
      MalformedBytesError,
    );
  });
});

describe("metadata records of slots", () => {
  const record: MetadataRecord = {
    kind: "slot",
    name: "5",
    slot: 5,
    state: "moved",
    since: 1,
    move: 2,
    attempt: 3,
    peer: 4,
    base: 5,
    chunks: 6,
    rows: 7,
    digest: 8,
    revision: 9,
  };

  it.each<[MetadataRecord, readonly unknown[]]>([
    [{ kind: "bootstrap", name: "", slots: BITMAP }, [3, "", BITMAP]],
    [record, [4, "5", 5, 3, 1, 2, 3, 4, 5, 6, 7, 8, 9]],
  ])("have a fixed encoding", (mark, wire) => {
    expect(METADATA_RECORD.toWire(mark)).toEqual(wire);
    expect(METADATA_RECORD.fromWire("record", wire)).toEqual(mark);
    expect(errorOf(() => METADATA_RECORD.fromWire("record", [...wire, 1]))).toBeInstanceOf(UnsupportedFormatError);
  });
});
