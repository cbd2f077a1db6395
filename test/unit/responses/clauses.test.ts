// Clauses of the RFCs that the table of rules.test.ts does not show, on the pure rules. Each has the case that the clause
// is about, and the nearest case that it is not about.

import { describe, expect, test } from "vitest";
import { deltaSeconds } from "../../../client/responses/rules/directives.ts";
import type { Fields, Head } from "../../../client/responses/rules/fields.ts";
import { directivesOf, mayReplaceFailure, mayReuse } from "../../../client/responses/rules/reuse.ts";
import { type Circumstances, judge, type Storable } from "../../../client/responses/rules/storing.ts";
import { isNotModified, merged, rangeOf } from "../../../client/responses/rules/validation.ts";

const NOW = "Thu, 01 Jan 2026 12:00:00 GMT";
const EARLIER = "Thu, 01 Jan 2026 11:00:00 GMT";
const LATER = "Thu, 01 Jan 2026 13:00:00 GMT";
const NOW_MS = Date.parse(NOW);

type Lines = Readonly<Record<string, string>>;

const fieldsOf = (lines: Lines): Fields => new Map(Object.entries(lines));
const head = (lines: Lines, status = 200): Head => ({ status, fields: fieldsOf(lines) });
const control = (directives: string, status = 200) => head({ "cache-control": directives }, status);

function judged(response: Head, changed: Partial<Circumstances> = {}): Storable | string {
  const usual = { policy: {}, tags: [], hasCredentials: false, requestMs: NOW_MS, responseMs: NOW_MS };
  return judge(response, { ...usual, ...changed });
}

function stored(response: Head, changed: Partial<Circumstances> = {}): Storable {
  const verdict = judged(response, changed);
  if (typeof verdict === "string") throw new Error(`not stored: ${verdict}`);
  return verdict;
}

const aged = (directives: string, ageSeconds: number) => ({ ...stored(control(directives)), ageSeconds });
const asking = (directives: string) => directivesOf(fieldsOf({ "cache-control": directives }));

describe("RFC 9111", () => {
  test("1.2.2: more seconds than 2^31 count as 2^31", () => {
    expect(["2147483647", "9".repeat(400)].map(deltaSeconds)).toEqual([2 ** 31 - 1, 2 ** 31]);
  });

  test("3.2: a 304 updates every field but those that describe the stored bytes", () => {
    const old = head({ "content-encoding": "gzip", a: "old", b: "kept" });
    const newer = head({ "content-encoding": "br", "content-length": "0", "content-range": "*", a: "new" }, 304);
    expect(merged(old, newer)).toEqual(head({ "content-encoding": "gzip", a: "new", b: "kept" }));
  });

  test.for<Record<string, string>>([{ "content-type": "text/css" }, {}])(
    "3.2: a 304 with a default type leaves %j as it is",
    (lines) => {
      expect(merged(head(lines), head({ "content-type": "text/html" }, 304))).toEqual(head(lines));
    },
  );

  test.for([
    ["public", true],
    ["s-maxage=60", true],
    ["must-revalidate", true],
    ["proxy-revalidate", false],
    ["immutable", false],
  ] as const)("3.5: with Authorization, %s allows storing: %s", ([directive, isStored]) => {
    expect(judged(control(`max-age=60, ${directive}`), { hasCredentials: true }) !== "authorization").toBe(isStored);
  });

  test("4.2.3: the time that the response took counts towards its age", () => {
    const response = head({ "cache-control": "max-age=60", age: "10" });
    expect(stored(response, { requestMs: NOW_MS - 7_000 }).ageSeconds).toBe(17);
  });

  test("4.3.2: `If-None-Match: *` matches any stored response that is a success", () => {
    const request = fieldsOf({ "if-none-match": "*" });
    expect([200, 301, 404].map((status) => isNotModified(request, head({}, status), NOW_MS))).toEqual([
      true,
      false,
      false,
    ]);
  });

  test("5.2: the case of a directive does not matter", () => {
    expect(stored(control("Max-Age=60")).lifetimeSeconds).toBe(60);
    expect(judged(control("max-age=60, PRIVATE"))).toBe("private");
  });

  test("5.2.2.3: must-understand forbids storing an unknown status", () => {
    expect(stored(control("max-age=60", 599)).status).toBe(599);
    expect(judged(control("max-age=60, no-store, must-understand", 599))).toBe("status");
  });

  test("5.2.2.4: no-cache with a field's name drops that field alone", () => {
    const { fields, lifetimeSeconds } = stored(head({ "cache-control": 'max-age=60, no-cache="A"', a: "1", b: "2" }));
    expect([fields.get("a"), fields.get("b"), lifetimeSeconds]).toEqual([undefined, "2", 60]);
  });

  test.for([
    ["max-age=60", true],
    ["max-age=60, must-revalidate", false],
    ["max-age=60, proxy-revalidate", false],
    ["s-maxage=60", false],
  ] as const)("5.2.2.2, 5.2.2.8, 5.2.2.10: a request may ask for a stale response with %s: %s", ([directives, may]) => {
    const stale = aged(directives, 70);
    expect(mayReuse(stale, asking("max-stale"), 0)).toBe(may);
    expect(mayReplaceFailure(stale, asking("stale-if-error=60"), 0)).toBe(may);
    expect(stale.ifDownSeconds > 0).toBe(may);
  });

  test("5.4: Pragma counts only without Cache-Control", () => {
    const isReused = (lines: Lines) => mayReuse(aged("max-age=60", 0), directivesOf(fieldsOf(lines)), 0);
    expect([isReused({ pragma: "no-cache" }), isReused({ pragma: "no-cache", "cache-control": "a" })]).toEqual([
      false,
      true,
    ]);
  });
});

describe("RFC 9110", () => {
  const range = (ifRange: string, lines: Lines) =>
    rangeOf(fieldsOf({ range: "bytes=1-2", "if-range": ifRange }), head(lines), 4);

  test("13.1.5: If-Range needs a strong validator", () => {
    expect(range(EARLIER, { "last-modified": EARLIER, date: NOW })).toEqual({ first: 1, last: 2 });
    expect(range(NOW, { "last-modified": NOW, date: NOW })).toBeUndefined();
    expect(range('W/"a"', { etag: 'W/"a"' })).toBeUndefined();
  });

  test("14.1: the case of a range's unit does not matter", () => {
    expect(rangeOf(fieldsOf({ range: "Bytes=1-2" }), head({}), 4)).toEqual({ first: 1, last: 2 });
  });
});

test.for([428, 429, 431, 511])("RFC 6585: a response with the status %i is never stored", (status) => {
  expect(judged(control("max-age=60, public", status))).toBe("status");
});

test("RFC 8246, 2.1: immutable has no effect on a stale response", () => {
  const isReused = (ageSeconds: number) => mayReuse(aged("max-age=60, immutable", ageSeconds), asking("max-age=0"), 30);
  expect([isReused(59), isReused(60)]).toEqual([true, false]);
});

describe("RFC 9213", () => {
  test("2.1: a directive that is false counts as absent", () => {
    expect(stored(head({ "cdn-cache-control": "max-age=60, no-store=?0" })).lifetimeSeconds).toBe(60);
    expect(judged(head({ "cdn-cache-control": "max-age=60, no-store=?1" }))).toBe("no-store");
  });

  test.for(["private", "no-cache"])("a targeted field does not share the fields that %s names", (name) => {
    const lines = { "cache-control": `${name}="X-User"`, "cdn-cache-control": "max-age=60", "x-user": "ada" };
    expect(stored(head(lines)).fields.has("x-user")).toBe(false);
  });

  test("a 304 keeps the stored targeted fields if its no-store loses to one of its own", () => {
    const newer = head({ "cache-control": "no-store", "cdn-cache-control": "max-age=5" }, 304);
    expect(stored(merged(head({ "cloudflare-cdn-cache-control": "max-age=60" }), newer)).lifetimeSeconds).toBe(60);
  });

  test("2.2: a targeted field replaces Expires", () => {
    expect(stored(head({ expires: LATER })).lifetimeSeconds).toBe(3_600);
    expect(judged(head({ expires: LATER, "cdn-cache-control": "public" }))).toBe("no-lifetime");
  });
});
