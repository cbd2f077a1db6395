import { encode } from "@msgpack/msgpack";
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { UnsupportedFormatError } from "../../../common/format.ts";
import {
  decodeMetadataRecord,
  EXTRAS,
  encodeExtras,
  encodeMetadataRecord,
} from "../../../durable/store/codec/entry-codec.ts";
import type { EntryExtras, MetadataRecord } from "../../../durable/store/model/entry.ts";
import { decodeFrame, MalformedBytesError } from "../../../durable/store/schema/framing.ts";

const decodeExtras = (bytes: Uint8Array) => EXTRAS.fromWire("extras", decodeFrame("extras", 1, bytes));

function frameOf(wire: unknown, version = 1): Uint8Array {
  return Uint8Array.from([version, ...encode(wire)]);
}

const FULL: EntryExtras = {
  staleMs: 1,
  staleWhileRevalidateMs: 2,
  staleIfErrorMs: 3,
  slidingMs: 4,
  metadata: "m",
  tags: ["t"],
  sourceVersion: 5,
  parts: { upload: "u", count: 6, bytes: 7 },
  purgedMs: 8,
  purgeRevision: 9,
  isEvictable: true,
  hasExactTags: true,
};
const FULL_WIRE = [1, 2, 3, 4, "m", ["t"], 5, ["u", 6, 7], 8, 9, true, true];

const optional = <T>(of: fc.Arbitrary<T>) => fc.option(of, { nil: undefined });
const count = fc.maxSafeNat();
const names = fc
  .tuple(fc.constantFrom("", "\u0000", "\ufeff"), fc.string({ unit: "binary", maxLength: 300 }))
  .map((all) => all.join(""));

describe("extras", () => {
  it("have a fixed encoding, without absent fields at the end", () => {
    expect(encodeExtras(FULL)).toEqual(frameOf(FULL_WIRE));
    expect(decodeExtras(frameOf(FULL_WIRE))).toEqual(FULL);
    expect(encodeExtras({ metadata: "m" })).toEqual(frameOf([null, null, null, null, "m"]));
    expect(encodeExtras({})).toEqual(frameOf([]));
  });

  it("are decoded as they were encoded", () => {
    const extras = fc.record({
      staleMs: optional(count),
      slidingMs: optional(count),
      metadata: optional(fc.string({ maxLength: 300 })),
      tags: optional(fc.array(fc.string())),
      sourceVersion: optional(count),
      parts: optional(fc.record({ upload: fc.string(), count, bytes: count })),
      purgedMs: optional(count),
      hasExactTags: optional(fc.constant(true)),
    });
    fc.assert(
      fc.property(extras, (some) => {
        expect(decodeExtras(encodeExtras(some))).toEqual(some);
      }),
    );
  });

  it("are refused as newer with an unknown field or version", () => {
    expect(() => decodeExtras(frameOf([...FULL_WIRE, "new"]))).toThrow(UnsupportedFormatError);
    expect(() => decodeExtras(frameOf(FULL_WIRE, 2))).toThrow(UnsupportedFormatError);
  });

  it("are malformed if a field has the wrong type", () => {
    for (const at of FULL_WIRE.keys()) {
      const damaged = FULL_WIRE.map((field, index) => (index === at ? { not: "this" } : field));
      expect(() => decodeExtras(frameOf(damaged))).toThrow(MalformedBytesError);
    }
  });
});

const GOLDEN_MARKS: readonly (readonly [MetadataRecord, readonly unknown[]])[] = [
  [{ kind: "tag", name: "t", hardRevision: 1, softRevision: 2, softMs: 3 }, [0, "t", 1, 2, 3]],
  [{ kind: "prefix", name: "p", hardRevision: 1, softRevision: 0, softMs: 0 }, [1, "p", 1, 0, 0]],
  [{ kind: "namespace", name: "", hardRevision: 0, softRevision: 2, softMs: 3 }, [2, "", 0, 2, 3]],
  [{ kind: "tag", name: "t", hardRevision: 1, softRevision: 2, softMs: 3, owner: "o" }, [0, "t", 1, 2, 3, "o"]],
  [
    { kind: "tag", name: "T", hardRevision: 1, softRevision: 2, softMs: 3, lowerName: "t" },
    [0, "T", 1, 2, 3, null, null, null, "t"],
  ],
];

describe.each(GOLDEN_MARKS)("the metadata record %j", (metadataRecord, wire) => {
  it("has a fixed encoding, and is decoded as it was encoded", () => {
    expect(encodeMetadataRecord(metadataRecord)).toEqual(frameOf(wire));
    expect(decodeMetadataRecord(frameOf(wire))).toEqual(metadataRecord);
  });

  it("is newer with an additional field, and malformed if a field is missing or has the wrong type", () => {
    // The fields from `owner` on are optional.
    const [known, needed] = [9, 5];
    const filled = [...wire, ...Array.from({ length: known - wire.length }, () => "h")];
    expect(() => decodeMetadataRecord(frameOf([...filled, "new"]))).toThrow(UnsupportedFormatError);
    expect(() => decodeMetadataRecord(frameOf(wire.slice(0, needed - 1)))).toThrow(MalformedBytesError);
    for (const at of wire.keys()) {
      const damaged = wire.map((field, index) => (index === at ? { not: "this" } : field));
      expect(() => decodeMetadataRecord(frameOf(damaged))).toThrow(MalformedBytesError);
    }
  });
});

describe("shardMetadata", () => {
  it("are decoded as they were encoded, with any name", () => {
    const purges = fc.record({
      kind: fc.constantFrom("tag" as const, "prefix" as const, "namespace" as const),
      name: names,
      hardRevision: count,
      softRevision: count,
      softMs: count,
      lowerName: optional(names),
    });
    fc.assert(
      fc.property(purges, (metadataRecord) => {
        expect(decodeMetadataRecord(encodeMetadataRecord(metadataRecord))).toEqual(metadataRecord);
      }),
    );
  });

  it("of an unknown kind are refused as newer", () => {
    expect(() => decodeMetadataRecord(frameOf([99, "x", 1, 2, 3]))).toThrow(UnsupportedFormatError);
  });
});
