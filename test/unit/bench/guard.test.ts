import { expect, test } from "vitest";
import { regressionsOf, type Work } from "../../../bench/guard/verdict.ts";

const RECORDED: Work = { calls: 2, rows: 0, bytes: 400, steps: 1_000 };
const regressions = (change: Partial<Work>) => regressionsOf({ put: { ...RECORDED, ...change } }, { put: RECORDED });

test("the guard accepts less work, and growth within the tolerance", () => {
  expect(regressions({ calls: 1, bytes: 10 })).toEqual([]);
  expect(regressions({ calls: 2.2, rows: 0.02, bytes: 500, steps: 1_300 })).toEqual([]);
});

test("the guard names each count that has grown too much", () => {
  expect(regressions({ calls: 3, rows: 1 })).toEqual(["put: 3 calls, recorded 2", "put: 1 rows, recorded 0"]);
  expect(regressions({ bytes: 501, steps: 1_301 })).toHaveLength(2);
});

test("the guard fails without a count or without a record", () => {
  expect(regressions({ steps: Number.NaN })).toHaveLength(1);
  expect(regressionsOf({ get: RECORDED }, {})).toEqual(["get: nothing is recorded"]);
});
