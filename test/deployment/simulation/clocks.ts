// The worst clocks that docs/reference/guarantees.md allows. Only workloads whose rules allow for drift use them.

import { CLOCK_DRIFT_MAX } from "../../../common/time/replica-timing.ts";
import type { World } from "./world.ts";

const SKEW_MS = 245;
/** One clock may gain while another loses, so each gets less than half of the allowed drift. */
const DRIFT = 0.48 * CLOCK_DRIFT_MAX;

/**
 * Each clock stays at one end of the skew, or drifts back and forth between both. `opposed`: two machines that start at
 * different ends, and move alike. Call this before the first visit.
 */
export function strainClocks(world: World, opposed: readonly string[]): void {
  world.skewMs = SKEW_MS;
  world.deployment.infrastructure.offsetOf = (machine) => {
    const at = opposed.indexOf(machine);
    const random = world.random.fork(`clock of ${at === -1 ? machine : opposed}`);
    const drift = random.pick([0, DRIFT]);
    const phaseMs = SKEW_MS * (at === -1 ? random.below(2) : at);
    return (atMs) => Math.abs(((phaseMs + drift * atMs) % (2 * SKEW_MS)) - SKEW_MS);
  };
}
