// Pure. The lines in which `status` gives the verdict on a cluster's health.

import type { ClusterView } from "../worker/admin/admin-schemas.ts";
import { verdictOf } from "../worker/admin/verdict.ts";
import type { Pair } from "./terminal/output.ts";

/**
 * Returns the line `health`. If the cluster is not healthy, adds a line for each problem, and advice for the worst one.
 */
export function healthOf(view: ClusterView): Pair[] {
  const { summary, problems } = verdictOf(view);
  const [worst] = problems;
  if (worst === undefined) return [["health", summary]];
  return [["health", summary], ...problems.map(({ text }): Pair => ["problem", text]), ["next", worst.advice]];
}
