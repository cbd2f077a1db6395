// An edit in the console changes only the fields that the user has changed, or is refused with the reason.

import { describe, expect, test } from "vitest";
import { keyOf } from "../../../client/adapters/keys.ts";
import { type Changes, writeOf } from "../../../console/src/parts/edit.ts";
import type { Entry } from "../../../console/src/parts/entry.ts";

const KEPT = { value: { text: "tea" }, contentType: "text/plain", tags: ["a,b"], metadata: "m" };
const WINDOWS = { staleWhileRevalidateMs: 100, staleIfErrorMs: 500 };
const WINDOWED = { staleAt: 1_000, expiresAt: 1_500, ...WINDOWS };
const TARGET = { namespace: "", key: "k" };

function edit(changes: Changes, fields: Partial<Entry> = {}, target = TARGET) {
  return writeOf({ ...target, version: 7, changes }, { ...KEPT, version: 7, size: 3, ...fields });
}

function create(changes: Changes, key = "k") {
  return writeOf({ namespace: "", key, version: undefined, changes }, undefined);
}

describe("an edit", () => {
  test.each([
    [{ text: "milk" }, { value: { text: "milk" } }],
    [{ text: "" }, { value: { text: "" } }],
    [{ contentType: "text/html" }, { contentType: "text/html" }],
    [{ tags: ["c"] }, { tags: ["c"] }],
    [{ tags: [] }, { tags: undefined }],
    [{ metadata: "" }, { metadata: undefined }],
    [{ lifetime: { ttlMs: 9 } }, { ttlMs: 9, expiresAt: undefined }],
  ])("of %j keeps all other fields", (changes, changed) => {
    expect(edit(changes, WINDOWED)).toEqual({ ...KEPT, expiresAt: 1_000, ...WINDOWS, ifVersion: 7, ...changed });
  });

  test("leaves an evictable value evictable, and any other value kept", () => {
    expect(edit({ text: "milk" }, { evictable: true }).evictable).toBe(true);
    expect(edit({ text: "milk" }).evictable).toBeUndefined();
    expect(create({ text: "1" }).evictable).toBeUndefined();
  });

  test.each([{ text: "milk" }, { tags: ["a,b", "New"] }])("of %j does not change how tags match", (changes) => {
    expect(edit(changes, { tagsIgnoreCase: true }).tagsIgnoreCase).toBe(true);
    expect(edit(changes).tagsIgnoreCase).toBeUndefined();
  });

  test.each([
    ["fixed", { expiresAt: 5 }, { expiresAt: 5 }],
    ["sliding", { expiresAt: 5, slidingMs: 3 }, { slidingMs: 3 }],
    ["permanent", {}, { isPermanent: true }],
  ])("keeps a %s lifetime, unless the user chooses the namespace's", (_, fields, lifetime) => {
    expect(edit({}, fields)).toEqual({ ...KEPT, ...lifetime, ifVersion: 7 });
    expect(edit({ lifetime: "default" }, fields)).toEqual({ ...KEPT, ifVersion: 7 });
  });

  test.each([
    ["binary", { base64: "/wEC" }],
    ["long", { text: "a".repeat(70_000) }],
  ])("keeps a %s value while its field is empty, and replaces it with typed text", (_, value) => {
    expect(edit({ text: "", tags: ["c"] }, { value }).value).toEqual(value);
    expect(edit({ text: "x" }, { value }).value).toEqual({ text: "x" });
  });

  test.each(["\n", "\r\n", "\r"])("keeps the line ending %j in the value and the metadata", (end) => {
    const stored = { value: { text: `a${end}b` }, metadata: `m${end}` };
    expect(edit({ text: "a\nb\nc", metadata: "m\nn" }, stored)).toMatchObject({
      value: { text: `a${end}b${end}c` },
      metadata: `m${end}n`,
    });
  });

  test("keeps mixed line endings in an unchanged text, and is refused if it would lose them", () => {
    const value = { text: "a\r\nb\n" };
    expect(edit({ text: "a\nb\n" }, { value }).value).toEqual(value);
    expect(edit({ text: "x" }, { value }).value).toEqual({ text: "x" });
    expect(() => edit({ text: "a\nb\nc" }, { value })).toThrow("mixed line endings");
  });

  test("makes a soft-purged value fresh only if the user chooses a TTL", () => {
    const purged = { ...WINDOWED, staleAt: 800 };
    expect(() => edit({ text: "x" }, purged)).toThrow("soft-purged");
    expect(edit({ lifetime: { ttlMs: 9 } }, purged)).toMatchObject({ ttlMs: 9, ...WINDOWS });
  });

  test("is refused if the namespace's lifetime would remove the stale windows", () => {
    expect(() => edit({ lifetime: "default" }, WINDOWED)).toThrow("stale windows");
  });

  test("is refused if the key has another version or is gone", () => {
    expect(() => edit({}, { version: 8 })).toThrow("modified in the meantime");
    expect(() => writeOf({ ...TARGET, version: 7, changes: {} }, undefined)).toThrow("no longer exists");
  });

  test("is refused for a record in which an adapter keeps a long name before the value", async () => {
    const target = { ...TARGET, key: await keyOf("k".repeat(2_000)) };
    const record = { contentType: "application/octet-stream" };
    expect(() => edit({ text: "x" }, record, target)).toThrow("own records");
    expect(edit({ text: "x" }, record).value).toEqual({ text: "x" });
    expect(edit({ text: "x" }, {}, target).value).toEqual({ text: "x" });
  });

  test("is refused for Halo's own records, large values and entries with a source version", () => {
    expect(() => edit({}, {}, { ...TARGET, key: "halo:response:https://a.test/" })).toThrow("own records");
    expect(() => edit({}, {}, { ...TARGET, namespace: "kv-migration" })).toThrow("own records");
    expect(() => create({ text: "1" }, "halo:response:https://a.test/")).toThrow("own records");
    expect(() => edit({}, { value: undefined })).toThrow("above 1 MiB");
    expect(() => edit({}, { sourceVersion: 0 })).toThrow("source version");
  });
});

describe("JSON", () => {
  test("is the type of a new key, and keeps its digits", () => {
    const text = '{"id": 1234567890123456789}';
    expect(create({ text })).toEqual({ value: { text }, contentType: "application/json" });
    expect(() => create({})).toThrow("not valid JSON");
    expect(create({ text: "tea", contentType: "text/plain" }).value).toEqual({ text: "tea" });
  });

  test.each(["application/json", "Application/JSON; charset=utf-8", "application/ld+json"])(
    "is required if the value or the type of %s changes",
    (contentType) => {
      expect(() => edit({ text: "{" }, { contentType })).toThrow("not valid JSON");
      expect(() => edit({ contentType })).toThrow("not valid JSON");
      expect(() => edit({ contentType }, { value: { base64: "/w==" } })).toThrow("not valid JSON");
      expect(edit({ tags: ["c"] }, { contentType }).value).toEqual(KEPT.value);
    },
  );
});
