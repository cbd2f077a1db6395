// Pure. The file that `--all --json FILE` writes, and the merging of parts that ran at different times. Its keys are a
// stable interface: docs/understand/benchmarks.md explains them.

import type { Facts } from "../harness/environment.ts";
import { rounded } from "../harness/statistics.ts";
import { judge, type Verdict } from "../harness/targets.ts";
import type { PartResult, Size } from "./part.ts";
import { PARTS } from "./parts/index.ts";

export const BARS = PARTS.flatMap(({ bars = [] }) => bars);

/** The result of a part with its machine and versions, because parts may run at different times. */
export interface PartReport extends Facts, PartResult {
  readonly size: Size;
  readonly seconds: number;
  /** Wrong replies; 0 in a valid run. */
  readonly errors: number;
  readonly error_samples: readonly string[];
}

export type PartReports = Readonly<Record<string, PartReport>>;

export function verdictsOf(parts: PartReports): Verdict[] {
  return PARTS.flatMap(({ id, bars = [] }) => judge(bars, parts[id]?.findings ?? {}, `part "${id}" did not run`));
}

/** Whether every measured bar is met, every reply was right, and every part finished. */
export function isGood(parts: PartReports): boolean {
  return (
    verdictsOf(parts).every(({ state }) => state !== "missed") &&
    Object.values(parts).every(({ errors, failure }) => errors === 0 && failure === undefined)
  );
}

export function jsonOf(parts: PartReports): object {
  const bars = verdictsOf(parts).map(({ id, state, bound, unit, finding }) => {
    const found = "reason" in finding ? finding : { ...rounded(finding.value), note: finding.note };
    return [id, { state, ...bound, unit, ...found }];
  });
  return { bars: Object.fromEntries(bars), parts };
}

/** Parses the file of an earlier run. Throws if it is another kind of file. */
export function parseReports(text: string): PartReports {
  const { parts } = JSON.parse(text) as { parts?: PartReports };
  if (parts === undefined) throw new Error("not a file of `bench --all`: it has no parts");
  const found = Object.values(parts).flatMap(({ findings = {} }) => Object.keys(findings));
  assertBars(found);
  return parts;
}

/** Throws if there is no bar with one of these ids. */
export function assertBars(ids: readonly string[]): void {
  const strange = ids.find((id) => !BARS.some((bar) => bar.id === id));
  if (strange !== undefined) throw new Error(`there is no bar ${strange}`);
}
