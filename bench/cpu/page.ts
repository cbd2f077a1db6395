// `npm run bench -- cpu --record` keeps the figures in recorded.json, and writes them into the documentation.

import { readFileSync, writeFileSync } from "node:fs";
import { markdown } from "../world/markdown.ts";
import { projectFile, withParts } from "../world/recording.ts";
import { ALL_CALLS, CALLS, type Figures, type Times } from "./figures.ts";

export const PAGE = projectFile("docs/use/footprint.md");
const RECORDED = new URL("recorded.json", import.meta.url);

export function readRecorded(): Figures {
  return JSON.parse(readFileSync(RECORDED, "utf8"));
}

export function recordCpu(figures: Figures): void {
  writeFileSync(RECORDED, `${JSON.stringify(figures, undefined, 2)}\n`);
  writeFileSync(PAGE, withFigures(readFileSync(PAGE, "utf8"), figures));
}

export function withFigures(text: string, figures: Figures): string {
  // Replaces two cells of the overview table by pattern. The table has other rows too, and a marker comment for
  // `withParts` would end it.
  const overview = text
    .replace(/(?<=^\|\[CPU time to start\][^|]*\|)[^|]*/m, `About ${shown(figures.cold_ms.halo?.startup)}`)
    .replace(
      /(?<=^\|\[CPU time of a request\][^|]*\|)[^|]*/m,
      `About ${shown(figures.cold_ms.halo?.early)} with one strong read`,
    );
  return withParts(overview, "cpu", { times: timesText }, figures);
}

export function timesText({ processor, cold_ms, worker_ms }: Figures): string {
  const stores = ["With Halo", "With one plain Durable Object"];
  const stages = [
    rowOf("Its start", cold_ms, "startup"),
    rowOf("Its first request, with one strong hit of `getOrSet`", cold_ms, "first"),
    rowOf("Each of its requests 11 to 40, with the same call", cold_ms, "early"),
  ];
  const calls = ALL_CALLS.map((call) => rowOf(CALLS[call].title, worker_ms, call));
  return [
    markdown(["A new isolate", ...stores], stages),
    markdown(["One more call in a busy isolate", ...stores], calls),
    `The figures are medians from local workerd, on this processor: ${processor}.`,
  ].join("\n\n");
}

function rowOf<Name extends string>(title: string, { halo, plain }: Times<Name>, name: Name): string[] {
  return [title, shown(halo?.[name]), shown(plain?.[name])];
}

function shown(ms: number | undefined): string {
  return ms === undefined ? "–" : `${Number(ms.toPrecision(2))} ms`;
}
