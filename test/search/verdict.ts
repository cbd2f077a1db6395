// Pure. Decides whether a night's searches have failed, and writes their summary. test/README.md, "The nightly search",
// has the rules.

import { z } from "zod";
import type { Checker } from "../deployment/simulation/violation.ts";

/** The share of the deployment seeds that may fail, if none of them breaks a strict rule. */
const TOLERATED_PERCENT = 1;

/** The rules of "a cache caches" that a wrong result breaks. Its other rules concern misses, loads, waits and limits. */
export const WRONG_RESULT_RULES: readonly string[] = [
  // The result is older than its bound, or has outlived its lifetime.
  "invalidated value",
  "replaced value",
  "expired value",
  "invalidated response",
  "expired response",
  // No bound allows the result.
  "value was not to be stored",
  "response was not to be reused",
  "response to a visitor's own address is reused",
  "wrong variant",
  "wrong body",
  // Nothing may expire early.
  "sliding lifetime ends while it is read",
];

/** Any other checker fails the night, so a new one is strict until it is listed here. */
const TOLERATED_CHECKERS: readonly string[] = ["containment", "convergence", "a cache caches"] satisfies Checker[];

/** The part of `--json` that both simulators share. Only the deployment has rules, and only the core has `uncovered`. */
const resultsSchema = z.object({
  runs: z.int(),
  failures: z.int(),
  violations: z.array(z.object({ seed: z.int(), checker: z.string(), rule: z.string().optional() })),
  uncovered: z.array(z.string()).default([]),
});
type Results = z.infer<typeof resultsSchema>;
type Violation = Results["violations"][number];

export interface Search {
  /** The number of seeds that the workflow has asked for. */
  readonly runs: number;
  /** The content of the result file. Undefined: there is no file. */
  readonly json: string | undefined;
}

export interface Verdict {
  /** Why the night has failed. Empty: it has passed. */
  readonly reasons: readonly string[];
  /** Markdown that lists every failing seed. */
  readonly summary: string;
}

interface Simulator {
  readonly title: string;
  readonly script: string;
  readonly isTolerated: (violation: Violation) => boolean;
}

const CORE: Simulator = { title: "Core", script: "sim", isTolerated: () => false };
const DEPLOYMENT: Simulator = {
  title: "Deployment",
  script: "sim:deployment",
  isTolerated: ({ checker, rule }) =>
    TOLERATED_CHECKERS.includes(checker) && rule !== undefined && !WRONG_RESULT_RULES.includes(rule),
};

export function verdictOf(core: Search, deployment: Search): Verdict {
  const parts = [judge(CORE, core), judge(DEPLOYMENT, deployment)];
  const reasons = parts.flatMap((part) => part.reasons);
  const head =
    reasons.length === 0
      ? ["# The search has passed"]
      : ["# The search has failed", reasons.map((reason) => `- ${reason}`).join("\n")];
  return { reasons, summary: [...head, ...parts.map(({ summary }) => summary)].join("\n\n") };
}

function judge(simulator: Simulator, search: Search): Verdict {
  const results = parse(search.json);
  const reasons =
    results === undefined
      ? ["the search has crashed or timed out, because its result file is missing or unreadable."]
      : reasonsOf(simulator, results, search.runs);
  const seeds =
    results === undefined ? "Only the log of this search has its failing seeds." : seedTable(simulator, results);
  return {
    reasons: reasons.map((reason) => `${simulator.title}: ${reason}`),
    summary: `## ${simulator.title}\n\n${seeds}`,
  };
}

function parse(json: string | undefined): Results | undefined {
  try {
    return resultsSchema.parse(JSON.parse(json ?? ""));
  } catch {
    return undefined;
  }
}

function reasonsOf({ isTolerated }: Simulator, results: Results, expectedRuns: number): string[] {
  const { runs, failures, violations, uncovered } = results;
  const failed = seedsOf(violations);
  const strict = seedsOf(violations.filter((violation) => !isTolerated(violation)));
  const others = failed.length - strict.length;
  const reasons: string[] = [];
  if (runs !== expectedRuns) reasons.push(`the result file has ${runs} of ${expectedRuns} seeds.`);
  if (failed.length !== failures) reasons.push(`the result file names ${failed.length} of ${failures} failing seeds.`);
  if (uncovered.length > 0) reasons.push(`no seed has covered: ${uncovered.join("; ")}.`);
  if (strict.length > 0) reasons.push(`these seeds break a strict rule: ${strict.join(", ")}.`);
  if (others * 100 > runs * TOLERATED_PERCENT) {
    reasons.push(`${others} of ${runs} seeds break other rules, which is more than ${TOLERATED_PERCENT}%.`);
  }
  return reasons;
}

function seedsOf(violations: readonly Violation[]): number[] {
  return [...new Set(violations.map(({ seed }) => seed))];
}

function seedTable({ script, isTolerated }: Simulator, { runs, failures, violations }: Results): string {
  const count = `${failures} of ${runs} seeds have failed.`;
  if (violations.length === 0) return count;
  const rows = violations.map((violation) => {
    const { seed, checker, rule } = violation;
    return `|${seed}|${checker}${rule === undefined ? "" : `: ${rule}`}|${isTolerated(violation) ? "no" : "**yes**"}|`;
  });
  const replay = `To replay one, run \`npm run ${script} -- --seed SEED\` at this commit.`;
  return [`${count} ${replay}`, "", "|Seed|Checker|Strict|", "|---|---|---|", ...rows].join("\n");
}
