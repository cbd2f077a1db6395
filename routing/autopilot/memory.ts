// Pure. What the autopilot remembers between decisions. Instants are in milliseconds since the Unix epoch, by the
// Directory's clock.

import type { Cancellation } from "./cancellation.ts";
import type { Thresholds } from "./thresholds.ts";

/** HALO_SHARDS and HALO_REPLICAS. */
export interface Bounds {
  readonly min: number;
  readonly max: number;
  readonly replicas: number;
}

interface Peak {
  readonly shards: number;
  readonly expiresAt: number;
}

export interface Memory {
  readonly bounds: Bounds;
  /** When the Directory last saw settings that differ from `bounds`. */
  readonly editedAt: number;
  /**
   * The remembered needs. A need is kept only if it is the maximum now, or will be once greater needs have expired. At
   * most one expires in each report interval.
   */
  readonly peaks: readonly Peak[];
  /** Absent: no move was ever cancelled. */
  readonly cancellation?: Cancellation | undefined;
}

/** Creates the autopilot's first memory. The past load is unknown, so the present shards count as needed. */
export function firstMemory(bounds: Bounds, shards: number, now: number, thresholds: Thresholds): Memory {
  return withNeed({ bounds, editedAt: now, peaks: [] }, shards, now, thresholds);
}

/** The greatest number of shards among the remembered needs. */
export function peakOf({ peaks }: Memory, now: number): number {
  return Math.max(1, ...peaks.filter(({ expiresAt }) => expiresAt > now).map(({ shards }) => shards));
}

/** Remembers a need for `shards`. Returns `memory` itself if that adds nothing, so most reports cost no write. */
export function withNeed(memory: Memory, shards: number, now: number, thresholds: Thresholds): Memory {
  const { memoryMs, reportEveryMs } = thresholds;
  const expiresAt = Math.ceil((now + memoryMs) / reportEveryMs) * reportEveryMs;
  if (shards <= 1 || memory.peaks.some((peak) => peak.shards >= shards && peak.expiresAt >= expiresAt)) return memory;
  const others = memory.peaks.filter((peak) => peak.expiresAt > (peak.shards > shards ? now : expiresAt));
  return { ...memory, peaks: [...others, { shards, expiresAt }] };
}

/**
 * Remembers a replica's report: its current need (`shards`) for `burstMemoryMs`, and its lasting need (`lasted`) for
 * `memoryMs`.
 */
export function withReport(
  memory: Memory,
  shards: number,
  lasted: number,
  now: number,
  thresholds: Thresholds,
): Memory {
  const briefly = { ...thresholds, memoryMs: thresholds.burstMemoryMs };
  return withNeed(withNeed(memory, lasted, now, thresholds), shards, now, briefly);
}

/**
 * Records the Directory's settings (`own`). Restarts the wait for `settleMs` if they have changed, or differ from its
 * caller's settings. Otherwise the cluster could resize back and forth during a gradual deployment, in which the
 * Directory may restart with either the old or the new settings.
 */
export function withBounds(memory: Memory, own: Bounds, callers: Bounds, now: number, thresholds: Thresholds): Memory {
  if (isSame(memory.bounds, own)) return isSame(own, callers) ? memory : { ...memory, editedAt: now };
  // Remembers the old minimum as a need, because replicas have not reported any needs below it.
  return { ...withNeed(memory, memory.bounds.min, now, thresholds), bounds: own, editedAt: now };
}

/** An operator's resize replaces the remembered needs. */
export function withResize(memory: Memory, shards: number, now: number, thresholds: Thresholds): Memory {
  return withNeed({ ...memory, peaks: [] }, shards, now, thresholds);
}

function isSame(one: Bounds, other: Bounds): boolean {
  return one.min === other.min && one.max === other.max && one.replicas === other.replicas;
}
