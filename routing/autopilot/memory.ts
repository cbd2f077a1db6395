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
  /** When other settings than `bounds` were last seen. */
  readonly editedAt: number;
  /** The needs that are the maximum now, or will be once greater ones have expired. At most one expires per report interval. */
  readonly peaks: readonly Peak[];
  /** Absent: no move was ever cancelled. */
  readonly cancellation?: Cancellation | undefined;
}

/** Nothing is known about the past, so the present number of shards counts as needed. */
export function firstMemory(bounds: Bounds, shards: number, now: number, thresholds: Thresholds): Memory {
  return withNeed({ bounds, editedAt: now, peaks: [] }, shards, now, thresholds);
}

/** The greatest number of shards among the remembered needs. */
export function peakOf({ peaks }: Memory, now: number): number {
  return Math.max(1, ...peaks.filter(({ expiresAt }) => expiresAt > now).map(({ shards }) => shards));
}

/** Returns `memory` itself if the need adds nothing, so most reports cost no write. */
export function withNeed(memory: Memory, shards: number, now: number, thresholds: Thresholds): Memory {
  const { memoryMs, reportEveryMs } = thresholds;
  const expiresAt = Math.ceil((now + memoryMs) / reportEveryMs) * reportEveryMs;
  if (shards <= 1 || memory.peaks.some((peak) => peak.shards >= shards && peak.expiresAt >= expiresAt)) return memory;
  const others = memory.peaks.filter((peak) => peak.expiresAt > (peak.shards > shards ? now : expiresAt));
  return { ...memory, peaks: [...others, { shards, expiresAt }] };
}

/** Remembers what a replica needs now for a short time, and the need that has `lasted` for `memoryMs`. */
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
 * Notes the Directory's settings, and those of its caller. Race: during a gradual deployment the two differ, and the
 * Directory may restart with either. Each such sign restarts the wait for `settleMs`.
 */
export function withBounds(memory: Memory, own: Bounds, callers: Bounds, now: number, thresholds: Thresholds): Memory {
  if (isSame(memory.bounds, own)) return isSame(own, callers) ? memory : { ...memory, editedAt: now };
  // A replica reports no need below the minimum, so the old minimum stands for those needs.
  return { ...withNeed(memory, memory.bounds.min, now, thresholds), bounds: own, editedAt: now };
}

/** An operator's resize replaces the remembered needs. */
export function withResize(memory: Memory, shards: number, now: number, thresholds: Thresholds): Memory {
  return withNeed({ ...memory, peaks: [] }, shards, now, thresholds);
}

function isSame(one: Bounds, other: Bounds): boolean {
  return one.min === other.min && one.max === other.max && one.replicas === other.replicas;
}
