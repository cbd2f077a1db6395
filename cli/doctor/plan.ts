// Pure. Warns before the cluster reaches a limit of its Workers plan.

import type { Plan } from "../../common/plan-limits.ts";
import type { CostView } from "../../worker/admin/admin-schemas.ts";
import { type PlanUsage, planWarnings, WARN_SHARE } from "../shared/plan-usage.ts";
import { type Check, pass, skip, warn } from "./check.ts";

type Usage = PlanUsage & Pick<CostView, "startedAt">;

const ADVICE: Readonly<Record<Plan, string>> = {
  free: "HALO_REPLICAS = 1 saves most calls and rows; after an upgrade, set HALO_PLAN to paid",
  paid: "raise the minimum of HALO_SHARDS, or lower HALO_STORAGE_BYTES_MAX",
};

/** The usage of all homes together, because the limits of a plan apply to the account. */
export function totalOf([first, ...others]: readonly [Usage, ...Usage[]]): Usage {
  const all = [first, ...others];
  const lines = all.flatMap((cost) => cost.lines);
  const unitsOf = (what: string) => lines.reduce((sum, line) => sum + (line.what === what ? line.units : 0), 0);
  return {
    plan: first.plan,
    startedAt: all.find(({ startedAt }) => startedAt !== null)?.startedAt ?? null,
    largestDatabaseBytes: Math.max(...all.map((cost) => cost.largestDatabaseBytes)),
    lines: first.lines.map(({ what }) => ({ what, units: unitsOf(what) })),
  };
}

export function checkPlan(cost: Usage, plan: Plan = cost.plan): Check {
  const name = `${plan} plan`;
  if (cost.startedAt === null) return skip(name, "no usage recorded yet");
  const warnings = planWarnings(cost, plan);
  if (warnings.length === 0) return pass(name, `at the current rate, below ${100 * WARN_SHARE}% of every limit`);
  return warn(name, `at the current rate: ${warnings.join("; ")}`, ADVICE[plan]);
}
