import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { PAGES, withRecordedSite } from "../../../bench/site/pages.ts";
import { figuresOf, Second } from "../../../bench/site/seconds.ts";
import { projectFile } from "../../../bench/world/recording.ts";

type Count = "slow" | "failed" | "late" | "loads" | "edgeCalls" | "realCalls";

/** A second with 20 requests. */
function second({ slow = 0, failed = 0, late = 0, ...counts }: Partial<Record<Count, number>> = {}) {
  const made = Object.assign(new Second(), counts);
  for (let at = 0; at < 20; at++) made.noteRequest(at >= 20 - late ? 5_001 : at < slow ? 1_001 : 1_000, at < failed);
  return made;
}

it.each([
  ["one request fails", true, second({ failed: 1 })],
  ["a stored value is loaded", true, second({ loads: 1 })],
  ["a tenth of the requests take over a second", true, second({ slow: 2 })],
  ["fewer take that long", false, second({ slow: 1 })],
  ["no request begins", false, new Second()],
])("judges a second in which %s as bad: %s", (_, isBad, given) => {
  expect(given.isBad).toBe(isBad);
});

it("counts from the event's start to the end of the last bad second, and keeps the warm-up apart", () => {
  const warmUp = [second({ failed: 5, loads: 5, edgeCalls: 5 })];
  const seconds = [second({ failed: 8 }), second({ edgeCalls: 40 }), second({ loads: 2 }), second()];
  expect(figuresOf({ warmUp, seconds, scale: 1, relayScale: 1 })).toMatchObject({
    failed_share: 0.1,
    failed_until_seconds: 1,
    loads: 2,
    bad_seconds: 2,
    bad_until_seconds: 3,
    calls_per_request: 0.5,
    bad_seconds_before: 1,
  });
});

it("counts a late request as lost, and scales goodput and calls up", () => {
  const seconds = [second({ failed: 2, late: 3, realCalls: 600 }), second({ realCalls: 200 })];
  expect(figuresOf({ warmUp: [], seconds, scale: 10, relayScale: 1, peakSeconds: 1 })).toMatchObject({
    failed_share: 2 / 40,
    lost_share: 5 / 40,
    goodput: 150,
    steady_calls_per_request: 2,
  });
});

it.each(PAGES)("has the recorded figures in %s", (page) => {
  expect(readFileSync(projectFile(page), "utf8")).toBe(withRecordedSite(page));
});
