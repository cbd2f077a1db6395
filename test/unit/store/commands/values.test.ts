import { beforeEach, describe, expect, it } from "vitest";
import { partKey, storedKey } from "../../../../common/keys/keyspace.ts";
import { NAMESPACES_MAX, VALUE_BYTES_MAX } from "../../../../common/keys/limits.ts";
import type { Mutation, Outcome } from "../../../../durable/store/command.ts";
import {
  append,
  increment,
  OneShard,
  prefix,
  purge,
  put,
  remove,
  SLOT,
  START_MS,
  stage,
  tag,
  touch,
  transaction,
} from "../one-shard.ts";

let shard: OneShard;

beforeEach(() => {
  shard = new OneShard();
});

describe("put", () => {
  it("stores its attributes, and keeps only the creation time of the old entry", () => {
    shard.do(put("a", "1", { metadata: "m", tags: ["t"], sourceVersion: 3, ttlMs: 10, staleIfErrorMs: 5 }));
    expect(shard.read("a")?.extras).toEqual({
      metadata: "m",
      tags: ["t"],
      sourceVersion: 3,
      staleMs: START_MS + 10,
      staleIfErrorMs: 5,
    });
    shard.apply(START_MS + 1, put("a", "2"));
    expect(shard.read("a")?.extras).toBeUndefined();
    expect(shard.read("a")).toMatchObject({ createdMs: START_MS, modifiedMs: START_MS + 1 });
  });

  it("returns the value that was there where that is asked for", () => {
    const previous = { version: 1, value: Uint8Array.of(0x31), contentType: "text/plain" };
    shard.do(put("a", "1"));
    expect(shard.do(put("a", "2", { returnPrevious: true }))).toMatchObject({ kind: "stored", previous });
    expect(shard.do(put("b", "2", { returnPrevious: true }))).toEqual({ kind: "stored", version: 3, created: true });
    expect(shard.do(put("a", "3"))).toEqual({ kind: "stored", version: 4, created: false });
  });

  it("stores an entry that has already expired if the time is in the past", () => {
    const outcome = shard.do(put("a", "1", { expiresAtMs: START_MS - 1 }));
    expect(outcome).toEqual({ kind: "stored", version: 1, created: true, expiresMs: START_MS - 1 });
    expect(shard.read("a")).toBeUndefined();
  });

  it("expires exactly at `expiresAtMs`", () => {
    shard.do(put("a", "1", { expiresAtMs: START_MS + 7 }));
    expect([shard.text("a", START_MS + 6), shard.text("a", START_MS + 7)]).toEqual(["1", undefined]);
  });
});

describe("conditions of Halo's own", () => {
  it("compare the whole value", () => {
    shard.do(put("a", "one"));
    const ifValue = (text: string) => ({ ifValue: new TextEncoder().encode(text) });
    expect(shard.do(put("a", "two", ifValue("on")))).toEqual({ kind: "precondition_failed", version: 1 });
    expect(shard.do(put("b", "two", ifValue("")))).toEqual({ kind: "precondition_failed" });
    expect(shard.do(remove("a", ifValue("two")))).toEqual({ kind: "precondition_failed", version: 1 });
    expect(shard.do(remove("a", ifValue("one")))).toEqual({ kind: "deleted", existed: true });
  });

  it("accept only a higher source version, and return the current one", () => {
    shard.do(put("a", "1", { sourceVersion: 5 }));
    for (const sourceVersion of [4, 5]) {
      const refused = { kind: "precondition_failed", version: 1, sourceVersion: 5 };
      expect(shard.do(put("a", "2", { sourceVersion }))).toEqual(refused);
    }
    expect(shard.do(put("a", "2", { sourceVersion: 6 }))).toMatchObject({ kind: "stored" });
    expect(shard.read("a")?.extras?.sourceVersion).toBe(6);
    expect(shard.do(append("a", "!", { sourceVersion: 7 }))).toMatchObject({ kind: "stored" });
    expect(shard.read("a")?.extras?.sourceVersion).toBe(7);
    // An entry without one takes any.
    shard.do(put("b", "1"));
    expect(shard.do(put("b", "2", { sourceVersion: 0 }))).toMatchObject({ kind: "stored" });
  });
});

describe("delete", () => {
  it("returns the value that was there where that is asked for", () => {
    shard.do(put("a", "1"));
    const previous = { version: 1, value: Uint8Array.of(0x31), contentType: "text/plain" };
    expect(shard.do(remove("a", { returnPrevious: true }))).toEqual({ kind: "deleted", existed: true, previous });
    expect(shard.do(remove("a", { returnPrevious: true }))).toEqual({ kind: "deleted", existed: false });
  });

  it("deletes a dead row", () => {
    shard.do(put("a", "1", { ttlMs: 5 }));
    expect(shard.apply(START_MS + 5, remove("a"))).toEqual([{ kind: "deleted", existed: false }]);
    expect([shard.row("a"), shard.store.state.bytes]).toEqual([undefined, 0]);
  });
});

describe("touch", () => {
  it("changes the lifetime of an entry, and keeps value and version", () => {
    shard.do(put("a", "1", { ttlMs: 10, metadata: "m", tags: ["t"] }));
    const outcome = shard.do(touch("a", { ttlMs: 100, staleWhileRevalidateMs: 5 }));
    expect(outcome).toEqual({ kind: "touched", version: 1, expiresMs: START_MS + 105 });
    const extras = { metadata: "m", tags: ["t"], staleMs: START_MS + 100, staleWhileRevalidateMs: 5 };
    expect(shard.read("a")).toMatchObject({ version: 1, modifiedMs: START_MS, extras });
  });

  it("without a time removes the expiry, also a sliding one", () => {
    shard.do(put("a", "1", { slidingMs: 10, tags: ["t"] }));
    expect(shard.do(touch("a"))).toEqual({ kind: "touched", version: 1 });
    expect(shard.read("a", START_MS + 1_000_000)?.extras).toEqual({ tags: ["t"] });
    expect(shard.store.state.expiring).toBe(0);
  });

  it("finds no entry if it is absent, expired or purged", () => {
    shard.do(put("a", "1", { ttlMs: 5 }));
    shard.do(put("b", "1"));
    shard.do(purge(prefix("b")));
    for (const key of ["a", "b", "c"]) {
      expect(shard.apply(START_MS + 5, touch(key, { ttlMs: 10 }))).toEqual([{ kind: "not_found" }]);
    }
  });

  it("checks conditions, and does not store `sourceVersion`", () => {
    shard.do(put("a", "1", { sourceVersion: 5 }));
    expect(shard.do(touch("a", { ifMatch: [9], ttlMs: 1 }))).toMatchObject({ kind: "precondition_failed" });
    expect(shard.do(touch("a", { sourceVersion: 5, ttlMs: 1 }))).toMatchObject({ kind: "precondition_failed" });
    expect(shard.do(touch("a", { sourceVersion: 6, ttlMs: 1 }))).toMatchObject({ kind: "touched" });
    expect(shard.read("a")?.extras?.sourceVersion).toBe(5);
  });

  it("as an access has no effect without a sliding lifetime", () => {
    shard.do(put("a", "1", { ttlMs: 10 }));
    shard.checkpoint();
    expect(shard.do(touch("a", { isAccess: true }))).toEqual({ kind: "touched", version: 1, expiresMs: START_MS + 10 });
    expect(shard.store.dirtyKeys).toBe(0);
  });

  it("as an access writes at most once in a tenth of the sliding lifetime", () => {
    shard.do(put("a", "1", { slidingMs: 100 }));
    const access = touch("a", { isAccess: true });
    expect(shard.apply(START_MS + 9, access)).toEqual([{ kind: "touched", version: 1, expiresMs: START_MS + 110 }]);
    expect(shard.apply(START_MS + 10, access)).toEqual([{ kind: "touched", version: 1, expiresMs: START_MS + 120 }]);
    expect(shard.apply(START_MS + 19, access)).toEqual([{ kind: "touched", version: 1, expiresMs: START_MS + 120 }]);
  });

  it("does not make a softly purged entry fresh again", () => {
    shard.do(put("a", "1", { tags: ["t"], ttlMs: 10, staleWhileRevalidateMs: 10 }));
    shard.do(purge(tag("t"), true));
    shard.apply(START_MS + 5, touch("a", { ttlMs: 100, staleIfErrorMs: 50 }));
    expect(shard.read("a")?.extras?.staleMs).toBe(START_MS);
  });
});

describe("several soft purges", () => {
  it("leave each row stale since the first one that covers it, whatever their scopes are", () => {
    shard.do(put("a", "1", { tags: ["t", "u"] }));
    shard.apply(START_MS + 1, purge(tag("t"), true));
    shard.do(put("b", "1", { tags: ["t", "u"] }));
    shard.apply(START_MS + 2, purge(tag("t"), true));
    shard.apply(START_MS + 3, purge(tag("u"), true));
    shard.checkpoint();
    shard.restart();
    expect(["a", "b"].map((key) => shard.read(key)?.extras?.staleMs)).toEqual([START_MS + 1, START_MS + 2]);
  });

  it("of one scope keep five times, and the closest ones share the earlier time", () => {
    const times = [0, 100, 101, 200, 300, 302, 400];
    for (const ms of times) shard.apply(START_MS + ms, put(`${ms}`, "1", { tags: ["t"] }), purge(tag("t"), true));
    const since = times.map((ms) => Number(shard.read(`${ms}`)?.extras?.staleMs) - START_MS);
    expect(since).toEqual([0, 100, 100, 200, 300, 300, 400]);
  });
});

describe("a soft purge of a key", () => {
  const softens = { softens: true };

  it("makes the entry stale, and keeps its expiry, windows and version", () => {
    const windows = { ttlMs: 100, staleWhileRevalidateMs: 50 };
    shard.do(put("a", "1", windows));
    const expiresMs = START_MS + 150;
    expect(shard.apply(START_MS + 5, touch("a", softens))).toEqual([{ kind: "touched", version: 1, expiresMs }]);
    expect(shard.read("a")).toMatchObject({
      version: 1,
      expiresMs,
      extras: { staleMs: START_MS + 5, staleWhileRevalidateMs: 50 },
    });
    expect(shard.do(touch("b", softens))).toEqual({ kind: "not_found" });
  });

  it("never delays staleness, and has no further effect when repeated", () => {
    shard.do(put("a", "1", { ttlMs: 5, staleIfErrorMs: 50 }));
    shard.apply(START_MS + 9, touch("a", softens));
    expect(shard.read("a")?.extras?.staleMs).toBe(START_MS + 5);
    shard.do(put("b", "1", { ttlMs: 50, staleWhileRevalidateMs: 50 }));
    const [once] = shard.apply(START_MS + 10, touch("b", softens));
    expect(shard.apply(START_MS + 20, touch("b", softens))).toEqual([once]);
    expect(shard.read("b")?.extras?.staleMs).toBe(START_MS + 10);
  });

  it.each<[string, Mutation[]]>([
    ["a touch", [touch("a", { ttlMs: 100, staleIfErrorMs: 50 })]],
    ["a touch without a time", [touch("a")]],
    ["an access", [touch("a", { isAccess: true })]],
    ["an increment", [increment("a", "1")]],
    ["an append and a touch", [append("a", "1"), touch("a", { ttlMs: 100 })]],
  ])("is not undone by %s", (_what, mutations) => {
    shard.do(put("a", "1", { ttlMs: 10, staleWhileRevalidateMs: 10 }));
    shard.do(touch("a", softens));
    shard.checkpoint();
    for (const mutation of mutations) shard.apply(START_MS + 5, mutation);
    shard.restart();
    expect(shard.read("a")?.extras?.staleMs).toBe(START_MS);
  });

  it("ends with the next value", () => {
    shard.do(put("a", "1"));
    shard.do(touch("a", softens));
    shard.do(put("a", "2"));
    expect(shard.read("a")?.extras).toBeUndefined();
  });

  it("does not delay staleness if a tag is purged softly later, and does not prevent a hard purge", () => {
    shard.do(put("a", "1", { tags: ["t"] }));
    shard.do(touch("a", softens));
    shard.apply(START_MS + 5, purge(tag("t"), true));
    expect(shard.read("a")?.extras?.staleMs).toBe(START_MS);
    shard.do(purge(tag("t")));
    expect(shard.read("a")).toBeUndefined();
  });
});

describe("append", () => {
  it("adds to the value, and keeps the entry's other attributes", () => {
    shard.do(put("a", "1", { ttlMs: 50, metadata: "m", contentType: "a/b" }));
    const outcome = shard.do(append("a", "23", { ttlMs: 500, contentType: "c/d" }));
    expect(outcome).toEqual({ kind: "stored", version: 2, created: false, expiresMs: START_MS + 50 });
    expect(shard.text("a")).toBe("123");
    expect(shard.read("a")).toMatchObject({ contentType: "a/b", extras: { metadata: "m" } });
  });

  it("creates an entry with its own lifetime if there is none, or only a dead one", () => {
    const created = { kind: "stored", created: true, expiresMs: START_MS + 5 };
    expect(shard.do(append("a", "1", { ttlMs: 5 }))).toMatchObject(created);
    shard.apply(START_MS + 5, append("a", "2"));
    expect(shard.text("a")).toBe("2");
    shard.do(purge(prefix("a")));
    shard.do(append("a", "3"));
    expect(shard.text("a")).toBe("3");
  });

  it("refuses to make a value larger than one row holds", () => {
    shard.do(put("a", "", { value: new Uint8Array(VALUE_BYTES_MAX - 1) }));
    expect(shard.do(append("a", "1"))).toMatchObject({ kind: "stored" });
    expect(shard.do(append("a", "2"))).toEqual({ kind: "too_large", bytes: VALUE_BYTES_MAX + 1 });
    expect(shard.read("a")?.value.byteLength).toBe(VALUE_BYTES_MAX);
  });

  it("keeps a softly purged entry stale, because the old value is still part of it", () => {
    shard.do(put("a", "1", { ttlMs: 100, staleWhileRevalidateMs: 100 }));
    shard.do(purge(prefix("a"), true));
    shard.apply(START_MS + 5, append("a", "2"));
    expect(shard.read("a")?.extras?.staleMs).toBe(START_MS);
    // Written as its own, so that it stays so when the purge is forgotten.
    expect(shard.row("a")?.extras?.staleMs).toBe(START_MS);
  });
});

describe("values in parts", () => {
  const parts = { upload: "u", count: 2, bytes: 5 };
  const large = (options = {}) => put("a", "", { parts, ...options });

  it("become visible when a put names an upload with all its parts", () => {
    expect(shard.do(stage("a", "u", 0, "abc"))).toEqual({ kind: "staged" });
    expect(shard.do(large())).toEqual({ kind: "incomplete_upload" });
    shard.do(stage("a", "u", 1, "de"));
    expect(shard.do(large({ parts: { ...parts, bytes: 6 } }))).toEqual({ kind: "incomplete_upload" });
    expect(shard.read("a")).toBeUndefined();
    expect(shard.do(large())).toMatchObject({ kind: "stored", created: true });
    expect(shard.read("a")?.extras?.parts).toEqual(parts);
  });

  it("are stored by a retry of a put that came before its parts, with the same idempotency key", () => {
    const idempotency = { id: "i", fingerprint: "f" };
    expect(shard.do(large({ idempotency }))).toEqual({ kind: "incomplete_upload" });
    shard.do(stage("a", "u", 0, "abc"));
    shard.do(stage("a", "u", 1, "de"));
    const first = shard.do(large({ idempotency }));
    expect(first).toMatchObject({ kind: "stored" });
    expect(shard.do(large({ idempotency }))).toEqual(first);
  });

  it("are complete whether their parts are unwritten or in the table, and incomplete if one was deleted", () => {
    shard.do(stage("a", "u", 0, "abc"));
    shard.checkpoint();
    shard.do(stage("a", "u", 1, "de"));
    expect(shard.do(large())).toMatchObject({ kind: "stored" });
    shard.do(remove("a"));
    shard.restart();
    expect(shard.do(large())).toMatchObject({ kind: "stored" });
    shard.do(remove("a"));
    const key = partKey("a", "u", 0);
    shard.do({ kind: "reclaim", rows: [{ slot: SLOT, key, version: shard.row(key)?.version ?? 0 }] });
    expect(shard.do(large())).toEqual({ kind: "incomplete_upload" });
  });

  it("keep the first copy of a repeated part, and keep uploads apart", () => {
    shard.do(stage("a", "u", 0, "abc"));
    const { revision } = shard.store;
    expect(shard.do(stage("a", "u", 0, "xyz"))).toEqual({ kind: "staged" });
    expect(shard.text(partKey("a", "u", 0))).toBe("abc");
    expect(shard.store.revision).toBe(revision);
    shard.do(stage("a", "v", 0, "xyz"));
    expect(shard.text(partKey("a", "v", 0))).toBe("xyz");
  });

  it("cannot be returned, appended to, incremented or read in a transaction, and match no `ifValue`", () => {
    shard.apply(START_MS, stage("a", "u", 0, "abc"), stage("a", "u", 1, "de"), large());
    const tooLarge: Outcome = { kind: "too_large", bytes: 5 };
    expect(shard.do(put("a", "1", { returnPrevious: true }))).toEqual(tooLarge);
    expect(shard.do(remove("a", { returnPrevious: true }))).toEqual(tooLarge);
    expect(shard.do(append("a", "f"))).toEqual({ kind: "too_large", bytes: 6 });
    expect(shard.do(increment("a", "1"))).toEqual({ kind: "not_a_number", version: 3 });
    expect(shard.do(put("a", "1", { ifValue: new Uint8Array(0) }))).toMatchObject({ kind: "precondition_failed" });
    const get = { kind: "get", slot: SLOT, key: "a" } as const;
    expect(shard.do(transaction({ onSuccess: [get] }))).toEqual({
      kind: "transaction_failed",
      at: 0,
      outcome: tooLarge,
    });
  });
});

describe("namespaces", () => {
  it("beyond NAMESPACES_MAX are refused by every writing command, until another namespace is empty", () => {
    for (let index = 0; index < NAMESPACES_MAX; index++) shard.do(put(storedKey(`ns${index}`, "k"), "1"));
    const key = storedKey("new", "k");
    const { revision } = shard.store;
    const full: Outcome = { kind: "table_full" };
    expect(shard.do(put(key, "1"))).toEqual(full);
    expect(shard.do(append(key, "1"))).toEqual(full);
    expect(shard.do(increment(key, "1"))).toEqual(full);
    expect(shard.do(stage(key, "u", 0, "1"))).toEqual(full);
    expect(shard.do(transaction({ onSuccess: [put(key, "1")] }))).toMatchObject({
      kind: "transaction_failed",
      outcome: full,
    });
    expect([shard.store.revision, shard.store.usage.of("new").keys]).toEqual([revision, 0]);
    expect(shard.do(put(storedKey("ns0", "other"), "1"))).toMatchObject({ kind: "stored" });
    // After `table_full`, a retry with the same idempotency key is applied.
    const idempotency = { id: "i", fingerprint: "f" };
    const repeated = [increment(key, "1", { idempotency }), transaction({ onSuccess: [put(key, "1")], idempotency })];
    for (const mutation of repeated) expect(shard.do(mutation)).not.toMatchObject({ version: expect.anything() });
    shard.do(remove(storedKey("ns1", "k")));
    expect(repeated.map((mutation) => shard.do(mutation))).toMatchObject([{ kind: "number" }, { kind: "transaction" }]);
  });
});
