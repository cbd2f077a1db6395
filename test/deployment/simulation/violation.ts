// A broken promise. docs/understand/correctness.md describes the checkers.

import type { Call } from "./call.ts";
import type { Disturbance } from "./health.ts";

/** `simulation`: the simulation's own code has thrown. */
export type Checker = "safety" | "containment" | "a cache caches" | "convergence" | "true errors" | "simulation";

export interface Violation {
  readonly checker: Checker;
  /** The rule that was broken. */
  readonly kind: string;
  readonly message: string;
  readonly atMs: number;
  /** The kinds of disturbance at that time. With a call, only those that concern its shards. */
  readonly during: readonly Disturbance["kind"][];
  /** The kinds of disturbance from the start of the run until that time. */
  readonly after: readonly Disturbance["kind"][];
  readonly call: Call | undefined;
}
