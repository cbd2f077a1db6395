// Pure. What the autopilot does after a source has cancelled moves. It waits before it repeats that kind of resize, and
// longer after each further cancellation, because every attempt costs rows and leaves objects to wipe.

import { isUneven } from "../topology/resize.ts";
import type { CancelCause } from "../topology/slot-moves.ts";
import type { SlotMove, Topology } from "../topology/topology.ts";

const FIRST_WAIT_MS = 60_000;
const WAIT_FACTOR = 4;
export const WAIT_MS_MAX = 3_600_000;
/** A cancellation starts again with the shortest wait if the previous one is older than this. */
const SERIES_GAP_MS_MAX = 6 * WAIT_MS_MAX;

/** The last resize of which moves were cancelled. Instants are by the Directory's clock. */
export interface Cancellation {
  /** The epoch that planned the resize. */
  readonly epoch: number;
  readonly cause: CancelCause;
  readonly wasGrowth: boolean;
  readonly cancelledAt: number;
  readonly waitMs: number;
}

interface Remembered {
  readonly cancellation?: Cancellation | undefined;
  readonly editedAt: number;
}

/**
 * Returns the cancellation to remember after a source has reported a cancelled move. Each resize counts only once.
 * Otherwise the wait would grow with every report: each source reports separately, and may repeat its report.
 */
export function cancellationAfter(
  last: Cancellation | undefined,
  { shards }: Topology,
  { epoch }: SlotMove,
  cause: CancelCause,
  now: number,
): Cancellation {
  if (last !== undefined && last.epoch >= epoch) return last;
  const isRepeated = last !== undefined && now - last.cancelledAt <= SERIES_GAP_MS_MAX;
  const waitMs = isRepeated ? Math.min(WAIT_FACTOR * last.waitMs, WAIT_MS_MAX) : FIRST_WAIT_MS;
  return { epoch, cause, wasGrowth: shards.some(({ createdIn }) => createdIn === epoch), cancelledAt: now, waitMs };
}

/** Whether a resize has to wait. A cancelled shrink never delays growth, and edited settings apply at once. */
export function mustWait({ cancellation, editedAt }: Remembered, isGrowth: boolean, now: number): boolean {
  if (cancellation === undefined || editedAt > cancellation.cancelledAt) return false;
  return cancellation.wasGrowth === isGrowth && now < cancellation.cancelledAt + cancellation.waitMs;
}

/**
 * Whether to spread the slots evenly over the present shards. A target that failed halfway through a resize keeps the
 * few slots that it has received. The number of shards is then right, so no other resize would give that target its
 * remaining slots.
 */
export function shouldRebalance({ cancellation }: Remembered, topology: Topology, now: number): boolean {
  if (cancellation?.cause !== "no_progress") return false;
  return now >= cancellation.cancelledAt + cancellation.waitMs && isUneven(topology);
}
