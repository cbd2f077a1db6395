import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { encodeKey } from "../../../../common/keys/key-path.ts";
import { utf8Length } from "../../../../common/keys/utf8-length.ts";
import { KEY_BYTES_MAX, keyOf } from "../../../../worker/http/key.ts";
import { scaled } from "../../../support/effort.ts";

const urlOf = (path: string) => `https://cache.example/v1/kv/${path}`;

describe("the key of a request", () => {
  const accepted: [string, string][] = [
    ["greeting", "greeting"],
    ["a/b//c/", "a/b//c/"],
    ["v1/kv/again", "v1/kv/again"],
    ["a%20b%2Fc%3Fd%23e", "a b/c?d#e"],
    ["gr%C3%BC%C3%9Fe", "grüße"],
    ["%F0%9F%8C%92", "🌒"],
    ["100%25", "100%"],
    ["a+b", "a+b"],
    ["user:{42}:name", "user:{42}:name"],
    ["{}", "{}"],
    ["a%7Bb", "a{b"],
    ["a%2F..%2Fb", "a/../b"],
    [",.", "."],
    [",..", ".."],
    ["%2C..", ",.."],
    [",...", ",..."],
    ["%00", "\0"],
    ["a%2F...%2F.b%2F..c%2Fd.", "a/.../.b/..c/d."],
    ["k".repeat(KEY_BYTES_MAX), "k".repeat(KEY_BYTES_MAX)],
  ];
  for (const [path, key] of accepted) {
    it(`reads ${path.slice(0, 40)}`, () => {
      expect(keyOf(urlOf(path))).toEqual({ ok: true, value: key });
    });
  }

  const refusedPaths: [string, string][] = [
    ["", "malformed-key"],
    ["%", "malformed-key"],
    ["a%2", "malformed-key"],
    ["a%zz", "malformed-key"],
    ["%FF", "malformed-key"],
    ["%C3", "malformed-key"],
    ["%C0%80", "malformed-key"],
    ["%ED%A0%80", "malformed-key"],
    ["grüße", "malformed-key"],
    ["a?b=c", "unexpected-query"],
    ["a?", "unexpected-query"],
    ["k".repeat(KEY_BYTES_MAX + 1), "key-too-long"],
    ["%C3%BC".repeat(KEY_BYTES_MAX / 2 + 1), "key-too-long"],
  ];
  for (const [path, slug] of refusedPaths) {
    it(`refuses ${JSON.stringify(path.slice(0, 40))} as ${slug}`, () => {
      expect(keyOf(urlOf(path))).toMatchObject({ ok: false, problem: { slug } });
    });
  }

  const detailOf = (path: string) => {
    const read = keyOf(urlOf(path));
    return read.ok ? undefined : read.problem.detail;
  };

  it.each([
    "ttl=60",
    "a=b&TTL=60",
    "ttlMs=1",
    "cacheTtl=1",
    "expiration_ttl=60",
    "expires_in=1",
    "max-age=60",
    "EX=60",
  ])("names Cache-Control first for the query %s, which looks like a lifetime", (query) =>
    expect(detailOf(`a?${query}`)).toMatch(/Cache-Control: max-age=.*%3F/),
  );

  it.each(["a?page=2", "a?bottle=1", "a?q=ttl", "a?export=1", "a&ttl=1?b"])(
    "only advises escaping for %s, whose query is no lifetime",
    (path) => expect(detailOf(path)).toBe('unexpected query; write "?" in a key as %3F'),
  );

  it("does not name Cache-Control for a lock, which would ignore it", () => {
    const problem = { detail: expect.not.stringContaining("Cache-Control") };
    expect(keyOf("https://cache.example/v1/locks/a?ttl=60")).toMatchObject({ ok: false, problem });
  });

  it("refuses a path without a key", () => {
    expect(keyOf("https://cache.example/v1/kv")).toMatchObject({ ok: false, problem: { slug: "malformed-key" } });
  });

  it("decodes any percent-encoded UTF-8 text", () => {
    const keys = fc.string({ unit: "grapheme", minLength: 1, maxLength: 60 });
    fc.assert(
      fc.property(keys, (key) => {
        expect(keyOf(urlOf(encodeURIComponent(key)))).toEqual({ ok: true, value: key });
      }),
    );
  });

  it("survives a URL parser and a proxy that merges and trims slashes", () => {
    const unit = fc.constantFrom(".", "..", "/", "\\", ",", "%2e", "a", " ", "\t", "\n", "\0", "?", "#");
    fc.assert(
      fc.property(fc.string({ unit, minLength: 1, maxLength: 5 }), (key) => {
        const { origin, pathname } = new URL(urlOf(encodeKey(key)));
        expect(keyOf(origin + pathname.replaceAll(/\/+/g, "/").replace(/\/$/, ""))).toEqual({ ok: true, value: key });
      }),
      { numRuns: scaled(1_000) },
    );
  });

  it("decodes any key, with or without a hash tag, however much of it is percent-encoded", () => {
    const keys = fc.string({
      unit: fc.constantFrom("a", "Z", "0", "/", "-", "ü", "🌒", " ", "?", "%", "#", "{", "}"),
      minLength: 1,
      maxLength: 20,
    });
    fc.assert(
      fc.property(keys, fc.infiniteStream(fc.boolean()), (key, isSpared) => {
        // Characters that a URL may contain can be left unescaped.
        const path = [...key]
          .map((char) => (/[a-zA-Z0-9/{}-]/.test(char) && isSpared.next().value ? char : encodeURIComponent(char)))
          .join("");
        expect(keyOf(urlOf(path))).toEqual({ ok: true, value: key });
      }),
    );
  });

  it("is within the limits or refused, for any text; parsing never throws", () => {
    const paths = fc.oneof(
      fc.string({ unit: "binary", maxLength: 30 }),
      fc.string({ unit: fc.constantFrom("%", "C", "3", "B", "C", "7", "D", "{", "}", "a", "/", "?"), maxLength: 30 }),
    );
    fc.assert(
      fc.property(paths, (path) => {
        const read = keyOf(urlOf(path));
        if (!read.ok) {
          expect(["malformed-key", "key-too-long", "unexpected-query"]).toContain(read.problem.slug);
          return;
        }
        expect(read.value.isWellFormed() && read.value !== "").toBe(true);
        expect(keyOf(urlOf(encodeURIComponent(read.value)))).toEqual(read);
      }),
      { numRuns: scaled(500) },
    );
  });

  it("counts bytes as UTF-8 does", () => {
    fc.assert(
      fc.property(fc.string({ unit: "grapheme" }), (text) => {
        expect(utf8Length(text)).toBe(new TextEncoder().encode(text).length);
      }),
    );
  });
});
