// Asks for a pass when a shard's figures matter, and may count dead rows: after a move, and while they cause a warning.
// An idle shard has no timer, so the health check asks for this too. Platform-free.

import { KEPT_WARN_SHARE } from "../../../common/keys/budget.ts";
import type { StoreSummary } from "../../store/store.ts";
import type { Options, Ports } from "../host/replica-options.ts";
import type { Services } from "../mechanisms/services.ts";
import { capacityOf } from "../telemetry/capacity.ts";

/** Minimum time between two checks for a warning, which visit every namespace. */
const CHECK_INTERVAL_MS = 1_000;

export type RecountsDeps = Options<"shard"> &
  Ports<"ownership" | "timers" | "volumeShare"> &
  Services<"admission" | "background" | "core" | "passes" | "store">;

export class Recounts {
  readonly #deps: RecountsDeps;
  #checked = { atMs: Number.NEGATIVE_INFINITY, hasRemovals: false };

  constructor(deps: RecountsDeps) {
    this.#deps = deps;
  }

  /** Called after each turn of a leader. */
  check(nowMs: number): void {
    const { passes, store } = this.#deps;
    const { hasMoved, hasRemovals } = store.deadRows;
    if (passes.requestedMs("recount") !== undefined) return;
    // The turn of a removal may be the last one of a quiet shard, so it is always checked.
    const isRecent =
      Math.abs(nowMs - this.#checked.atMs) < CHECK_INTERVAL_MS && hasRemovals === this.#checked.hasRemovals;
    if (isRecent && !(hasMoved && this.#hasFinishedMoves)) return;
    this.#checked = { atMs: nowMs, hasRemovals };
    if (this.isDue(store, nowMs)) passes.requestRecount(nowMs);
  }

  /** Whether a leader with these counters would begin a recount. */
  isDue({ deadRows, passPace, usage }: StoreSummary, nowMs: number): boolean {
    const { admission, background, passes, ports } = this.#deps;
    if (background.isPaused(nowMs) || !passes.mayRecount(deadRows, passPace, nowMs)) return false;
    // Waits for the end of a resize. Each attempt at a move would otherwise cause a pass, and keep the group awake for a
    // target that does not answer.
    if (deadRows.hasMoved) return this.#hasFinishedMoves;
    const capacity = capacityOf(admission.storageUsage(usage), ports.volumeShare?.());
    const { budgetBytes, fullestQuota, keptBytes, keptVolumeShare = 0 } = capacity;
    return Math.max(keptBytes / budgetBytes, fullestQuota?.keptShare ?? 0, keptVolumeShare) >= KEPT_WARN_SHARE;
  }

  /** Asks the log, because no call tells a target that the Directory has completed the last move. */
  get #hasFinishedMoves(): boolean {
    const { options, ports, store } = this.#deps;
    const { slots } = store.shardMetadata;
    const { moves = [] } = ports.ownership.view.topology;
    return moves.every(({ slot, from, to }) => (slots.owns(slot) ? from : to) !== options.shard);
  }
}
