import { describe, expect, test } from "vitest";
import { UnsupportedFormatError } from "../../../common/format.ts";
import { type EntryKind, type LogEntry, withChecksum } from "../../../durable/raft/log/entry.ts";
import { packRow, readRecord, recordOf, unpackRow } from "../../../durable/raft/log/log-row.ts";
import { PeerCompatibility, snapshotRefusal } from "../../../durable/shard/driver/peer-compatibility.ts";
import { encodeFrame } from "../../../durable/store/schema/framing.ts";
import type { PeerMessage, SnapshotPart } from "../../../durable/wire/peer-message.ts";
import { type Call, unsupportedIn } from "../../../durable/wire/unsupported.ts";

const entry = (kind: string, data: Uint8Array) => withChecksum({ index: 5, term: 2, kind: kind as EntryKind, data });
const message = (fields: object) => ({ v: 1, from: "0.1", to: "1.1", term: 2, ...fields }) as PeerMessage;
const append = (entries: LogEntry[], fields = {}) => message({ kind: "append", entries, commit: 4, ...fields });

const UNREADABLE = {
  "kind of entry": entry("finalize", new Uint8Array()),
  command: entry("batch", encodeFrame(1, [0, [[99]]])),
  "field of a batch": entry("batch", encodeFrame(1, [0, [], 1])),
  "codec version": entry("batch", encodeFrame(2, [0, []])),
  "field of a membership": entry("config", encodeFrame(1, [["0.1"], [], [], []]).subarray(1)),
};

describe.each(Object.entries(UNREADABLE))("an entry with an unknown %s", (_, unreadable) => {
  test("is refused, and so are the heartbeats of its leader and candidates that have it", () => {
    const peers = new PeerCompatibility();
    expect(peers.refusal(append([unreadable]))).toContain("log entry 5 is unreadable");
    expect(peers.refusal(append([]))).toBeDefined();
    for (const kind of ["pre_vote", "vote"]) {
      expect(peers.refusal(message({ kind, term: 3, lastTerm: 2, lastIndex: 5 }))).toBeDefined();
      expect(peers.refusal(message({ kind, term: 3, lastTerm: 2, lastIndex: 4 }))).toBeUndefined();
      expect(peers.refusal(message({ kind, term: 4, lastTerm: 3, lastIndex: 5 }))).toBeUndefined();
    }
    expect(peers.refusal(append([], { term: 3, commit: 5 }))).toBeUndefined();
  });

  test("stops the replica once it is committed", () => {
    const peers = new PeerCompatibility();
    peers.refusal(append([unreadable]));
    expect(() => peers.refusal(append([], { commit: 5 }))).toThrow(UnsupportedFormatError);
    expect(() => peers.refusal(message({ kind: "ship_append", entries: [unreadable] }))).toThrow(
      UnsupportedFormatError,
    );
  });

  test("is left to the core if it fails its checksum", () => {
    expect(new PeerCompatibility().refusal(append([{ ...unreadable, checksum: 1 }], { commit: 5 }))).toBeUndefined();
  });
});

test("a stored entry of an unknown kind is told from a damaged one", () => {
  const rowOf = (kind: string) => packRow([recordOf(entry(kind, Uint8Array.of(1)), 4)]);
  expect(() => unpackRow(rowOf("finalize"))).toThrow(UnsupportedFormatError);
  const [last, , commit, data] = rowOf("batch");
  expect(unpackRow([last, "f", commit, data]).map(readRecord)).toEqual([undefined]);
});

test("a message is refused for its version or kind, but not for a hint", () => {
  const peers = new PeerCompatibility();
  expect(peers.refusal(append([], { v: 2 }))).toBe("a message has version 2");
  expect(peers.refusal(message({ kind: "gossip" }))).toBe("a message has the unknown kind gossip");
  expect(peers.refusal(append([], { hint: true }))).toBeUndefined();
});

test("a snapshot is refused for its version or its membership", () => {
  const part = (v: number, more = {}) =>
    ({ v, meta: { membership: { voters: [], ...more } } }) as unknown as SnapshotPart;
  expect(snapshotRefusal(part(1))).toBeUndefined();
  expect(snapshotRefusal(part(2))).toContain("version 2");
  expect(snapshotRefusal(part(1, { witnesses: [] }))).toContain("witnesses");
});

describe("a request", () => {
  const remove = { kind: "delete", slot: 1, key: "k" };
  const drop = { kind: "move", step: "drop", slot: 1, move: 1 };
  const requests: Readonly<Record<string, (more: object) => object>> = {
    write: (more) => ({ mutation: { ...remove, ...more } }),
    batch: (more) => ({ operations: [remove, { kind: "get", slot: 1, key: "k", ...more }] }),
    purge: (more) => ({ scopes: [{ kind: "locks", namespace: "n", ...more }] }),
    move: (more) => ({ mutation: drop, more: [{ mutation: drop, followedBy: { ...drop, ...more } }] }),
    quorumRead: (more) => ({
      keys: [
        { slot: 1, key: "k" },
        { kind: "get", slot: 1, key: "k", ...more },
      ],
    }),
    transact: (more) => ({
      step: { kind: "prepare", transaction: { kind: "transaction", compare: [{ slot: 1, ...more }] } },
    }),
  };

  test.each(Object.entries(requests))("is refused for an unknown field or version: %s", (name, requestWith) => {
    const unsupported = (fields: object) => unsupportedIn(name as Call, { v: 1, ...fields });
    expect(
      unsupported({ hints: { any: true }, absent: undefined, ...requestWith({ absent: undefined }) }),
    ).toBeUndefined();
    expect(unsupported({ ifTag: "t", ...requestWith({}) })).toBe('the unknown field "ifTag"');
    expect(unsupported(requestWith({ ifTag: "t" }))).toBe('the unknown field "ifTag"');
    expect(unsupported({ v: 2, ...requestWith({}) })).toBe("protocol version 2");
  });

  test("is refused for a field that only another command has", () => {
    expect(unsupportedIn("write", { v: 1, mutation: { ...remove, ttlMs: 1 } })).toBe('the unknown field "ttlMs"');
  });

  test.each<[Call, object, string]>([
    ["batch", { maxStaleMs: 1 }, 'the unknown field "maxStaleMs"'],
    ["batch", { merged: { gets: [], ifTag: "t" } }, 'the unknown field "ifTag"'],
    ["batch", { merged: { gets: [{ readers: 1 }, { readers: 1, ifTag: "t" }] } }, 'the unknown field "ifTag"'],
    ["read", { level: "causal" }, 'the unknown level "causal"'],
    ["scan", { what: "sizes" }, 'the unknown scan "sizes"'],
    ["move", { more: [{ mutation: drop, ifEmpty: true }] }, 'the unknown field "ifEmpty"'],
    ["quorumRead", { keys: [], fill: { leaseMs: 1, isEarly: true } }, 'the unknown field "isEarly"'],
    ["transact", { step: { kind: "read", asOf: 1 } }, 'the unknown field "asOf"'],
  ])("is refused for an option that its call does not have: %s", (call, fields, reason) => {
    expect(unsupportedIn(call, { v: 1, ...fields })).toBe(reason);
  });
});
