// When the search workflow fails, and what its summary says.

import { readFileSync } from "node:fs";
import { describe, expect, test } from "vitest";
import { type Search, verdictOf, WRONG_RESULT_RULES } from "../search/verdict.ts";

interface Violation {
  readonly seed: number;
  readonly checker: string;
  readonly rule?: string;
}

const RUNS = 1_000;

function search(violations: readonly Violation[] = [], fields: object = {}): Search {
  const failures = new Set(violations.map(({ seed }) => seed)).size;
  return { runs: RUNS, json: JSON.stringify({ runs: RUNS, failures, violations, ...fields }) };
}

const slow = (seeds: number) =>
  Array.from({ length: seeds }, (_, seed) => ({ seed, checker: "containment", rule: "slow recovery" }));
const reasonsFor = (violations: readonly Violation[]) => verdictOf(search(), search(violations)).reasons;

test("a night without failures passes", () => {
  expect(verdictOf(search(), search())).toEqual({ reasons: [], summary: expect.stringContaining("has passed") });
});

test("one seed of the core fails the night, whatever its checker", () => {
  expect(verdictOf(search(slow(1)), search()).reasons).toEqual(["Core: these seeds break a strict rule: 0."]);
});

test("a path that the core's search has never reached fails the night", () => {
  const { reasons } = verdictOf(search([], { uncovered: ["snapshot"] }), search());
  expect(reasons).toEqual(["Core: no seed has covered: snapshot."]);
});

describe("one deployment seed", () => {
  test.each([
    ["safety", "read exceeds its bound"],
    ["true errors", "internal error"],
    ["a cache caches", "invalidated value"],
    ["a cache caches", "replaced value"],
    ["a cache caches", "expired value"],
    ["a cache caches", "invalidated response"],
    ["a cache caches", "expired response"],
    ["a cache caches", "wrong variant"],
    ["simulation", "run threw"],
    ["simulation", "undecided history"],
    ["a new checker", "any rule"],
  ])("fails the night for %s: %s, also after a tolerated failure", (checker, rule) => {
    const reasons = reasonsFor([...slow(1), { seed: 0, checker, rule }]);
    expect(reasons).toEqual(["Deployment: these seeds break a strict rule: 0."]);
  });

  test.each([
    ["containment", "healthy call fails"],
    ["convergence", "never idle"],
    ["a cache caches", "second load"],
  ])("is tolerated for %s: %s", (checker, rule) => {
    expect(reasonsFor([{ seed: 7, checker, rule }])).toEqual([]);
  });
});

test("1% of the deployment seeds may fail otherwise, and a seed counts once", () => {
  expect(reasonsFor([...slow(10), { seed: 0, checker: "convergence", rule: "never idle" }])).toEqual([]);
  expect(reasonsFor(slow(11))).toEqual(["Deployment: 11 of 1000 seeds break other rules, which is more than 1%."]);
});

test.each<[string, string | undefined, string]>([
  ["is missing", undefined, "crashed or timed out"],
  ["is empty", "", "crashed or timed out"],
  ["is truncated", search().json?.slice(0, -1), "crashed or timed out"],
  ["lacks a field", search([], { violations: undefined }).json, "crashed or timed out"],
  ["lacks seeds", search([], { runs: RUNS - 1 }).json, "999 of 1000 seeds"],
  ["omits a failing seed", search([], { failures: 1 }).json, "0 of 1 failing seeds"],
])("a result file that %s fails the night", (_, json, reason) => {
  const broken = { runs: RUNS, json };
  expect(verdictOf(broken, search()).reasons).toEqual([expect.stringMatching(`^Core: .*${reason}`)]);
  expect(verdictOf(search(), broken).reasons).toEqual([expect.stringMatching(`^Deployment: .*${reason}`)]);
});

test("the summary lists every failing seed with its checker, whatever the verdict", () => {
  const rows = slow(10).map(({ seed }) => `|${seed}|containment: slow recovery|no|`);
  for (const core of [search(), { runs: RUNS, json: undefined }]) {
    expect(verdictOf(core, search(slow(10))).summary).toContain(rows.join("\n"));
  }
  const { summary } = verdictOf(search([{ seed: 42, checker: "log matching" }]), search());
  expect(summary).toMatch(/^# The search has failed.*npm run sim -- --seed SEED.*\|42\|log matching\|\*\*yes\*\*\|/s);
});

test("a checker reports each listed rule, so that a renamed rule does not become tolerated", () => {
  const sources = ["load-rules.ts", "response-rules.ts", "hits/steady.ts"]
    .map((file) => readFileSync(new URL(`../deployment/simulation/workloads/${file}`, import.meta.url), "utf8"))
    .join("");
  expect(WRONG_RESULT_RULES.filter((rule) => !new RegExp(`(, |report\\()"${rule}"`).test(sources))).toEqual([]);
});
