// The faults of the product that the search finds, and that are not fixed yet. They are counted, but do not fail a run.
// Keep each condition as narrow as its fault, and delete the entry with the fix.

import type { Violation } from "./violation.ts";

/** `earlier`: the violations of the run up to and including this one. */
type Condition = (violation: Violation, earlier: readonly Violation[]) => boolean;

const ofKind =
  (...kinds: readonly string[]): Condition =>
  ({ kind }) =>
    kinds.includes(kind);

export const KNOWN_FAILURES: Readonly<Record<string, Condition>> = {
  // The autopilot and backups.
};

export function knownFailureOf(violation: Violation, earlier: readonly Violation[]): string | undefined {
  if (violation.checker === "simulation") return undefined;
  return Object.entries(KNOWN_FAILURES).find(([, matches]) => matches(violation, earlier))?.[0];
}
