// Pure. Finds out how much of a shard's kept data a split could divide. Keys with the same hash tag share a slot,
// and no split divides a slot. The store has no counter for each slot, so a pass of garbage collection counts the rows,
// and later writes are added. Deletions count only at the next pass. So a leader's own count may be too high, but never too low.

import type { SlotSpread } from "../../store/model/entry.ts";

export class SlotSizes {
  /**
   * Bytes by slot: the last whole pass's count, plus later writes. Undefined until a pass has ended in this leadership.
   */
  #counted: Map<number, number> | undefined;
  /** Bytes by slot, as counted so far by the pass that is under way. */
  #counting: Map<number, number> | undefined;
  #isRecountWanted = false;

  /** Whether a decision rests on the result, so that passes should keep it fresh. */
  get isRecountWanted(): boolean {
    return this.#isRecountWanted;
  }

  wantRecount(): void {
    this.#isRecountWanted = true;
  }

  /** How the kept data is spread over slots. Undefined if that is unknown, or if the shard has no such data. */
  get spread(): SlotSpread | undefined {
    let [largestSlot, largestBytes, allBytes] = [0, 0, 0];
    for (const [slot, bytes] of this.#counted ?? []) {
      allBytes += bytes;
      if (bytes > largestBytes) [largestSlot, largestBytes] = [slot, bytes];
    }
    return allBytes === 0 ? undefined : { largestSlot, otherBytes: Math.ceil(allBytes - largestBytes) };
  }

  /** Discards the counts. A follower does not count writes, so a new leader has to count again. */
  leadershipChanged(): void {
    this.#counted = undefined;
    this.#counting = undefined;
  }

  passStarted(): void {
    this.#counting = new Map();
    this.#isRecountWanted = false;
  }

  noteRow(slot: number, bytes: number): void {
    add(this.#counting, slot, bytes);
  }

  /** Adds a write to both counts, because the pass that is under way may already have gone past the slot. */
  noteWrite(slot: number, bytes: number): void {
    add(this.#counted, slot, bytes);
    add(this.#counting, slot, bytes);
  }

  passEnded(): void {
    this.#counted = this.#counting;
    this.#counting = undefined;
  }
}

function add(sizes: Map<number, number> | undefined, slot: number, bytes: number): void {
  if (bytes > 0) sizes?.set(slot, (sizes.get(slot) ?? 0) + bytes);
}
