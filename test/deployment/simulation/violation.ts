// A broken promise. test/README.md describes the checkers.

import type { Call } from "./call.ts";

/** `simulation`: the simulation's own code has thrown. */
export type Checker = "safety" | "containment" | "a cache caches" | "convergence" | "true errors" | "simulation";

export interface Violation {
  readonly checker: Checker;
  /** The rule that was broken. */
  readonly kind: string;
  readonly message: string;
  readonly atMs: number;
  readonly call: Call | undefined;
}
