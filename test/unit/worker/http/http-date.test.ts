import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { formatHttpDate, parseHttpDateMs } from "../../../../common/http/http-date.ts";
import { scaled } from "../../../support/effort.ts";

const NOW_MS = Date.UTC(2026, 11, 18, 12);
const parse = (text: string, nowMs = NOW_MS) => {
  const ms = parseHttpDateMs(text, nowMs);
  return ms === undefined ? undefined : new Date(ms).toISOString();
};

describe("an HTTP date", () => {
  test.each([
    ["Sun, 06 Nov 1994 08:49:37 GMT", "1994-11-06T08:49:37.000Z"],
    ["Sunday, 06-Nov-94 08:49:37 GMT", "1994-11-06T08:49:37.000Z"],
    ["Sun Nov  6 08:49:37 1994", "1994-11-06T08:49:37.000Z"],
    ["Sun Nov 16 08:49:37 1994", "1994-11-16T08:49:37.000Z"],
    ["Thu, 29 Feb 2024 23:59:60 GMT", "2024-03-01T00:00:00.000Z"],
    ["Thu, 01 Jan 1959 00:00:00 GMT", "1959-01-01T00:00:00.000Z"],
    ["Fri, 31 Dec 9999 23:59:59 GMT", "9999-12-31T23:59:59.000Z"],
  ])("%s is %s", (text, iso) => expect(parse(text)).toBe(iso));

  test.each([
    "",
    "0",
    "784111777",
    "2033-11-06T08:49:37Z",
    "Sun, 6 Nov 1994 08:49:37 GMT",
    "sun, 06 nov 1994 08:49:37 gmt",
    "Sun, 06 Nov 1994 08:49:37 UTC",
    "Sun, 06 Nov 1994 08:49:37 +0000",
    "Sun, 06 Nov 94 08:49:37 GMT",
    "Sunday, 06-Nov-1994 08:49:37 GMT",
    "Thu, 29 Feb 2023 00:00:00 GMT",
    "Thu, 31 Apr 2023 00:00:00 GMT",
    "Thu, 00 Apr 2023 00:00:00 GMT",
    "Sun, 06 Nov 1994 24:00:00 GMT",
    "Sun, 06 Nov 1994 08:60:00 GMT",
    "Sun, 06 Nov 1994 08:49:37 GMT, Sun, 06 Nov 1994 08:49:37 GMT",
  ])("is not %j", (text) => expect(parse(text)).toBeUndefined());

  test("with a two-digit year is at most 50 years in the future, or else in the latest such year of the past", () => {
    const years = (nowMs: number, ...texts: string[]) => texts.map((text) => parse(text, nowMs)?.slice(0, 10));
    expect(
      years(
        NOW_MS,
        "Friday, 18-Dec-76 12:00:00 GMT",
        "Friday, 18-Dec-76 12:00:01 GMT",
        "Friday, 01-Jan-77 00:00:00 GMT",
        "Friday, 01-Jan-27 00:00:00 GMT",
        "Friday, 31-Dec-99 00:00:00 GMT",
        "Friday, 01-Jan-00 00:00:00 GMT",
      ),
    ).toEqual(["2076-12-18", "1976-12-18", "1977-01-01", "2027-01-01", "1999-12-31", "2000-01-01"]);
    expect(years(Date.UTC(2060, 0, 1), "Friday, 01-Jan-10 00:00:00 GMT", "Friday, 02-Jan-10 00:00:00 GMT")).toEqual([
      "2110-01-01",
      "2010-01-02",
    ]);
  });

  test("is formatted as JavaScript formats it, and parses back to the same second", () => {
    const times = fc.integer({ min: Date.UTC(1600, 0, 1), max: Date.UTC(9999, 11, 31) });
    fc.assert(
      fc.property(times, (ms) => {
        const text = formatHttpDate(ms);
        expect(text).toBe(new Date(ms).toUTCString());
        expect(parseHttpDateMs(text, NOW_MS)).toBe(Math.floor(ms / 1_000) * 1_000);
      }),
      { numRuns: scaled(1_000) },
    );
  });
});
