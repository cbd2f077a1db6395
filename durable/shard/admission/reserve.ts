// Pure. The reserve beyond a full budget or quota. It keeps a full Halo useful, and only the application may use it.
//
//   limit ──── one step ────▶ ──── another step ────▶ ──── SHORTENING_BYTES_MAX ────▶
//         kept records stop     locks and rate limits    the parts of a value that
//                                        stop            replaces a larger one stop
//
// Kept records stop first, because no purge frees them: they must not end the rate limits for a day. Records and pinned
// rows may each have one step of their own, however far other data is above the limit, as it is after a quota was lowered.
// The parts that shorten a value take nothing from these steps, because at least their space is about to return.
// The locks and rate limits of anonymous namespaces stop half a step earlier, so that a flood leaves space for the others.
// A counter that exists may always gain digits, of which it has at most NUMBER_CHARS_MAX.

import { RESERVE_STEP_BYTES_MAX, RESERVE_STEP_SHARE, SHORTENING_BYTES_MAX } from "../../../common/keys/budget.ts";
import type { NamespaceSize } from "../../wire/move-protocol.ts";

/** What the bytes of a write are for. `data` gets no reserve. */
export type Purpose = "data" | "record" | "pinned" | "counter" | "shortening";

/** The bytes that one write adds. */
export type Added = Readonly<Record<Purpose, number>>;

/** The data below one limit that cannot be evicted, including that of writes in flight. */
export interface Held {
  readonly keptBytes: number;
  readonly recordBytes: number;
  readonly pinnedBytes: number;
}

interface Claim extends Held {
  /** The part of `keptBytes` that shortens values. */
  readonly shorteningBytes: number;
  /** Whether an anonymous namespace asks for the reserve of the whole shard. Any visitor can flood such a namespace. */
  readonly isAnonymous: boolean;
}

/** The part of a write that finds no space, and how many bytes would have to go. */
export interface Lack {
  readonly purpose: Purpose;
  readonly missingBytes: number;
}

function stepBytesOf(limitBytes: number): number {
  return Math.min(limitBytes * RESERVE_STEP_SHARE, RESERVE_STEP_BYTES_MAX);
}

/** How many bytes of this data may be in the reserve: those of kept records, locks and rate limits, up to their steps. */
export function reservableBytes(limitBytes: number, sizes: readonly NamespaceSize[]): number {
  const recordBytes = sizes.reduce((sum, size) => sum + (size.recordBytes ?? 0), 0);
  const pinnedBytes = sizes.reduce((sum, size) => sum + size.pinnedBytes, 0);
  const stepBytes = stepBytesOf(limitBytes);
  return Math.min(2 * stepBytes, Math.min(stepBytes, recordBytes) + pinnedBytes);
}

function totalOf({ data, record, pinned, counter, shortening }: Added): number {
  return data + record + pinned + counter + shortening;
}

/**
 * Returns what does not fit, or undefined if the reserve covers the write. `missingBytes`: how far the whole write would
 * exceed the limit if all evictable values were gone.
 */
export function lackBeyondReserve(
  added: Added,
  missingBytes: number,
  limitBytes: number,
  { shorteningBytes, isAnonymous, ...held }: Claim,
): Lack | undefined {
  const stepBytes = stepBytesOf(limitBytes);
  // Leaves out the records that give way. They count towards the limit, and would otherwise use up the reserve.
  const excessBytes = held.keptBytes + totalOf(added) - limitBytes;
  const lastingBytes = excessBytes - shorteningBytes;
  const lacks: readonly Lack[] = [
    { purpose: "data", missingBytes: missingBytes - (totalOf(added) - added.data) },
    { purpose: "record", missingBytes: Math.min(lastingBytes, held.recordBytes + added.record) - stepBytes },
    {
      purpose: "pinned",
      missingBytes:
        Math.min(lastingBytes - stepBytes, held.pinnedBytes + added.pinned) - (isAnonymous ? stepBytes / 2 : stepBytes),
    },
    { purpose: "shortening", missingBytes: excessBytes - (isAnonymous ? 0 : 2 * stepBytes + SHORTENING_BYTES_MAX) },
  ];
  return lacks.find((lack) => added[lack.purpose] > 0 && lack.missingBytes > 0);
}
