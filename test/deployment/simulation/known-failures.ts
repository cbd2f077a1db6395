// The faults of the product that the search finds, and that are not fixed yet. They are counted, but do not fail a run.
// Keep each condition as narrow as its fault, and delete the entry with the fix.

import type { Violation } from "./violation.ts";

export const KNOWN_FAILURES: Readonly<Record<string, (violation: Violation) => boolean>> = {
  "The error at the subrequest limit does not name it": ({ kind }) => kind === "subrequest limit is not named",
  "An isolate keeps its first settings": ({ after }) => after.includes("recovery_in_kept_isolates"),
  "A short burst keeps its shards for days": ({ kind }) => kind === "a burst lasts",
};

export function knownFailureOf(violation: Violation): string | undefined {
  return Object.entries(KNOWN_FAILURES).find(([, matches]) => matches(violation))?.[0];
}
