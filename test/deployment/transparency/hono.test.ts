// A visitor of a Hono application sees the same page with `cache()` as without it, whichever inputs the page reads.
// test/README.md, "Transparency of the HTTP cache".

import { expect, test } from "vitest";
import { coverageBound, scaled } from "../../support/effort.ts";
import { SEED } from "../../support/platform/fixture.ts";
import { type Run, runScenario } from "./hono-run.ts";
import { drawScenario, type Step } from "./hono-scenario.ts";

const SEEDS = 210;
/** Even a short run has each validator with each Vary. */
const SEEDS_MIN = 35;
/** The distance between two seeds, so that the next PLATFORM_SEED repeats none. A prime skips no combination. */
const SEED_STEP = 1_009;

/** Removes each request without which the run still fails. */
async function shrink(failed: Run): Promise<Run> {
  let smallest = failed;
  for (const visit of failed.scenario.steps.flatMap(({ visits }) => visits).reverse()) {
    const without = (step: Step) => ({ ...step, visits: step.visits.filter((other) => other !== visit) });
    const run = await runScenario(failed.seed, { ...smallest.scenario, steps: smallest.scenario.steps.map(without) });
    if (run.faults.length > 0) smallest = run;
  }
  return smallest;
}

/** Lists the failing seeds, and shows the first one with as few requests as it needs. */
async function failureText(failed: readonly Run[]): Promise<string> {
  if (failed[0] === undefined) return "";
  const { seed, scenario, timeline } = await shrink(failed[0]);
  return [
    ...failed.map((run) => `Seed ${run.seed}: ${run.faults[0]}`),
    `The requests of seed ${seed}, with ${JSON.stringify({ ...scenario.site, ...scenario.options })}:`,
    ...timeline,
    `Replay it: PLATFORM_SEED=${seed} npm run test:deployment -- transparency/hono`,
    "Failing seeds",
  ].join("\n");
}

test("a visitor sees what the application without the cache would show, and pages with few inputs are hits", async () => {
  const seeds = Array.from({ length: scaled(SEEDS, SEEDS_MIN) }, (_, at) => SEED + at * SEED_STEP);
  const runs: Run[] = [];
  for (const seed of seeds) runs.push(await runScenario(seed, drawScenario(seed)));
  const failed = runs.filter(({ faults }) => faults.length > 0);
  expect(failed.length, await failureText(failed)).toBe(0);

  // The comparison would pass too if few replies came from the cache.
  const replies = runs.flatMap((run) => run.replies);
  for (const [status, least] of Object.entries({ 200: 1_000, 301: 50, 302: 50, 304: 200, 404: 50 })) {
    const hits = replies.filter((reply) => reply.startsWith(status) && reply.includes("; hit"));
    expect(hits.length, `the hits with the status ${status}`).toBeGreaterThan(coverageBound(least));
  }
  const demanding = runs.filter(({ scenario }) => scenario.repeated.length > 0);
  expect(demanding.length, "the pages that had to become hits").toBeGreaterThan(coverageBound(70));
});
