// Pure. Formats the required values (bars) and the results as Markdown for docs/understand/benchmarks/table.md. Columns
// are padded, so that the source is readable too.

import { table } from "../harness/statistics.ts";
import { barsTable, type Verdict } from "../harness/targets.ts";
import { assertBars, type PartReport, type PartReports, verdictsOf } from "./results.ts";

/**
 * What was tried to reach a required value, by the id of its bar. The texts are written by hand (tried.json), and shown
 * for missed bars.
 */
type Tried = Readonly<Record<string, string>>;

/** Returns the page. `plots`: names of the SVG files beside it. */
export function tableMarkdown(parts: PartReports, tried: Tried, plots: readonly string[]): string {
  assertBars(Object.keys(tried));
  const verdicts = verdictsOf(parts);
  const count = (state: Verdict["state"]) => verdicts.filter((verdict) => verdict.state === state).length;
  return [
    "# The bars",
    "",
    "Written by `npm run bench -- --all --plots docs/understand/benchmarks`. [Benchmarks](../benchmarks.md) says how it measures.",
    `${count("met")} bars are met, ${count("missed")} missed, ${count("not measured")} not measured.`,
    "",
    barsTable(verdicts, tried),
    "",
    "## Machine and versions",
    "",
    ...new Set(Object.values(parts).map(placeOf)),
    "",
    table([
      ["part", "seconds", "errors", "load before", "fsync ms", "commit", "command"],
      ...Object.entries(parts).map(([name, { machine, commit, command, seconds, errors, failure }]) => [
        failure === undefined ? name : `${name}: broke off, ${failure}`,
        ...[seconds, errors, machine.load_average, machine.fsync_ms].map(String),
        commit.slice(0, 12),
        `\`${command}\``,
      ]),
    ]),
    ...plots.flatMap((plot) => ["", `![${plot}](${plot}.svg)`]),
    "",
  ].join("\n");
}

/** Describes the machine and the versions of a part's run. */
function placeOf({ machine, versions }: PartReport): string {
  const { cpu, cores, memory_gib, kernel, filesystem } = machine;
  const programs = Object.entries(versions).map(([program, version]) => `${program} ${version}`);
  return `${cpu}, ${cores} cores, ${memory_gib} GiB, Linux ${kernel}, ${filesystem}; ${programs.join(", ")}.`;
}
