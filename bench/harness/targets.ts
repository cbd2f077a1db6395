// Pure. A bar is the value that a measured figure must reach. This module judges each bar: it is met, missed or, with a
// reason, not measured.

import { type Spread, spread, table } from "./statistics.ts";

/** The required value: the median must be at least `least`, or at most `most`. */
type Bound = { readonly least: number; readonly most?: never } | { readonly most: number; readonly least?: never };

export interface Bar {
  /** Name in the JSON. */
  readonly id: string;
  readonly title: string;
  readonly bound: Bound;
  readonly unit: "×" | "ms" | "rows" | "kB" | "";
}

export function bar(id: string, title: string, bound: Bound, unit: Bar["unit"] = "×"): Bar {
  return { id, title, bound, unit };
}

/** The measured value with a note for readers, or the reason why there is none. */
export type Finding = { readonly value: Spread; readonly note?: string | undefined } | { readonly reason: string };
/** Findings by the id of their bar. */
export type Findings = Readonly<Record<string, Finding>>;

/** The finding of a single measurement. */
export function found(value: number, note?: string): Finding {
  return { value: spread([value]), note };
}

export interface Verdict extends Bar {
  readonly finding: Finding;
  readonly state: "met" | "missed" | "not measured";
}

/** Judges each bar by its finding. `absence`: the reason to give for a bar without a finding. */
export function judge(bars: readonly Bar[], findings: Findings, absence = "did not run"): Verdict[] {
  return bars.map((bar) => {
    const finding = findings[bar.id] ?? { reason: absence };
    return { ...bar, finding, state: stateOf(bar.bound, finding) };
  });
}

function stateOf({ least, most }: Bound, finding: Finding): Verdict["state"] {
  // NaN means that a part of the figure was not measured.
  if ("reason" in finding || Number.isNaN(finding.value.median)) return "not measured";
  const { median } = finding.value;
  return median >= (least ?? median) && median <= (most ?? median) ? "met" : "missed";
}

/** Returns the cells of a table row: state, title, measured figure, required value and note. */
export function verdictLine({ state, title, finding, bound, unit }: Verdict): readonly string[] {
  const asked = bound.least === undefined ? `at most ${bound.most}` : `at least ${bound.least}`;
  if ("reason" in finding) return [state, title, "", asked, finding.reason];
  const { median, min, max } = finding.value;
  const shown = min === max ? number(median) : `${number(median)} (${number(min)}–${number(max)})`;
  return [state, title, `${shown} ${unit}`.trim(), asked, finding.note ?? ""];
}

/** Formats verdicts as Markdown. `tried`: what was tried for missed bars, by their ids. Absent: no such column. */
export function barsTable(verdicts: readonly Verdict[], tried?: Readonly<Record<string, string>>): string {
  const rows = verdicts.map((verdict) => {
    const [state = "", title = "", figure = "", asked = "", note = ""] = verdictLine(verdict);
    if (state !== "missed") return [title, asked, figure, state, note, ""];
    return [title, asked, figure, "**missed**", note, tried?.[verdict.id] ?? ""];
  });
  const all = [["bar", "asked for", "found", "", "note", "what was tried"], ...rows];
  return table(tried === undefined ? all.map((row) => row.slice(0, -1)) : all);
}

function number(value: number): string {
  return Math.abs(value) >= 100 || Number.isInteger(value) ? value.toFixed(0) : value.toFixed(2);
}
