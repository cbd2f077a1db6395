// Conditional writes whose failure is an expected outcome.

import type { HaloError } from "../index.ts";

/** Throws the error, unless it says that the condition of a write did not hold. */
export function ignoreFailedCondition(error: HaloError): void {
  if (error.status !== 412) throw error;
}
