import { describe, expect, it } from "vitest";
import type { Mutation, PutMutation } from "../../../durable/store/command.ts";
import { COMMANDS, MUTATION } from "../../../durable/store/commands/table.ts";
import {
  decodeFrame,
  encodeFrame,
  MalformedBytesError,
  UnsupportedFormatError,
} from "../../../durable/store/schema/framing.ts";
import { prefix, purge, put, tag, transaction } from "./one-shard.ts";

const K = { slot: 5, key: "k" };
const V = Uint8Array.of(9);
const FULL_HEADER = {
  ifMatch: [1, 2],
  ifNoneMatch: "any" as const,
  idempotency: { id: "i", fingerprint: "f" },
  ifValue: Uint8Array.of(8),
  sourceVersion: 3,
  ifUnmodifiedSinceMs: 4,
};
const WINDOWS = { ttlMs: 1, expiresAtMs: 2, staleWhileRevalidateMs: 3, staleIfErrorMs: 4, slidingMs: 5 };
const PUT: PutMutation = { kind: "put", ...K, value: V, contentType: "a/b" };

/** Every kind of mutation, without and with all optional fields. */
const MUTATIONS: readonly (readonly [string, Mutation])[] = [
  ["a plain put", PUT],
  [
    "a put with everything",
    {
      ...PUT,
      ...FULL_HEADER,
      ...WINDOWS,
      parts: { upload: "u", count: 2, bytes: 7 },
      metadata: "m",
      tags: ["t", "v"],
      fillToken: 6,
      replacedTags: ["r"],
      returnPrevious: true,
    },
  ],
  ["a plain delete", { kind: "delete", ...K }],
  ["a delete with everything", { kind: "delete", ...K, ...FULL_HEADER, returnPrevious: true }],
  ["a delete of a limited token", { kind: "delete", ...K, owner: "o" }],
  ["a plain touch", { kind: "touch", ...K }],
  ["an access", { kind: "touch", ...K, isAccess: true }],
  ["a soft purge of a key", { kind: "touch", ...K, softens: true }],
  ["a touch with a time", { kind: "touch", ...K, slidingMs: 5 }],
  ["a plain increment", { kind: "increment", ...K, by: "1" }],
  [
    "an increment with everything",
    { kind: "increment", ...K, by: "1", isFloat: true, initial: "2", min: "3", max: "4", clamps: true, ttlMs: 5 },
  ],
  ["an append", { kind: "append", ...K, value: V, contentType: "a/b", ttlMs: 1 }],
  ["a part", { kind: "stage", ...K, upload: "u", part: 1, value: V }],
  ["the release of a fill", { kind: "release_fill", ...K, token: 4 }],
  ["a fixed window", { kind: "limit", ...K, limit: 1, windowMs: 2, cost: 3, algorithm: "fixed_window" }],
  ["a sliding window", { kind: "limit", ...K, limit: 1, windowMs: 2, cost: 3, algorithm: "sliding_window" }],
  [
    "a transaction",
    {
      kind: "transaction",
      ...K,
      compare: [K, { ...K, ifMatch: "any", sourceVersion: 2 }],
      onSuccess: [{ kind: "get", ...K }, PUT],
      onFailure: [{ kind: "delete", ...K }],
    },
  ],
  ["a purge of a tag", purge(tag("t", "ns"))],
  ["a purge of a limited token", { ...purge(tag("t")), owner: "o" }],
  ["a soft purge of a prefix", purge(prefix("\ufeffp"), true)],
  ["a reclaim", { kind: "reclaim", rows: [{ ...K, version: 4 }] }],
  ["an eviction", { kind: "reclaim", rows: [{ ...K, version: 4 }], evicts: true }],
  ["a softening", { kind: "reclaim", rows: [{ ...K, version: 4 }], softens: true }],
  ["raising the revision", { kind: "raise_revision", revision: 2 ** 49 }],
  ["forgetting purges", { kind: "forget_purges", revision: 4 }],
];
/** More fields than any mutation has. */
const FIELDS_MAX = 40;

/** The mutation as the decoder returns it: absent fields are null. */
function throughBytes(wire: readonly unknown[]): unknown {
  return decodeFrame("mutation", 1, encodeFrame(1, wire));
}

function errorOf(wire: unknown): unknown {
  try {
    MUTATION.fromWire("mutation", wire);
    return undefined;
  } catch (error) {
    return error;
  }
}

function wireOf(mutation: Mutation): readonly unknown[] {
  return throughBytes(MUTATION.toWire(mutation)) as readonly unknown[];
}

describe.each(MUTATIONS)("%s", (_what, mutation) => {
  it("is decoded as it was encoded", () => {
    expect(MUTATION.fromWire("mutation", wireOf(mutation))).toEqual(mutation);
  });

  it("is refused as newer with an unknown field", () => {
    const wire = wireOf(mutation);
    const longer = [...wire, ...new Array(FIELDS_MAX - wire.length).fill(null), "new"];
    expect(errorOf(longer)).toBeInstanceOf(UnsupportedFormatError);
  });

  it("is malformed if a field has the wrong type", () => {
    const wire = wireOf(mutation);
    for (const at of wire.keys()) {
      const damaged = wire.map((field, index) => (index === at ? { not: "this" } : field));
      expect(errorOf(damaged)).toBeInstanceOf(MalformedBytesError);
    }
  });
});

describe("every command", () => {
  it("has its own number in the log, and is tested here", () => {
    const numbers = COMMANDS.map(({ kind }) => MUTATION.numberOf(kind));
    expect(new Set(numbers).size).toBe(numbers.length);
    const tried = new Set(MUTATIONS.map(([, { kind }]) => kind));
    expect(COMMANDS.map(({ kind }) => kind).filter((kind) => !tried.has(kind))).toEqual([]);
  });
});

describe("flags that are false", () => {
  it("are encoded as absent, so that leader and followers read the same", () => {
    const told = { ...PUT, returnPrevious: false };
    expect(MUTATION.toWire(told)).toEqual(MUTATION.toWire(PUT));
    expect(MUTATION.toWire({ ...put("k", "1"), returnPrevious: false })).toEqual(MUTATION.toWire(put("k", "1")));
  });
});

describe("a mutation in newer or damaged bytes", () => {
  it.each<[string, unknown]>([
    ["a scope", [9, [3, "", "t"], false]],
    ["a field of a header", [1, 5, "k", [...Array(8).fill(null), "new"]]],
    ["a field of parts", [0, 5, "k", null, V, "", ...Array(5).fill(null), ["u", 1, 1, "new"]]],
    ["a field of a row", [10, [[5, "k", 1, "new"]]]],
    ["a field of a get", [8, 5, "k", null, [], [[12, 5, "k", "new"]], []]],
    ["a kind of operation", [8, 5, "k", null, [], [[99, 5, "k"]], []]],
    ["a kind of mutation", [99, 5, "k"]],
  ])("is refused as newer: %s", (_what, wire) => {
    expect(errorOf(wire)).toBeInstanceOf(UnsupportedFormatError);
  });

  it.each<[string, unknown]>([
    ["a flag that is false", [1, 5, "k", null, false]],
    ["an idempotency key without a fingerprint", [1, 5, "k", [...Array(5).fill(null), ["i"]]]],
    ["a condition that is false", [1, 5, "k", [false]]],
    ["a version that is no number", [1, 5, "k", [["1"]]]],
    ["a transaction without its lists", [8, 5, "k"]],
    ["an algorithm", [7, 5, "k", null, 1, 2, 3, "no_window"]],
  ])("is malformed: %s", (_what, wire) => {
    expect(errorOf(wire)).toBeInstanceOf(MalformedBytesError);
  });

  it("is refused if transactions are nested, at any depth", () => {
    let wire: unknown = [8, 5, "k", null, [], [], []];
    for (let depth = 0; depth < 50_000; depth++) wire = [8, 5, "k", null, [], [wire], []];
    expect(errorOf(wire)).toBeInstanceOf(UnsupportedFormatError);
  });
});

describe("a long key", () => {
  it("keeps its byte order mark in a transaction, a row and a purge", () => {
    const key = `\ufeff${"k".repeat(300)}`;
    const operations = transaction({
      compare: [{ slot: 1, key }],
      onSuccess: [put(key, "1"), { kind: "get", slot: 1, key }],
    });
    const rows: Mutation = { kind: "reclaim", rows: [{ slot: 1, key, version: 1 }] };
    for (const mutation of [operations, rows, purge(prefix(key))]) {
      expect(MUTATION.fromWire("mutation", throughBytes(MUTATION.toWire(mutation)))).toEqual(mutation);
    }
  });
});
