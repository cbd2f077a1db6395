// Pure. Checks that each value that a read returned was written to the same key. The write must have been called before
// the read returned, and must not have been refused. Also checks that a value always has the same version.

import type { ClientOperation } from "./client-operation.ts";
import { type KeyTimeline, seenValue } from "./key-timeline.ts";
import { type Violation, violation } from "./violation.ts";

const NAME = "values come from writes";

export function checkWrittenValues(timeline: KeyTimeline): readonly Violation[] {
  const versions = new Map<string, number>();
  return timeline.operations.flatMap((operation) => {
    const problem = problemOf(operation, timeline) ?? versionProblemOf(operation, versions);
    return problem === undefined ? [] : [violation(NAME, `${timeline.key}: ${problem}`, [operation])];
  });
}

function problemOf(operation: ClientOperation, timeline: KeyTimeline): string | undefined {
  const seen = seenValue(operation);
  if (typeof seen !== "string") return undefined;
  if (timeline.isRefused(seen)) return `"${seen}" was refused, but a read returned it`;
  const calledNs = timeline.calledNs(seen);
  if (calledNs === undefined) return `no client has written "${seen}"`;
  if (operation.return_ns !== undefined && operation.return_ns < calledNs)
    return `"${seen}" was read before it was written`;
  return undefined;
}

function versionProblemOf(
  { op, outcome, value, result, version }: ClientOperation,
  versions: Map<string, number>,
): string | undefined {
  const stored = op === "read" ? result : value;
  if (outcome !== "ok" || version === undefined || typeof stored !== "string") return undefined;
  const known = versions.get(stored);
  if (known === undefined) versions.set(stored, version);
  return known === undefined || known === version ? undefined : `"${stored}" has versions ${known} and ${version}`;
}
