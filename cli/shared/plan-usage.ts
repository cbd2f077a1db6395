// Pure. Compares a cluster's usage with the limits of its Workers plan, for `doctor` and the console.

import { PLAN_LIMITS, type Plan } from "../../common/plan-limits.ts";
import type { CostView } from "../../worker/admin/admin-schemas.ts";

/** Share of a limit from which on it causes a warning. */
export const WARN_SHARE = 0.8;

export interface PlanUsage extends Pick<CostView, "largestDatabaseBytes" | "plan"> {
  readonly lines: readonly Pick<CostView["lines"][number], "what" | "units">[];
}

/** One line for each limit that is used to WARN_SHARE or more. Daily limits are compared with a day at the current rate. */
export function planWarnings({ largestDatabaseBytes, lines }: PlanUsage, plan: Plan): readonly string[] {
  const limits = PLAN_LIMITS[plan];
  const units = (what: string) => lines.find((line) => line.what === what)?.units ?? 0;
  const usage: readonly (readonly [name: string, used: number, limit: number | null])[] = [
    ["Worker requests a day", units("worker_requests"), limits.workerRequestsPerDay],
    ["object requests a day", units("object_requests"), limits.objectRequestsPerDay],
    ["GB-seconds a day", units("object_duration"), limits.objectGbSecondsPerDay],
    ["rows read a day", units("rows_read"), limits.rowsReadPerDay],
    ["rows written a day", units("rows_written"), limits.rowsWrittenPerDay],
    ["bytes in one object", largestDatabaseBytes, limits.objectStorageBytes],
    ["bytes in all objects", units("storage") * 1e9, limits.accountStorageBytes],
  ];
  return usage.flatMap(([name, used, limit]) =>
    limit === null || used < WARN_SHARE * limit
      ? []
      : `${Math.floor((100 * used) / limit)}% of ${limit.toLocaleString("en-US")} ${name}`,
  );
}
