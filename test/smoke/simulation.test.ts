// A few seeds of the simulator, for `npm test`. The slow tests run hundreds, and check their coverage.

import { expect, test } from "vitest";
import { simulate } from "../simulation/simulation.ts";

test.each([1, 2, 3, 4, 5, 6])("the simulated cluster of seed %i keeps every promise", async (seed) => {
  const { violations, operations } = await simulate(seed);
  expect(violations).toEqual([]);
  expect(operations).toBeGreaterThan(0);
});
