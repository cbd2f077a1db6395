// The table of `npm run bench -- cluster`. `--record` keeps the figures in recorded.json, and writes the table into the
// documentation.

import { readFileSync, writeFileSync } from "node:fs";
import { writeJson } from "../harness/command.ts";
import type { Machine } from "../harness/environment.ts";
import { spread } from "../harness/statistics.ts";
import { markdown } from "../world/markdown.ts";
import { projectFile, withParts } from "../world/recording.ts";
import type { Figures } from "./figures.ts";
import type { Programs } from "./programs.ts";
import { STORES, TITLES } from "./stores.ts";

export const PAGE = projectFile("docs/understand/benchmarks.md");
const RECORDED = `${import.meta.dirname}/recorded.json`;

export interface Recorded {
  readonly machine: Machine;
  readonly versions: Programs["versions"];
  readonly stores: Figures;
}

export function recordCluster(recorded: Recorded): void {
  writeJson(RECORDED, recorded);
  writeFileSync(PAGE, withRecordedCluster(readFileSync(PAGE, "utf8")));
}

export function withRecordedCluster(text: string): string {
  return withParts(text, "cluster", { cluster: section }, JSON.parse(readFileSync(RECORDED, "utf8")));
}

export const HEAD = ["Store", "Median pause", "Longest pause", "Acknowledged writes", "Lost", "Linearizable"];

export function rowsOf(figures: Figures): string[][] {
  return STORES.map((store) => {
    const { pauses_ms, acknowledged_writes, lost_writes, problems, violations } = figures[store];
    const { median, max } = spread(pauses_ms);
    const isGood = acknowledged_writes > 0 && problems.length === 0;
    const otherwise = violations.length > 0 ? "no" : "not shown";
    const counts = [acknowledged_writes, lost_writes].map((count) => count.toLocaleString("en-US"));
    return [TITLES[store], seconds(median), seconds(max), ...counts, isGood ? "yes" : otherwise];
  });
}

export function seconds(ms: number): string {
  return Number.isFinite(ms) ? `${(ms / 1_000).toFixed(1)} s` : "not measured";
}

function section({ machine, versions, stores }: Recorded): string {
  const programs = `workerd ${versions.workerd} and SeaweedFS ${versions.seaweedfs}`;
  const source = `These figures come from ${stores.apart.pauses_ms.length} kills on one machine with ${machine.cores} cores, with ${programs}.`;
  return `${markdown(HEAD, rowsOf(stores))}\n\n${source}`;
}
