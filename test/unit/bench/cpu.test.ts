import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { verdictsOf } from "../../../bench/cpu/figures.ts";
import { PAGE, readRecorded, withFigures } from "../../../bench/cpu/page.ts";
import { withResults } from "../../../bench/harness/report.ts";
import { projectFile } from "../../../bench/world/recording.ts";

it("has the recorded times in the documentation", () => {
  const text = readFileSync(PAGE, "utf8");
  expect(text).toBe(withFigures(text, readRecorded()));
});

it("generates every time on the page, except the free plan's limit", () => {
  const nothing = { processor: "", total_ms: {}, worker_ms: {}, cold_ms: {} };
  const times = withFigures(readFileSync(PAGE, "utf8"), nothing).match(/[\d.]+ [mµ]s\b/g);
  expect(new Set(times)).toEqual(new Set(["10 ms"]));
});

it("has the recorded ratios in the table of results", () => {
  const text = readFileSync(projectFile("bench/README.md"), "utf8");
  expect(text).toBe(withResults(text, "cpu", verdictsOf(readRecorded())));
});
