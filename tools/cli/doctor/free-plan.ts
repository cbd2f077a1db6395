// Pure. Compares a day's work with what the Workers Free plan allows. Beyond a limit, calls fail until the next day.

import type { CostView } from "../../../worker/admin/admin-schemas.ts";
import { formatCount } from "../terminal/units.ts";
import { type Check, pass, skip, warn } from "./check.ts";

/** A day's limits, of November 2026: https://developers.cloudflare.com/durable-objects/platform/pricing/ */
const LIMITS: Readonly<Record<string, number>> = {
  worker_requests: 100_000,
  object_requests: 100_000,
  object_duration: 13_000,
  rows_read: 5_000_000,
  rows_written: 100_000,
};

export function checkPlan({ lines, sinceMs }: CostView): Check {
  const name = "free plan";
  if (sinceMs === null) return skip(name, "no usage recorded yet");
  const over = lines.filter(({ what, units }) => units > (LIMITS[what] ?? Number.POSITIVE_INFINITY));
  if (over.length === 0) return pass(name, "the current rate is within the daily limits");
  const found = over.map(
    ({ what, units, unit }) =>
      `${formatCount(units)} ${unit} (${what.replace("_", " ")}), ${formatCount(LIMITS[what] ?? 0)} allowed`,
  );
  return warn(
    name,
    `the current rate exceeds the daily limits: ${found.join("; ")}`,
    "`npx halo-cache replica count 1` saves most calls; on the paid plan, pass --plan paid",
  );
}
