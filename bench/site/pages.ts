// The tables of `npm run bench -- site`. `--record` keeps the figures of each run in recorded.json, and writes the tables into
// the documentation. So a part can be run again alone.

import { readFileSync, writeFileSync } from "node:fs";
import { percent } from "../world/comparison-report.ts";
import { markdown } from "../world/markdown.ts";
import { projectFile, withParts } from "../world/recording.ts";
import { SESSION_SHARE, SESSION_WRITE_SHARE } from "./application.ts";
import { PART_NAMES, PARTS, type PartName, QUEUES_MS } from "./parts.ts";
import { pricesTable } from "./prices.ts";
import { PER_SECOND } from "./run.ts";
import type { Figures } from "./seconds.ts";
import { PRICE_SHARE, VIEW_SHARE } from "./shop.ts";

/** The tables of each page. */
const TABLES = {
  "docs/understand/benchmarks.md": { site: siteTable },
  "docs/pricing.md": { site: monthlyPrices },
};
type Page = keyof typeof TABLES;
export const PAGES = Object.keys(TABLES) as Page[];
const RECORDED = new URL("recorded.json", import.meta.url);

type Runs = Partial<Record<PartName, readonly (Figures & { readonly queue_ms: number })[]>>;

/** Replaces the recorded runs of the parts in `measured`. */
export function recordSite(measured: Runs): void {
  writeFileSync(RECORDED, `${JSON.stringify({ ...readRecorded(), ...measured }, undefined, 2)}\n`);
  for (const page of PAGES) writeFileSync(projectFile(page), withRecordedSite(page));
}

/** Returns the text of the page, with the recorded figures. */
export function withRecordedSite(page: Page): string {
  return withParts(readFileSync(projectFile(page), "utf8"), "site", TABLES[page], readRecorded());
}

function readRecorded(): Runs {
  return JSON.parse(readFileSync(RECORDED, "utf8"));
}

function monthlyPrices({ deploy_get = [], strong_get = [], shop_5000 = [] }: Runs): string {
  const writesPerSecond = PER_SECOND * SESSION_SHARE * SESSION_WRITE_SHARE;
  const shopWrites = PARTS.shop_5000.perSecond * (VIEW_SHARE + PRICE_SHARE);
  return pricesTable([
    { title: "With a bound of five seconds", runs: deploy_get, writesPerSecond },
    { title: "At `strong`", runs: strong_get, writesPerSecond },
    { title: "The shop", runs: shop_5000, writesPerSecond: shopWrites },
  ]);
}

function siteTable(recorded: Runs): string {
  const rows = PART_NAMES.flatMap((name) => {
    const [{ title }, runs] = [PARTS[name], recorded[name]];
    if (runs === undefined) return [];
    const worst = worstOf(runs);
    const failed = [QUEUES_MS.long, QUEUES_MS.short].map((queueMs) => {
      const some = runs.filter((run) => run.queue_ms === queueMs);
      return some.length === 0 ? "–" : percent(worstOf(some)("failed_share"));
    });
    const early = worst("bad_seconds_before");
    const bad = `${worst("bad_seconds")} of ${worst("seconds")}${early > 0 ? ` (${early})` : ""}`;
    const cells = [...failed, `${worst("loads")}`, bad, `${worst("bad_until_seconds") || "–"}`, `${worst("shards")}`];
    return [[title.charAt(0).toUpperCase() + title.slice(1), `${runs.length}`, ...cells]];
  });
  return markdown(
    ["Event", "Runs", "Failed, long queue", "Failed, short queue", "Loads", "Bad seconds", "Last bad second", "Shards"],
    rows,
  );
}

function worstOf(runs: readonly Figures[]): (name: keyof Figures) => number {
  return (name) => Math.max(...runs.map((run) => run[name]));
}
