// The table of `npm run bench -- site`. `--record` keeps the figures of each run in recorded.json, and writes the table into
// bench/README.md. So a part can be run again alone.

import { readFileSync, writeFileSync } from "node:fs";
import { percent } from "../world/comparison-report.ts";
import { markdown } from "../world/markdown.ts";
import { projectFile, withParts } from "../world/recording.ts";
import { PART_NAMES, PARTS, type PartName } from "./parts.ts";
import type { Figures } from "./seconds.ts";

export const PAGE = projectFile("bench/README.md");
const RECORDED = new URL("recorded.json", import.meta.url);

type Runs = Partial<Record<PartName, readonly Figures[]>>;
/** `before` is from the commit that the page names, and is never recorded again. */
type Recorded = Record<"before" | "now", Runs>;

/** Replaces the recorded runs of the parts in `measured`. */
export function recordSite(measured: Runs): void {
  const { before, now } = readRecorded();
  writeFileSync(RECORDED, `${JSON.stringify({ before, now: { ...now, ...measured } }, undefined, 2)}\n`);
  writeFileSync(PAGE, withRecordedSite(readFileSync(PAGE, "utf8")));
}

export function withRecordedSite(text: string): string {
  return withParts(text, "site", { site: siteTable }, readRecorded());
}

function readRecorded(): Recorded {
  return JSON.parse(readFileSync(RECORDED, "utf8"));
}

function siteTable(recorded: Recorded): string {
  const rows = PART_NAMES.flatMap((name) =>
    Object.entries(recorded).flatMap(([version, { [name]: runs }]) =>
      runs === undefined ? [] : [[PARTS[name].title, version, `${runs.length}`, ...worstCells(runs)]],
    ),
  );
  const figures = ["Failed", "Loads", "Bad seconds", "Last bad second", "Calls per request", "Median", "Shards"];
  return markdown(["Event", "Version", "Runs", ...figures], rows);
}

function worstCells(runs: readonly Figures[]): string[] {
  const worst = (name: keyof Figures) => Math.max(...runs.map((run) => run[name]));
  const early = worst("bad_seconds_before");
  return [
    percent(worst("failed_share")),
    `${worst("loads")}`,
    `${worst("bad_seconds")} of ${worst("seconds")}${early > 0 ? ` (${early})` : ""}`,
    `${worst("bad_until_seconds") || "–"}`,
    worst("calls_per_request").toFixed(2),
    `${worst("p50_ms")} ms`,
    `${worst("shards")}`,
  ];
}
