// The tables of `npm run bench -- hits`. `--record` keeps the figures in recorded.json, and writes the tables into the
// documentation. So a part can be run again alone.

import { readFileSync, writeFileSync } from "node:fs";
import { percent } from "../world/comparison-report.ts";
import { markdown } from "../world/markdown.ts";
import { projectFile, withParts } from "../world/recording.ts";
import type { CrowdFigures } from "./overload.ts";
import type { ViralFigures } from "./viral.ts";
import type { ReadFigures, ZipfFigures } from "./zipf.ts";

const RECORDED = new URL("recorded.json", import.meta.url);

const CROWDS = {
  stampede: "`getOrSet` with a bound, 1,000 isolates",
  stampede_2000: "`getOrSet` with a bound, 2,000 isolates",
  stampede_all_relays: "The same, divided by 8 instead of 40",
  stampede_all_regions: "The same with isolates in all 11 regions",
  stampede_all_regions_and_relays: "The same in all regions, divided by 8",
  stampede_relay_down: "The same while a relay dies or freezes",
};

const SUDDEN = {
  sudden_ramp: "`getOrSet` of a new key, 2,000 isolates within 3 s",
  sudden: "`getOrSet` of a new key, 2,000 isolates at once",
  crowd_bounded: "`get` with a bound, 2,000 isolates",
  crowd: "Strong `get`, 2,000 isolates",
  five_keys: "Strong `get` of five keys, 400 isolates",
};

const STAMPEDES = {
  stampede_hard: "Hard purge, loader of 1 s, `getOrSet`",
  stampede_hard_hono: "Hard purge, loader of 1 s, Hono",
  stampede_soft: "Soft purge, `getOrSet`",
  stampede_soft_hono: "Soft purge, Hono",
  stampede_stale: "The page goes stale, loader of 1 s, `getOrSet`",
  stampede_stale_hono: "The page goes stale, loader of 1 s, Hono",
};

const STORED = {
  stored_400: "Strong, 400 isolates",
  stored_1000: "Strong, 1,000 isolates",
  stored_restart: "With a bound, 1,000 isolates, simultaneous restart",
  stored_rollout: "With a bound, 1,000 isolates, rollout over 3 s",
};

type CrowdName = keyof (typeof CROWDS & typeof SUDDEN & typeof STAMPEDES & typeof STORED);

type Recorded = Record<CrowdName, CrowdFigures> &
  Record<"zipf" | "zipf_minute" | "zipf_without_cache_api" | "sparse", ZipfFigures> &
  Record<"viral_strong" | "viral_bounded", ViralFigures> & { readonly strong_limit: Record<string, ViralFigures> };

/** Replaces the recorded figures of the parts in `measured`. */
export function recordHits(measured: object): void {
  writeFileSync(RECORDED, `${JSON.stringify({ ...readRecorded(), ...measured }, undefined, 2)}\n`);
  for (const page of PAGES) {
    const file = projectFile(page);
    writeFileSync(file, withRecordedHits(page, readFileSync(file, "utf8")));
  }
}

/** The tables of each page. */
const TABLES = {
  "docs/understand/benchmarks.md": {
    hits: hitsTable,
    viral: viralTable,
    sudden: (recorded: Recorded) => crowdsTable("Reads", SUDDEN, recorded),
  },
  "bench/README.md": {
    crowds: (recorded: Recorded) => crowdsTable("Reads", CROWDS, recorded),
    stampedes: (recorded: Recorded) => crowdsTable("Event and interface", STAMPEDES, recorded),
    stored: storedTable,
  },
};
type Page = keyof typeof TABLES;
export const PAGES = Object.keys(TABLES) as Page[];

export function withRecordedHits(page: Page, text: string): string {
  return withParts(text, "hits", TABLES[page], readRecorded());
}

function readRecorded(): Recorded {
  return JSON.parse(readFileSync(RECORDED, "utf8"));
}

function hitsTable({ zipf, zipf_minute, zipf_without_cache_api, sparse }: Recorded): string {
  const row = (traffic: string, store: string, { remote_share, mean_ms, stalest_ms }: ReadFigures) => [
    traffic,
    store,
    percent(1 - remote_share),
    `${Math.round(mean_ms)} ms`,
    `${(stalest_ms / 1_000).toFixed(1)} s`,
  ];
  return markdown(
    ["Traffic", "Store", "Local reads", "Mean time", "Stalest read"],
    [
      row("Steady", "Halo, bound of one second", zipf),
      row("Steady", "Halo, bound of one minute", zipf_minute),
      row("Steady", "Halo, one second, without the Cache API", zipf_without_cache_api),
      row("Steady", "Model of Workers KV", zipf.kv_model),
      row("Sparse", "Halo, bound of one second", sparse),
      row("Sparse", "Model of Workers KV", sparse.kv_model),
    ],
  );
}

function viralTable({ viral_strong, strong_limit, viral_bounded }: Recorded): string {
  const row = (reads: string, figures: ViralFigures) => [
    reads,
    figures.isolates.toLocaleString("en-US"),
    percent(figures.failed_share),
    `${figures.read_p50_ms} ms`,
    percent(figures.others_failed_share),
    `${figures.others_p50_ms} ms`,
  ];
  const strong = [viral_strong, ...Object.values(strong_limit)].map((figures) => row("Strong", figures));
  return markdown(
    ["Reads", "Isolates", "Failed", "Median read", "Failed, other keys", "Median, other keys"],
    [...strong, row("With `cacheTtl`", viral_bounded)],
  );
}

function crowdsTable(heading: string, titles: Partial<Record<CrowdName, string>>, recorded: Recorded): string {
  const rows = Object.entries(titles).map(([name, title]) => {
    const figures = recorded[name as CrowdName];
    return [
      title,
      percent(figures.failed_share),
      `${figures.loads || "–"}`,
      percent(figures.others_failed_share),
      `${figures.others_p90_ms} ms`,
      `${figures.recovery_seconds} s`,
    ];
  });
  return markdown([heading, "Failed", "Loads", "Failed, other keys", "p90, other keys", "Recovery"], rows);
}

function storedTable(recorded: Recorded): string {
  const rows = Object.entries(STORED).map(([name, title]) => {
    const { failed_share, loads, loads_median, load_share, others_p90_ms } = recorded[name as CrowdName];
    return [title, percent(failed_share), `${loads}`, `${loads_median}`, percent(load_share), `${others_p90_ms} ms`];
  });
  return markdown(["`getOrSet`", "Failed", "Loads", "Median loads", "Requests that load", "p90, other keys"], rows);
}
