// `npm run bench -- world --record`: keeps the figures of the comparison in recorded.json, and writes them into the
// documentation. The file lets one section run again alone, even if a table needs the figures of several sections.

import { readFileSync, writeFileSync } from "node:fs";
import { availabilityPlot } from "./availability-plot.ts";
import { type Comparison, comparisonPlot, PAGE_PARTS } from "./comparison-report.ts";

const RECORDED = new URL("recorded.json", import.meta.url);
const PLOT = "bench/plain-object.svg";
const README_PLOT = "docs/understand/availability.svg";

export function projectFile(name: string): URL {
  return new URL(`../../${name}`, import.meta.url);
}

export function readRecorded(): Comparison {
  return JSON.parse(readFileSync(RECORDED, "utf8"));
}

/** Replaces the recorded figures of the sections in `measured`. */
export function recordComparison(measured: Partial<Comparison>): void {
  const comparison = { ...readRecorded(), ...measured };
  writeFileSync(RECORDED, `${JSON.stringify(comparison, undefined, 2)}\n`);
  writeFileSync(projectFile(PLOT), comparisonPlot(comparison));
  writeFileSync(projectFile(README_PLOT), availabilityPlot(comparison));
  for (const page of Object.keys(PAGE_PARTS)) {
    writeFileSync(projectFile(page), withFigures(page, readFileSync(projectFile(page), "utf8"), comparison));
  }
}

export function withFigures(page: string, text: string, comparison: Comparison): string {
  return withParts(text, "world", PAGE_PARTS[page] ?? {}, comparison);
}

/** Replaces the parts of a page's text that are marked as written by `command`. Throws if a mark is missing. */
export function withParts<Figures>(
  text: string,
  command: string,
  parts: Readonly<Record<string, (figures: Figures) => string>>,
  figures: Figures,
): string {
  return Object.entries(parts).reduce((before, [name, textOf]) => {
    const [begin, end] = [`<!-- ${name}: written by npm run bench -- ${command} --record -->`, `<!-- ${name}: end -->`];
    const [head, rest] = before.split(begin);
    const tail = rest?.split(end)[1];
    if (tail === undefined) throw new Error(`the page has no place for "${name}"`);
    return `${head}${begin}\n\n${textOf(figures)}\n\n${end}${tail}`;
  }, text);
}
