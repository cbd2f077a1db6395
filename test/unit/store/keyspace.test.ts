import fc from "fast-check";
import { describe, expect, it } from "vitest";
import {
  ALL_NAMESPACES,
  compareKeys,
  isSystemKey,
  KEY_OVERHEAD_BYTES_MAX,
  NAMESPACE_CHARS_MAX,
  NAMESPACE_PATTERN,
  namespaceOf,
  parseKey,
  parsePartKey,
  partKey,
  storedKey,
  systemKey,
  userKey,
} from "../../../common/keys/keyspace.ts";
import { indexKeyOf, isInRange, rangeOf, storedKeyOf } from "../../../common/keys/listing.ts";
import { scaled } from "../../support/effort.ts";

const namespaces = fc.constantFrom("", "n", "ns", "my.name_space-1");
/** Marks and their neighbours, surrogates and their neighbours, and anything. */
const texts = fc
  .array(
    fc.oneof(
      fc.constantFrom(
        "\u0000",
        "\u0001",
        "\u0002",
        "\u0003",
        "a",
        "\ud7ff",
        "\ue000",
        "\uffff",
        "\u{10000}",
        "\u{10ffff}",
      ),
      fc.string({ unit: "binary", minLength: 1, maxLength: 1 }),
    ),
    { maxLength: 5 },
  )
  .map((characters) => characters.join(""));
const keys = texts.filter((text) => text !== "");

function utf8(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

describe("stored keys", () => {
  it("are split into namespace and key, and are unique for each pair", () => {
    fc.assert(
      fc.property(namespaces, keys, namespaces, keys, (namespace, key, otherNamespace, otherKey) => {
        const stored = storedKey(namespace, key);
        expect(userKey(stored)).toEqual({ namespace, key });
        expect(namespaceOf(stored)).toBe(namespace);
        expect(isSystemKey(stored)).toBe(false);
        expect(parseKey(stored)).toEqual({ kind: "value", namespace, key });
        const isSame = namespace === otherNamespace && key === otherKey;
        expect(storedKey(otherNamespace, otherKey) === stored).toBe(isSame);
      }),
    );
  });

  it("of the default namespace are the keys themselves, unless they start with a namespace marker", () => {
    expect(storedKey("", "greeting")).toBe("greeting");
    expect(storedKey("", "\u0002lock")).toBe("\u0001\u0001\u0002lock");
  });

  it("of locks and limits contain kind, namespace and name, and never equal a value's key", () => {
    fc.assert(
      fc.property(fc.constantFrom("lock" as const, "limit" as const), namespaces, keys, (kind, namespace, name) => {
        const stored = systemKey(kind, namespace, name);
        expect(isSystemKey(stored)).toBe(true);
        expect(parseKey(stored)).toEqual({ kind, namespace, key: name });
        expect(parsePartKey(stored)).toBeUndefined();
      }),
    );
  });

  it("of parts contain the value's key, the upload and the number of the part", () => {
    fc.assert(
      fc.property(namespaces, keys, fc.nat({ max: 15 }), (namespace, key, part) => {
        const owner = storedKey(namespace, key);
        const stored = partKey(owner, "u-1", part);
        expect(parsePartKey(stored)).toEqual({ key: owner, upload: "u-1", part });
        expect(isSystemKey(stored)).toBe(true);
        expect(parseKey(stored)).toBeUndefined();
        expect(parsePartKey(owner)).toBeUndefined();
      }),
    );
  });

  it("are longer than the user's by at most KEY_OVERHEAD_BYTES_MAX", () => {
    const namespace = "n".repeat(NAMESPACE_CHARS_MAX);
    expect(NAMESPACE_PATTERN.test(namespace)).toBe(true);
    const longest = [systemKey("limit", namespace, ""), systemKey("lock", namespace, ""), storedKey(namespace, "")];
    expect(Math.max(...longest.map((key) => utf8(key).length))).toBe(KEY_OVERHEAD_BYTES_MAX);
  });

  it.each([
    ["a namespace that does not end", "\u0001ns"],
    ["an unknown kind of own key", "\u0002cursor\u0001\u0001k"],
    ["an own key without a namespace", "\u0002lock\u0001k"],
    ["an own key of no kind", "\u0002\u0001\u0001k"],
    ["an own key that says it is a value", "\u0002value\u0001\u0001k"],
    ["a namespace that is no name", "\u0001Not A Name\u0001k"],
    ["half a surrogate pair where the namespace ends", "\u0001a\u{10000}"],
    ["an escaped key that needs no escaping", "\u0001\u0001k"],
  ])("are never %s", (_what, stored) => {
    expect(parseKey(stored)).toBeUndefined();
  });

  it.each(["", "A", "-a", "a-", "a b", "a/b", "ä", "a\n", "n".repeat(65)])("have no namespace named %j", (name) => {
    expect(NAMESPACE_PATTERN.test(name)).toBe(false);
  });
});

describe("compareKeys", () => {
  it("is the order of UTF-8 bytes", () => {
    fc.assert(
      fc.property(texts, texts, (left, right) => {
        expect(Math.sign(compareKeys(left, right))).toBe(Math.sign(Buffer.compare(utf8(left), utf8(right))));
      }),
      { numRuns: scaled(1_000) },
    );
  });

  it("sorts characters with surrogates after all others", () => {
    expect(compareKeys("\uffff", "\u{10000}")).toBeLessThan(0);
    expect("\uffff" < "\u{10000}").toBe(false);
  });
});

describe("the range of a listing", () => {
  const bounds = fc.record({ start: texts, end: texts }, { requiredKeys: [] });
  const compare = (left: string, right: string) => Buffer.compare(Buffer.from(left), Buffer.from(right));

  it("contains exactly the namespace's keys with the prefix, from start and before end", () => {
    const listings = fc.record({ namespace: namespaces, prefix: texts, bounds });
    fc.assert(
      fc.property(listings, namespaces, keys, fc.boolean(), ({ namespace, prefix, bounds }, other, rest, isInside) => {
        const key = isInside ? prefix + rest : rest;
        const stored = storedKey(isInside ? namespace : other, key);
        const { start = "", end } = bounds;
        const isBetween = compare(key, start) >= 0 && (end === undefined || compare(key, end) < 0);
        const isMember = namespaceOf(stored) === namespace && key.startsWith(prefix) && isBetween;
        expect(isInRange(indexKeyOf(stored), rangeOf({ namespace, prefix, ...bounds }))).toBe(isMember);
        expect(isInRange(indexKeyOf(stored), rangeOf({ namespace: ALL_NAMESPACES, prefix: "" }))).toBe(true);
        expect(storedKeyOf(indexKeyOf(stored))).toBe(stored);
      }),
      { numRuns: scaled(2_000) },
    );
  });

  it("is never widened by a position, so a forged cursor cannot leave the prefix of its token", () => {
    const positions = fc.tuple(namespaces, keys).map(([namespace, key]) => indexKeyOf(storedKey(namespace, key)));
    fc.assert(
      fc.property(namespaces, texts, positions, fc.boolean(), (namespace, prefix, position, reverse) => {
        const [whole, rest] = [rangeOf({ namespace, prefix }), rangeOf({ namespace, prefix, position, reverse })];
        expect(compareKeys(rest.from, whole.from)).toBeGreaterThanOrEqual(0);
        expect(compareKeys(rest.to, whole.to)).toBeLessThanOrEqual(0);
      }),
    );
  });

  it.each([
    ["a", "\u0001b"],
    ["a\ud7ff", "\u0001a\ue000"],
    ["a\uffff", "\u0001a\u{10000}"],
    ["a\u{10ffff}", "\u0001b"],
    ["\u{10ffff}\u{10ffff}", "\u0002"],
  ])("with the prefix %j ends at %j", (prefix, to) => {
    expect(rangeOf({ namespace: "", prefix })).toEqual({ from: `\u0001${prefix}`, to });
  });
});
