// Pure. Which readers of a lane its next call serves, and when those that it leaves behind are refused.

import type { RelayedRead } from "../relay-protocol.ts";
import type { Caller } from "./caller.ts";

/** A backlog that has not shrunk for this long is no burst, as in CoDel (Nichols and Jacobson, 2012). */
export const STANDING_MS = 1_000;

type Queued = Pick<Caller, "tenant" | "urgency"> & { readonly read: Pick<RelayedRead, "keys"> };

/** Divides the readers, which come oldest first. The call is full at `keysMax` keys, but takes each reader that adds none. */
export function planTurn<Reader extends Queued>(readers: readonly Reader[], keysMax: number) {
  const keys = new Set<string>();
  const [served, behind]: [Reader[], Reader[]] = [[], []];
  for (const reader of inFairOrder(readers, keysMax)) {
    const added = reader.read.keys.filter(({ key }) => !keys.has(key));
    const fits = added.length === 0 || keys.size < keysMax;
    (fits ? served : behind).push(reader);
    if (fits) for (const { key } of added) keys.add(key);
  }
  return { served, behind };
}

/**
 * Orders by urgency, and lets the tenants of one urgency take turns. A read that takes its tenant beyond half of a call comes
 * last, so that no tenant can fill the lane with long batches, or by calling its reads urgent.
 */
function inFairOrder<Reader extends Queued>(readers: readonly Reader[], keysMax: number): readonly Reader[] {
  const keysOfTenants = new Map<string, number>();
  return readers
    .toSorted((one, other) => one.urgency - other.urgency)
    .map((reader) => {
      const keysBefore = keysOfTenants.get(reader.tenant) ?? 0;
      const keysAfter = keysBefore + reader.read.keys.length;
      keysOfTenants.set(reader.tenant, keysAfter);
      return { reader, keysBefore, excess: Number(keysAfter > keysMax / 2) };
    })
    .sort(
      (one, other) =>
        one.excess - other.excess || one.reader.urgency - other.reader.urgency || one.keysBefore - other.keysBefore,
    )
    .map(({ reader }) => reader);
}

/** Follows how many readers the calls of one lane leave behind. */
export class Backlog {
  #least = { readers: 0, sinceMs: 0 };
  #last = 0;

  /** Notes how many readers a call leaves behind, and returns whether they must be refused. */
  note(readers: number, nowMs: number): boolean {
    if (this.#least.readers === 0 || readers < this.#least.readers) this.#least = { readers, sinceMs: nowMs };
    const isDraining = readers < this.#last;
    this.#last = readers;
    return !isDraining && Math.abs(nowMs - this.#least.sinceMs) >= STANDING_MS;
  }
}
