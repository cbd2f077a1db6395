// The edge's side of durable/wire/bootstrap-regions.ts: decides which requests carry the regions that this edge
// assumes.

import type { BootstrapRegions, RegionCorrection } from "../../../durable/wire/bootstrap-regions.ts";

/**
 * Minimum time between two checks. The check repeats, because a new replica does not know the bootstrap regions yet.
 */
export const REGION_CHECK_INTERVAL_MS = 10_000;

export class RegionCheck {
  readonly #assumed: BootstrapRegions;
  readonly #onCorrection: (correction: RegionCorrection) => void;
  #dueMs = Number.NEGATIVE_INFINITY;

  constructor(assumed: BootstrapRegions, onCorrection: (correction: RegionCorrection) => void) {
    this.#assumed = assumed;
    this.#onCorrection = onCorrection;
  }

  /** Returns the regions to attach to a request of this epoch, or undefined if no check is due. */
  maybeBegin(epoch: number, nowMs: number): BootstrapRegions | undefined {
    if (epoch > 0 || nowMs < this.#dueMs) return undefined;
    this.#dueMs = nowMs + REGION_CHECK_INTERVAL_MS;
    return this.#assumed;
  }

  /** Called with the reply to a request that carried the regions. */
  onReply(reply: RegionCorrection): void {
    if ((reply.bootstrapped ?? reply.newer) !== undefined) this.#onCorrection(reply);
  }
}
