// The text of a failed run.

import type { RunOptions, RunReport } from "./simulation.ts";

/** Later kinds of violation mostly follow from the first ones. */
const TIMELINES_MAX = 2;

/** Names the seed, the command that replays it, and its violations. Undefined: the run has passed. */
export function failureText(
  { seed, description, failures, traceHash }: RunReport,
  options: RunOptions = {},
): string | undefined {
  if (failures.length === 0) return undefined;
  const workloads = options.workloads ? ` --workload ${options.workloads.join(" ")}` : "";
  const faults = options.faults ? ` --fault ${options.faults.join(" ") || "none"}` : "";
  return [
    `Seed ${seed} fails. To replay it: npm run sim:deployment -- --seed ${seed}${workloads}${faults}`,
    `${description}\ntrace: ${traceHash}`,
    ...failures.map(({ text }, at) => `✗ ${at < TIMELINES_MAX ? text : text.split("\n")[0]}`),
  ].join("\n");
}
