import { expect, test } from "vitest";
import { checkPlan, totalOf } from "../../../cli/doctor/plan.ts";
import { PLAN_LIMITS } from "../../../common/plan-limits.ts";

test("the homes together can reach a limit of the account that none reaches alone", () => {
  const lines = [{ what: "rows_written", units: Number(PLAN_LIMITS.free.rowsWrittenPerDay) / 2 }];
  const home = { plan: "free", startedAt: 1, largestDatabaseBytes: 0, lines } as const;
  expect(checkPlan(totalOf([home])).verdict).toBe("pass");
  expect(checkPlan(totalOf([home, home])).text).toContain("100% of");
});
