// `npm run bench -- --all`: measures every claim of Halo about speed, size and cost in one command, part by part.
// Prints each required value (bar) with the measured one. Starts a part only if the remaining time is enough.

import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { amount, command, DIR, flag, selected, text, whole, writeJson } from "../harness/command.ts";
import { assertRealDisk, factsOf } from "../harness/environment.ts";
import { onStage, type Stage } from "../harness/stage.ts";
import { align } from "../harness/statistics.ts";
import { verdictLine } from "../harness/targets.ts";
import type { Part, PartResult, Size } from "./part.ts";
import { PARTS } from "./parts/index.ts";
import { plots } from "./plots.ts";
import { isGood, jsonOf, type PartReport, type PartReports, parseReports, verdictsOf } from "./results.ts";
import { tableMarkdown } from "./table.ts";
import tried from "./tried.json" with { type: "json" };

const FULL: Size = {
  ...{ rounds: 3, seconds: 2.5, warmupSeconds: 0.5 },
  ...{ soakSeconds: 35, kills: 10, records: 5_000, manyKeys: 200_000, bisections: 3, wakes: 3 },
};
/** Runs every part briefly to show that it works. The figures are meaningless. */
const SMOKE: Size = {
  ...{ rounds: 1, seconds: 1, warmupSeconds: 0.2 },
  ...{ soakSeconds: 5, kills: 1, records: 200, manyKeys: 20_000, bisections: 1, wakes: 1 },
};
const MS_PER_MINUTE = 60_000;

export const OPTIONS = {
  only: text("A,B", `only these parts: ${PARTS.map(({ id }) => id).join(", ")}`),
  json: text("FILE", "write the results there; parts that ran before and not now are kept"),
  plots: text("DIR", "write the table of the bars there, as Markdown, and draw the results as SVG"),
  minutes: amount(25, "start a part only if it can end within this time"),
  rounds: whole(undefined, `rounds of each comparison (default ${FULL.rounds})`),
  seconds: amount(undefined, `seconds of each measurement (default ${FULL.seconds})`),
  soakSeconds: amount(undefined, `seconds of the long run (default ${FULL.soakSeconds}; the bar asks for 600)`),
  kills: whole(undefined, `kills of the leading machine (default ${FULL.kills}; the bar asks for 50)`),
  manyKeys: whole(undefined, `keys that are compared with 10,000 (default ${FULL.manyKeys}; the bar asks for 1000000)`),
  smoke: flag("run everything briefly, to show that it works: the figures mean nothing"),
  dir: DIR,
};

export const all = command("--all", OPTIONS, async ({ only, json, plots, minutes, smoke, dir, ...given }) => {
  const chosen = selected(PARTS, only?.split(","), "--only");
  const size = sizeOf(smoke, given);
  return await onStage(dir, async (stage) => {
    assertRealDisk(factsOf(stage.directory).machine);
    if (json !== undefined) mkdirSync(path.dirname(json), { recursive: true });
    let parts = json !== undefined && existsSync(json) ? parseReports(readFileSync(json, "utf8")) : {};
    const deadlineMs = performance.now() + minutes * MS_PER_MINUTE;
    for (const part of chosen) {
      if (stage.isClosed) break;
      const report = await runPart(part, stage, size, deadlineMs);
      if (report !== undefined) parts = { ...parts, [part.id]: report };
      writeJson(json, jsonOf(parts));
    }
    if (plots !== undefined) draw(plots, parts);
    console.log(`\n${align(verdictsOf(parts).map(verdictLine))}`);
    for (const sample of stage.errorSamples) console.log(`  wrong: ${sample}`);
    return isGood(parts) ? 0 : 1;
  });
});

/** Returns how much to measure. `given`: sizes from the command line, which override the defaults. */
export function sizeOf(isSmoke: boolean, given: { readonly [Name in keyof Size]?: number | undefined }): Size {
  const named = Object.entries(given).filter(([, value]) => value !== undefined);
  return { ...(isSmoke ? SMOKE : FULL), ...Object.fromEntries(named) };
}

/** Runs the part. Resolves with undefined, and leaves the part out, if the remaining time is too short. */
async function runPart(part: Part, stage: Stage, size: Size, deadlineMs: number): Promise<PartReport | undefined> {
  const leftSeconds = (deadlineMs - performance.now()) / 1_000;
  const estimate = Math.round(part.estimate(size));
  if (leftSeconds < estimate) {
    console.error(`${part.id}: left out, it takes ${estimate} s and ${Math.round(leftSeconds)} are left`);
    return undefined;
  }
  console.error(`${part.id}: ${part.title}, about ${estimate} s`);
  const facts = factsOf(stage.directory);
  const startMs = performance.now();
  const [errorsBefore, samplesBefore] = [stage.errors, stage.errorSamples.length];
  const result = await part.run(stage, size).catch((error: unknown) => failed(part, error));
  await stage.endAllButShared();
  return {
    ...result,
    ...facts,
    size,
    seconds: Math.round((performance.now() - startMs) / 1_000),
    errors: stage.errors - errorsBefore,
    error_samples: stage.errorSamples.slice(samplesBefore),
  };
}

/** Returns the result of a part that failed, for instance on a busy machine. The other parts keep their results. */
function failed({ id, bars = [] }: Part, error: unknown): PartResult {
  const failure = error instanceof Error ? error.message : String(error);
  console.error(`${id} broke off:`, error);
  const findings = Object.fromEntries(bars.map(({ id }) => [id, { reason: `broke off: ${failure}` }]));
  return { failure, figures: {}, findings };
}

function draw(directory: string, parts: PartReports): void {
  mkdirSync(directory, { recursive: true });
  const drawn = plots(parts);
  for (const [name, svg] of Object.entries(drawn)) writeFileSync(path.join(directory, `${name}.svg`), svg);
  writeFileSync(path.join(directory, "table.md"), tableMarkdown(parts, tried, Object.keys(drawn)));
}
