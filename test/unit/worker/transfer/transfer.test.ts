// Export and import: an import restores what was exported, and an incomplete or damaged file is refused.

import { createHash } from "node:crypto";
import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { NOT_TEXT } from "../../../../common/file-text.ts";
import { partKey, storedKey } from "../../../../common/keys/keyspace.ts";
import { indexKeyOf } from "../../../../common/keys/listing.ts";
import { slotOf } from "../../../../routing/slots.ts";
import type { ImportMode } from "../../../../worker/admin/admin-schemas.ts";
import {
  decodeExportCursor,
  SEGMENT_BYTES_MAX,
  SEGMENT_ENTRIES_MAX,
} from "../../../../worker/admin/backup/exporter.ts";
import { FileReader } from "../../../../worker/admin/backup/file-reader.ts";
import { Importer, WRITE_ATTEMPTS_MAX } from "../../../../worker/admin/backup/importer.ts";
import { checkKey } from "../../../../worker/http/key.ts";
import { targetIn } from "../../../../worker/http/key-target.ts";
import { encodeCursor } from "../../../../worker/v1/schemas/cursor.ts";
import { scaled } from "../../../support/effort.ts";
import { ManualClock } from "../../../support/manual-clock.ts";
import { HARMLESS, NOT_UTF8 } from "../../../support/saved-files.ts";
import { NOW_MS, StoreClient } from "../store-client.ts";
import {
  bytes,
  contentOf,
  endOf,
  filled,
  imported,
  namespaces,
  now,
  resealed,
  SCOPE,
  segment,
  segments,
  streamOf,
  timers,
} from "./files.ts";

describe("what is exported", () => {
  test("comes back as it was, in whatever pieces it arrives", async () => {
    const client = filled();
    const text = await segment(client);
    for (const pieceBytes of [1, 7, 100_000]) {
      const target = new StoreClient();
      const importer = new Importer(
        { client: target, timers, now, random: Math.random, shards: 1, namespaces },
        { mode: "if-absent", resume: undefined, id: "import" },
      );
      expect(await importer.run(streamOf(text, pieceBytes))).toBeUndefined();
      expect(importer.progress).toMatchObject({ complete: true, start: null, entries: 8, stored: 8, skipped: 0 });
      expect(contentOf(target)).toEqual(contentOf(client));
    }
  });

  test("has its tags in the one form that is purged, whatever wrote the file", async () => {
    const client = new StoreClient();
    client.put({ key: storedKey("", "k"), value: bytes("v"), contentType: "text/plain", tags: ["Shop", "", "SHOP"] });
    const other = new StoreClient();
    expect((await imported(other, await segment(client))).problem).toBeUndefined();
    expect([...other.entries.values()].map(({ extras }) => extras?.tags)).toEqual([["shop"]]);
  });

  test("can be checked by other programs: the digest covers the segment up to itself", async () => {
    const [covered = "", digest = ""] = (await segment(filled(4))).split(',"sha256":');
    expect(digest).toBe(`"${createHash("sha256").update(covered).digest("hex")}"}\n`);
  });

  test("of any keys and values is the same afterwards", async () => {
    // A cluster has no other keys: the edge refuses them, and so does an import.
    const key = fc.string({ unit: "grapheme", minLength: 1, maxLength: 20 }).filter((text) => checkKey(text).ok);
    const entries = fc.uniqueArray(fc.tuple(fc.constantFrom("", "shop"), key, fc.uint8Array({ maxLength: 50 })), {
      selector: ([namespace, name]) => storedKey(namespace, name),
    });
    await fc.assert(
      fc.asyncProperty(entries, fc.integer({ min: 1, max: 5 }), async (list, pageRows) => {
        const client = new StoreClient();
        client.pageRows = pageRows;
        for (const [namespace, name, value] of list) {
          client.put({ key: storedKey(namespace, name), value, contentType: "x/y" });
        }
        const target = new StoreClient();
        expect(await imported(target, (await segments(client)).join(""))).toMatchObject({
          problem: undefined,
          stored: list.length,
        });
        expect(contentOf(target)).toEqual(contentOf(client));
      }),
      { numRuns: scaled(60, 15) },
    );
  });

  test("keeps points in time, begins a sliding lifetime anew, and leaves out what has expired", async () => {
    const client = new StoreClient();
    const put = (key: string, lifetime: object) =>
      client.put({ key, value: bytes(key), contentType: "x/y", ...lifetime });
    put("plain", { ttlMs: 60_000 });
    put("windows", { ttlMs: 60_000, staleWhileRevalidateMs: 5_000, staleIfErrorMs: 9_000 });
    put("sliding", { slidingMs: 10_000 });
    put("stale", { expiresAtMs: NOW_MS - 10, staleIfErrorMs: 500 });
    const earlier = new StoreClient(NOW_MS - 2);
    earlier.put({ key: "gone", value: bytes("gone"), contentType: "x/y", expiresAtMs: NOW_MS - 1 });
    const target = new StoreClient();
    expect(await imported(target, await segment(earlier))).toMatchObject({ stored: 0, expired: 1, entries: 1 });
    expect(await imported(target, await segment(client))).toMatchObject({ stored: 4, expired: 0, entries: 4 });
    expect(contentOf(target)).toEqual(contentOf(client));
  });
});

describe("a large value", () => {
  const PARTS = [new Uint8Array(1024 * 1024).fill(7), new Uint8Array(1024 * 1024).fill(8), bytes("the rest")];

  function withParts(upload: string, client = new StoreClient(), parts = PARTS): StoreClient {
    const size = PARTS.reduce((sum, part) => sum + part.byteLength, 0);
    for (const [part, value] of parts.entries()) {
      client.apply({ kind: "stage", ...targetIn("", "large"), upload, part, value });
    }
    client.put({
      key: "large",
      value: new Uint8Array(0),
      contentType: "x/y",
      parts: { upload, count: 3, bytes: size },
    });
    return client;
  }

  /** Digests, because `toEqual` takes seconds for megabytes. */
  const digestOf = (part: Uint8Array | undefined) => part && createHash("sha256").update(part).digest("hex");
  const storedParts = (client: StoreClient) => {
    const { upload = "" } = client.entries.get("large")?.extras?.parts ?? {};
    return PARTS.map((_, part) => digestOf(client.store.find(slotOf("large"), partKey("large", upload, part))?.value));
  };
  const typesOf = (text: string) => Array.from(text.matchAll(/"type":"(\w+)"/g), ([, type]) => type).join(" ");

  test("takes a segment for each part, and each segment can be imported by a request of its own", async () => {
    const client = withParts("one");
    for (const key of ["a", "z"]) client.put({ key, value: bytes(key), contentType: "x/y" });
    const all = await segments(client);
    expect(all.map(typesOf)).toEqual(["entry end", "part end", "part end", "part entry end", "entry end"]);
    const target = new StoreClient();
    for (const text of all) expect((await imported(target, text)).problem).toBeUndefined();
    expect([[...target.entries.keys()], storedParts(target)]).toEqual([["a", "large", "z"], PARTS.map(digestOf)]);
  });

  test.each(["between two segments", "within a segment"])(
    "that is replaced %s is in the file once, and no old part is mixed into it",
    async (when) => {
      const newer = PARTS.map((part) => part.map((byte) => byte + 1));
      const client = withParts("one");
      const replace = () => {
        client.onPart = () => undefined;
        for (const part of PARTS.keys()) client.delete(partKey("large", "one", part), slotOf("large"));
        withParts("two", client, newer);
      };
      if (when === "within a segment") client.onPart = (part) => part === 1 && replace();
      const all = await segments(client, (count) => when === "between two segments" && count === 2 && replace());
      expect(all.join("").match(/"part":\d/g)).toEqual(['"part":0', '"part":0', '"part":1', '"part":2']);
      expect(all.flatMap((text) => endOf(text).stopped ?? [])).toEqual(["a large value changed while it was read"]);
      const target = new StoreClient();
      expect(await imported(target, all.join(""))).toMatchObject({ problem: undefined, stored: 1, entries: 1 });
      expect(storedParts(target)).toEqual(newer.map(digestOf));
    },
  );

  test("that is removed while it is read is not in the file, and the next key is", async () => {
    const client = withParts("one");
    client.put({ key: "z", value: bytes("z"), contentType: "x/y" });
    const all = await segments(client, (count) => count === 2 && client.delete("large"));
    const target = new StoreClient();
    expect(await imported(target, all.join(""))).toMatchObject({ problem: undefined, complete: true });
    expect([...target.entries.keys()]).toEqual(["z"]);
  });

  test("offers no point to resume between its parts, and refuses one", async () => {
    const all = await segments(withParts("one"));
    const [before, within] = all.map((text) => /"sha256":"(\w+)"/.exec(text)?.[1]);
    expect((await imported(new StoreClient(), all.slice(0, 2).join(""))).confirmed).toBe(before);
    const resumed = (resume?: string) => imported(new StoreClient(), all.join(""), "if-absent", { resume });
    expect((await resumed(within)).problem?.detail).toContain("ends within a value");
    expect(await resumed(before)).toMatchObject({ problem: undefined, stored: 1 });
  });

  test("is refused if its segments come with different idempotency keys", async () => {
    const all = await segments(withParts("one"));
    const target = new StoreClient();
    expect(await imported(target, all.slice(0, -2).join(""))).toMatchObject({ problem: undefined });
    const { problem } = await imported(target, all.slice(-2).join(""), "if-absent", { id: "other" });
    expect(problem).toMatchObject({ slug: "malformed-import", detail: expect.stringContaining("Idempotency-Key") });
    expect(target.entries.size).toBe(0);
  });

  test("is refused if a part before its last is short, which would shift every range that is read", async () => {
    const client = withParts("one", undefined, PARTS.toReversed());
    const { problem } = await imported(new StoreClient(), (await segments(client)).join(""));
    expect(problem).toMatchObject({ slug: "malformed-import", detail: "a value has 8 bytes; expected 1048576" });
  });
});

describe("segments", () => {
  test("are limited in entries and in bytes, and only the first has the settings", async () => {
    const many = await segments(filled(2 * SEGMENT_ENTRIES_MAX + 1));
    expect(many.map((text) => endOf(text).entries)).toEqual([SEGMENT_ENTRIES_MAX, SEGMENT_ENTRIES_MAX, 1]);
    expect(many.map((text) => text.includes('"settings"'))).toEqual([true, false, false]);
    const client = new StoreClient();
    for (const key of "abcde") client.put({ key, value: new Uint8Array(SEGMENT_BYTES_MAX / 2), contentType: "x/y" });
    expect((await segments(client)).map((text) => endOf(text).entries)).toEqual([2, 2, 1]);
  });

  test("begin where the last one has ended, and form one file", async () => {
    const client = filled(200);
    const [first = "", second = ""] = await segments(client);
    const target = new StoreClient();
    expect(await imported(target, first + second)).toMatchObject({ complete: true, start: null, stored: 200 });
    expect(contentOf(target)).toEqual(contentOf(client));
    // Each alone, in any order; the answers say what each is.
    const apart = new StoreClient();
    expect(await imported(apart, second)).toMatchObject({ complete: true, start: endOf(first).cursor });
    expect(await imported(apart, first)).toMatchObject({ complete: false, start: null });
    expect(contentOf(apart)).toEqual(contentOf(client));
    // A missing, repeated or misplaced segment is detected.
    for (const text of [second + first, first + first, second + second]) {
      expect((await imported(new StoreClient(), text)).problem).toMatchObject({ slug: "malformed-import" });
    }
  });

  test("that a shard refuses can be requested again with the same cursor", async () => {
    const client = filled(SEGMENT_ENTRIES_MAX + 1);
    const { cursor } = endOf(await segment(client));
    client.refuse = () => ({ status: "unavailable", reason: "no leader", term: 1 });
    await expect(segment(client, cursor)).rejects.toThrow("unavailable");
    client.refuse = () => undefined;
    expect(endOf(await segment(client, cursor))).toMatchObject({ complete: true, entries: 1 });
  });

  test("have cursors that another export does not take", () => {
    const cursor = encodeCursor(SCOPE, indexKeyOf(storedKey("shop", "a.b")));
    expect(decodeExportCursor(SCOPE, cursor)).toEqual({ ok: true, value: { position: "shop\u0001a.b" } });
    for (const other of [
      { ...SCOPE, cluster: "other" },
      { ...SCOPE, namespace: "shop" },
    ]) {
      expect(decodeExportCursor(other, cursor)).toMatchObject({ ok: false });
    }
    for (const text of [
      "",
      "AAAA",
      `${cursor}A`,
      cursor.slice(1),
      "x".repeat(9_000),
      "%%%",
      `${cursor}.`,
      `${cursor}.${cursor}`,
    ]) {
      expect(decodeExportCursor(SCOPE, text)).toMatchObject({ ok: false, problem: { slug: "malformed-cursor" } });
    }
  });
});

describe("a file that was saved again", () => {
  test.each(HARMLESS)("with %s is imported", async (_name, save) => {
    const { problem, stored } = await imported(new StoreClient(), save(await segment(filled(3))));
    expect([problem, stored]).toEqual([undefined, 3]);
  });

  test.each(NOT_UTF8)("in %s is refused for its encoding", async (_name, save) => {
    const text = (await segment(filled(3))).replace('"cluster":"', '"cluster":"ä');
    const { problem, stored } = await imported(new StoreClient(), save(text));
    expect([problem?.detail, stored]).toEqual([expect.stringContaining(`line 1 ${NOT_TEXT}`), 0]);
  });

  test("is not read on through endless blank lines", async () => {
    const { problem } = await imported(new StoreClient(), "\n".repeat(10_000));
    expect(problem?.detail).toContain("line 101 is not the header");
  });
});

describe("a file that is not whole", () => {
  test("is refused if it is truncated, and no line of the truncated segment is stored", async () => {
    const text = await segment(filled(3));
    for (let length = 0; length < text.trimEnd().length; length += 1) {
      const target = new StoreClient();
      const { problem, stored } = await imported(target, text.slice(0, length));
      expect([problem?.slug, stored, target.entries.size]).toEqual(["malformed-import", 0, 0]);
    }
  });

  test("is refused if any byte of it was changed", async () => {
    const all = bytes(await segment(filled(2)));
    for (let at = 0; at < all.length; at++) {
      const altered = all.slice();
      altered[at] = (altered[at] ?? 0) ^ 1;
      const target = new StoreClient();
      const { problem } = await imported(target, altered);
      expect(problem?.slug, `byte ${at}`).toMatch(/^(malformed|unsupported)-import$/);
      expect(target.entries.size).toBe(0);
    }
  });

  test("is refused if lines are missing, repeated or moved", async () => {
    const lines = (await segment(filled(4))).split(/(?<=\n)/);
    const variants = lines.flatMap((line, at) => [
      lines.toSpliced(at, 1),
      lines.toSpliced(at, 0, line),
      at + 1 < lines.length ? lines.toSpliced(at, 2, lines[at + 1] ?? "", line) : lines.toSpliced(at, 1),
    ]);
    for (const variant of variants) {
      const target = new StoreClient();
      expect((await imported(target, variant.join(""))).problem).toMatchObject({ slug: "malformed-import" });
    }
  });

  test.each([
    ["an unknown kind of line", '"type":"entry"', '"type":"other"', "neither an entry nor a part"],
    ["a field of the wrong type", '"size":7', '"size":"7"', "neither an entry nor a part"],
    ["a wrong number of entries", '"entries":2', '"entries":3', "counts 3 entries"],
    ["a wrong size", '"size":7', '"size":8', "expected 8"],
    ["an invalid namespace", '"namespace":"shop"', '"namespace":"a shop"', "namespace"],
    ["invalid base64", btoa("value 1"), "!!!!", "base64"],
    ["no value", `"value":"${btoa("value 1")}"`, '"size":7', "neither a value nor parts"],
    ["a value and parts", '"size":7', '"size":7,"parts":2', "has no value"],
  ])("is refused if it has %s, although its digest is right", async (_, original, replacement, detail) => {
    const text = resealed(await segment(filled(2)), original, replacement);
    const target = new StoreClient();
    const { problem } = await imported(target, text);
    expect(problem).toMatchObject({ slug: "malformed-import", detail: expect.stringContaining(detail) });
    expect(target.entries.size).toBe(0);
  });

  test("is refused with the reason if it has a newer version", async () => {
    const text = (await segment(filled(2))).replace('"version":3', '"version":4');
    expect(await imported(new StoreClient(), text)).toMatchObject({
      problem: { slug: "unsupported-import" },
      stored: 0,
    });
  });

  test("is refused, with little of it in memory, if a line or a segment never ends", async () => {
    const endless = (unit: string) => {
      const piece = bytes(unit.repeat(Math.ceil(100_000 / unit.length)));
      let sent = 0;
      const body = new ReadableStream<Uint8Array>({
        pull(controller) {
          sent += piece.byteLength;
          controller.enqueue(
            sent === piece.byteLength
              ? bytes('{"halo":"export","version":1,"cluster":"c","namespace":null,"startedMs":1,"cursor":null}\n')
              : piece,
          );
        },
      });
      return { body, sent: () => sent };
    };
    for (const unit of ["x", `${JSON.stringify({ type: "entry" })}\n`]) {
      const { body, sent } = endless(unit);
      const reader = new FileReader();
      for await (const _ of reader.segments(body)) throw new Error("there is no segment in it");
      expect(reader.fault?.slug).toBe("malformed-import");
      expect(sent()).toBeLessThan(5_000_000);
    }
  });

  test("is refused if the client disconnects", async () => {
    const body = new ReadableStream<Uint8Array>({
      pull(controller) {
        controller.error(new Error("gone"));
      },
    });
    const importer = new Importer(
      { client: new StoreClient(), timers, now, random: Math.random, shards: 1, namespaces },
      { mode: "if-absent", resume: undefined, id: "import" },
    );
    expect(await importer.run(body)).toMatchObject({ slug: "malformed-import" });
  });
});

test("every attempt to import an entry has the same idempotency key, which no other entry has", async () => {
  const text = await segment(filled());
  const idsOf = async () => {
    const target = new StoreClient();
    await imported(target, text, "overwrite");
    return target.batches.flat().map((operation) => (operation.kind === "get" ? undefined : operation.idempotency?.id));
  };
  const ids = await idsOf();
  expect(new Set(ids.filter((id) => id !== undefined)).size).toBe(8);
  expect(await idsOf()).toEqual(ids);
});

describe("an import that stops half way", () => {
  const isPut = (operation: { kind: string }) => operation.kind === "put";

  test("says what it has stored, and continues from there when it is resumed", async () => {
    const client = filled(260);
    const text = (await segments(client)).join("");
    const target = new StoreClient();
    let puts = 0;
    target.refuse = (operation) =>
      isPut(operation) && ++puts > 140 ? { status: "unavailable", reason: "no leader", term: 1 } : undefined;
    const stopped = await imported(target, text);
    expect(stopped).toMatchObject({ problem: { slug: "unavailable" }, complete: false, entries: 100, stored: 140 });
    target.refuse = () => undefined;
    target.batches = [];
    const resumed = await imported(target, text, "if-absent", { resume: stopped.confirmed, id: "second" });
    expect(resumed).toMatchObject({ problem: undefined, complete: true, resumed: 100, stored: 120, skipped: 40 });
    expect(target.batches.flat()).toHaveLength(160);
    expect(contentOf(target)).toEqual(contentOf(client));
  });

  test("stores nothing if no segment has the digest to resume from", async () => {
    const target = new StoreClient();
    const found = await imported(target, await segment(filled(2)), "if-absent", { resume: "0".repeat(64) });
    expect(found).toMatchObject({ problem: { slug: "malformed-import" }, stored: 0, confirmed: undefined });
    expect(target.entries.size).toBe(0);
  });

  test("has first repeated the writes that were shed, and only those", async () => {
    const target = new StoreClient();
    const refused = new Map<string, number>();
    target.refuse = (operation) => {
      const times = (refused.get(operation.key) ?? 0) + 1;
      refused.set(operation.key, times);
      return times < 3 && operation.key.endsWith("1") ? { status: "overloaded", retryAfterMs: 1 } : undefined;
    };
    expect(await imported(target, await segment(filled(4)))).toMatchObject({ problem: undefined, stored: 4 });
    expect(target.batches.map((batch) => batch.length)).toEqual([4, 1, 1]);
    expect(contentOf(target)).toEqual(contentOf(filled(4)));
    target.refuse = (operation) => (isPut(operation) ? { status: "overloaded", retryAfterMs: 1 } : undefined);
    target.batches = [];
    expect(await imported(target, await segment(filled(4)))).toMatchObject({
      problem: { slug: "overloaded" },
      stored: 0,
    });
    expect(target.batches).toHaveLength(WRITE_ATTEMPTS_MAX);
  });

  test("stores every entry, however often each of them is shed", async () => {
    const client = filled(6);
    const [text, keys] = [await segment(client), [...client.entries.keys()]];
    const counts = fc.array(fc.nat(WRITE_ATTEMPTS_MAX - 1), { minLength: keys.length, maxLength: keys.length });
    await fc.assert(
      fc.asyncProperty(counts, fc.constantFrom<ImportMode>("if-absent", "overwrite"), async (refusals, mode) => {
        const target = new StoreClient();
        target.refuse = ({ key }) =>
          target.batches.length <= Number(refusals[keys.indexOf(key)])
            ? { status: "overloaded", retryAfterMs: 1 }
            : undefined;
        expect(await imported(target, text, mode)).toMatchObject({ problem: undefined, stored: 6, skipped: 0 });
        expect(contentOf(target)).toEqual(contentOf(client));
      }),
      { numRuns: scaled(60, 15) },
    );
  });

  test.each<[ImportMode, number]>([
    ["overwrite", 8],
    ["if-absent", 4],
    ["if-absent", 16],
  ])("in mode %s on %i shards has made fewer than 50 calls", async (mode, shards) => {
    const target = new StoreClient();
    target.refuse = (operation) => (isPut(operation) ? { status: "overloaded", retryAfterMs: 1 } : undefined);
    const { problem } = await imported(target, await segment(filled(100)), mode, { shards });
    expect(problem?.slug).toBe("overloaded");
    expect(target.batches.length * shards).toBeLessThan(50);
  });

  test.each([
    [0, 13_100],
    [1, 26_200],
  ])(
    "has paused ever longer, so that a shard can elect a leader (jitter %i, %i ms in all)",
    async (jitter, totalMs) => {
      const client = new StoreClient();
      client.refuse = () => ({ status: "unavailable", reason: "no leader", term: 1 });
      const clock = new ManualClock();
      const startMs = clock.nowMs;
      const importer = new Importer(
        { client, timers: clock, now, random: () => jitter, shards: 1, namespaces },
        { mode: "if-absent", resume: undefined, id: "import" },
      );
      expect(await clock.until(importer.run(streamOf(await segment(filled(1)))))).toMatchObject({
        slug: "unavailable",
      });
      expect(clock.nowMs - startMs).toBe(totalMs);
    },
  );

  test("does not retry if the shard is full", async () => {
    const target = new StoreClient();
    target.refuse = () => ({ status: "full", reason: "the quota" });
    expect(await imported(target, await segment(filled(4)))).toMatchObject({ problem: { slug: "storage-full" } });
    expect(target.batches).toHaveLength(1);
  });
});

describe("modes", () => {
  const key = "k";
  const written = (text: string, modifiedMs: number, sourceVersion?: number): StoreClient => {
    const client = new StoreClient(modifiedMs);
    client.put({ key, value: bytes(text), contentType: "x/y", sourceVersion });
    return client;
  };
  const textOf = (client: StoreClient) => new TextDecoder().decode(client.entries.get(key)?.value);

  test.each<[ImportMode, string, StoreClient, StoreClient, string]>([
    ["if-absent", "keeps what is there", written("file", 9), written("here", 1), "here"],
    ["overwrite", "replaces what is there", written("file", 1), written("here", 9), "file"],
    ["overwrite", "keeps what has a later source version", written("file", 9, 7), written("here", 1, 8), "here"],
  ])("%s %s", async (mode, _, source, target, expected) => {
    const found = await imported(target, await segment(source), mode);
    expect(textOf(target)).toBe(expected);
    expect([found.stored, found.skipped]).toEqual(expected === "file" ? [1, 0] : [0, 1]);
  });
});
