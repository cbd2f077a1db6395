// Checks that every hand-written mutant still applies, and that a sample is caught. `npm run sim:mutants` searches for all.

import { availableParallelism } from "node:os";
import { describe, expect, it } from "vitest";
import { IS_FULL_EFFORT, sweep } from "../support/effort.ts";
import { GAVE_UP } from "./checkers/report.ts";
import { MUTANTS } from "./mutants/list.ts";
import { mutatedSource, mutatedSources, worldsOf } from "./mutants/mutate.ts";
import { search, seedsFrom } from "./search.ts";

/**
 * A sample of mutants that at least one run in seven catches. Any change of the protocol gives each seed another run, so a
 * rarer mutant would fail this test by chance. The first one also runs at low effort, so it is one that is caught early.
 */
const QUICK = [
  "half-is-a-majority",
  "votes-twice",
  "late-refusal-counts",
  "acknowledges-before-persisting",
  "zombie-acknowledges",
  "lease-kept-after-stepping-down",
  "read-ignores-uncommitted-tail",
  "reply-names-uncommitted-index",
  "expiry-by-own-clock",
  "two-owners",
  "hedges-unsafe-write",
  "assertion-fails-in-a-call",
];
const QUICK_RUNS = 60;

describe("mutants", () => {
  it("have unique names", () => {
    expect(new Set(MUTANTS.map(({ name }) => name)).size).toBe(MUTANTS.length);
  });

  it.each(MUTANTS)("$name changes exactly one place of $file", (mutant) => {
    expect(mutatedSource(mutant)).toContain(mutant.replace);
    const { file, replace } = mutant.also ?? mutant;
    expect(mutatedSources(mutant).get(file)).toContain(replace);
  });

  it("are refused when their snippet is gone or has become ambiguous", () => {
    const mutant = { name: "m", mistake: "", file: "durable/shard/driver/driver.ts", find: "x", replace: "y" };
    expect(() => mutatedSource(mutant, "nothing here")).toThrow("occurs 0 times");
    expect(() => mutatedSource(mutant, "x and x")).toThrow("occurs 2 times");
  });

  it.each(sweep(QUICK))(`%s is caught within ${QUICK_RUNS} runs`, async (name) => {
    const mutant = MUTANTS.find((candidate) => candidate.name === name);
    if (mutant === undefined) throw new Error(`no mutant ${name}`);
    const caughtBy: string[] = [];
    await search({
      seeds: seedsFrom(1, QUICK_RUNS),
      jobs: IS_FULL_EFFORT ? availableParallelism() : 1,
      mutant,
      ...worldsOf(mutant),
      onReport: ({ violations }) => {
        caughtBy.push(...violations.flatMap(({ checker }) => (checker === GAVE_UP ? [] : [checker])));
        return caughtBy.length > 0;
      },
    });
    expect(caughtBy.length).toBeGreaterThan(0);
  });
});
