// Pure. Orders the views of a cluster. They can arrive out of order: the stream's views wait during a second read, and
// an isolate that cannot reach the Directory answers from its own topology.

import type { ClusterView } from "../../worker/admin/admin-schemas.ts";

/** A view is recorded at most this long after its topology was read, with a wide margin for the isolates' clocks. */
const RECORDING_MS_MAX = 10_000;

/** Whether `next` describes an earlier state than `shown`. */
export function isOutdated(next: ClusterView, shown: ClusterView | undefined): boolean {
  if (shown === undefined || next.epoch > shown.epoch) return false;
  const laterMs = next.recordedAt - shown.recordedAt;
  if (next.epoch === shown.epoch) return laterMs < 0;
  // Believes a Directory that keeps to a lower epoch, as after the data of a local cluster was deleted. Otherwise the
  // page would stay stale until it is reloaded.
  return next.decisions === undefined || laterMs <= RECORDING_MS_MAX;
}
