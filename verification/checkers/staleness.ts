// Pure. Checks that a bounded read is not staler than requested. It must reflect each write whose
// acknowledgement is older than the bound when the read begins.

import { CLOCK_DRIFT_MAX } from "../../common/time/replica-timing.ts";
import type { KeyTimeline } from "./key-timeline.ts";
import { type Violation, violation } from "./violation.ts";

const NAME = "staleness bound";

/**
 * The most by which a measured age may be wrong. Replicas measure time in whole milliseconds, so the start and the end
 * of the age may each be off by 1 ms.
 */
const ROUNDING_MS = 2;

/** The greatest real age that a bound allows. The replica measures it by its own clock, which may run at another rate. */
export function stalenessLimitMs(boundMs: number): number {
  return boundMs * (1 + CLOCK_DRIFT_MAX) + ROUNDING_MS;
}

export function checkStaleness(timeline: KeyTimeline): readonly Violation[] {
  return timeline.operations.flatMap((operation) => {
    const { op, outcome, bound_ms, call_ns, version } = operation;
    if (op !== "read" || outcome !== "ok" || bound_ms === undefined) return [];
    const limitNs = call_ns - stalenessLimitMs(bound_ms) * 1e6;
    const isFresh =
      timeline.isPossibleAfter(operation, timeline.floorBefore(limitNs)) &&
      (version === undefined || version >= timeline.versionBefore(limitNs));
    return isFresh ? [] : [violation(NAME, `${timeline.key}: a read is staler than ${bound_ms} ms`, [operation])];
  });
}
