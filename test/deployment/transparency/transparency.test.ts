// A visitor who sends a GET without a range or a condition gets what the origin would have told that visitor, whatever
// other visitors have sent before. test/README.md, "Transparency of the HTTP cache".

import { expect, test } from "vitest";
import { coverageBound, IS_FULL_EFFORT, scaled } from "../../support/effort.ts";
import { SEED } from "../../support/platform/fixture.ts";
import { CONDITION_HABITS, HEAD_HABITS, RANGE_HABITS, VALIDATOR_HABITS } from "./origin.ts";
import { type Run, runSeed } from "./run.ts";
import { FRONTS } from "./scenario.ts";

const SEEDS = 96;
/** Even a short run has each front with each habit for ranges, and with each habit for conditions. */
const SEEDS_MIN = 24;
/** The distance between two seeds, so that the next PLATFORM_SEED repeats none. A prime skips no habit. */
const SEED_STEP = 1_009;

const HABITS = Object.entries({
  range: RANGE_HABITS,
  condition: CONDITION_HABITS,
  head: HEAD_HABITS,
  "empty page": VALIDATOR_HABITS,
}).flatMap(([kind, table]) => Object.keys(table).map((name) => `${kind}: ${name}`));

/** Lists the failing seeds, and shows the first one in full. */
function failureText(failed: readonly Run[]): string {
  const [first] = failed;
  if (first === undefined) return "";
  return [
    ...failed.map(({ seed, scenario, faults }) => `Seed ${seed} (${scenario.front}): ${faults[0]}`),
    `The requests of seed ${first.seed}, with ${JSON.stringify({ ...first.scenario, steps: undefined })}:`,
    ...first.timeline,
    `Replay it: PLATFORM_SEED=${first.seed} npm run test:deployment -- transparency`,
    "Failing seeds",
  ].join("\n");
}

test("a plain visitor gets what the origin would have answered, whatever others have sent", async () => {
  const runs: Run[] = [];
  for (let at = 0; at < scaled(SEEDS, SEEDS_MIN); at++) runs.push(await runSeed(SEED + at * SEED_STEP));
  const failed = runs.filter(({ faults }) => faults.length > 0);
  expect(failed.length, failureText(failed)).toBe(0);

  // A cache that stores nothing, or an origin that never shows a habit, would pass too.
  for (const front of FRONTS) {
    const judged = runs.filter(({ scenario }) => scenario.front === front).flatMap((run) => run.judged);
    const hits = judged.filter((cacheStatus) => cacheStatus.includes("; hit"));
    expect(judged.length, `the judged replies of ${front}`).toBeGreaterThan(coverageBound(350));
    expect(hits.length, `the judged hits of ${front}`).toBeGreaterThan(coverageBound(120));
  }
  const unmet = HABITS.filter((habit) => !runs.some(({ habitsMet }) => habitsMet.has(habit)));
  if (IS_FULL_EFFORT) expect(unmet, "the habits that no request has met").toEqual([]);
});
