// The tables of `npm run bench -- site`. `--record` keeps the figures of each run in recorded.json, and writes the tables into
// the documentation. So a part can be run again alone.

import { readFileSync, writeFileSync } from "node:fs";
import { percent } from "../world/comparison-report.ts";
import { markdown } from "../world/markdown.ts";
import { projectFile, withParts } from "../world/recording.ts";
import { PART_NAMES, PARTS, type PartName, QUEUES_MS } from "./parts.ts";
import { pricesTable } from "./prices.ts";
import type { Figures } from "./seconds.ts";

/** The tables of each page. */
const TABLES = {
  "bench/README.md": { site: siteTable },
  "docs/understand/benchmarks.md": { site: summaryTable },
  "docs/pricing.md": {
    site: ({ now }: Recorded) =>
      pricesTable({ "With a bound of five seconds": now.deploy_get ?? [], "At `strong`": now.strong_get ?? [] }),
  },
};
type Page = keyof typeof TABLES;
export const PAGES = Object.keys(TABLES) as Page[];
const RECORDED = new URL("recorded.json", import.meta.url);

type Runs = Partial<Record<PartName, readonly (Figures & { readonly queue_ms: number })[]>>;
/** `before` is from the commit that the page names, and is never recorded again. */
type Recorded = Record<"before" | "now", Runs>;

/** Replaces the recorded runs of the parts in `measured`. */
export function recordSite(measured: Runs): void {
  const { before, now } = readRecorded();
  writeFileSync(RECORDED, `${JSON.stringify({ before, now: { ...now, ...measured } }, undefined, 2)}\n`);
  for (const page of PAGES) writeFileSync(projectFile(page), withRecordedSite(page));
}

/** Returns the text of the page, with the recorded figures. */
export function withRecordedSite(page: Page): string {
  return withParts(readFileSync(projectFile(page), "utf8"), "site", TABLES[page], readRecorded());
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

function summaryTable({ now }: Recorded): string {
  const rows = PART_NAMES.flatMap((name) => {
    const [{ title }, runs] = [PARTS[name], now[name]];
    if (runs === undefined) return [];
    const worst = worstOf(runs);
    const failed = [QUEUES_MS.long, QUEUES_MS.short].map((queueMs) => {
      const some = runs.filter((run) => run.queue_ms === queueMs);
      return some.length === 0 ? "–" : percent(worstOf(some)("failed_share"));
    });
    const cells = [...failed, `${worst("loads")}`, `${worst("bad_until_seconds") || "–"}`];
    return [[title.charAt(0).toUpperCase() + title.slice(1), ...cells, `${worst("seconds")}`]];
  });
  return markdown(
    ["Event", "Failed, long queue", "Failed, short queue", "Loads", "Last bad second", "Seconds measured"],
    rows,
  );
}

function worstOf(runs: readonly Figures[]): (name: keyof Figures) => number {
  return (name) => Math.max(...runs.map((run) => run[name]));
}

function worstCells(runs: readonly Figures[]): string[] {
  const worst = worstOf(runs);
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
