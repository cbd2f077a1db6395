// Pure. Chooses the rows to evict: those with the fewest uses for their size. An eviction scan passes over all rows in
// small groups, and only the worst rows of each group are evicted. No list of keys is needed: the sketch estimates how
// often each key is used, and versions tell which row is older.
//
//   priority = estimated accesses / size ^ SIZE_EXPONENT      (GDSF, Cherkasova 1998, with less weight for the size)

import { isSystemKey } from "../../../common/keys/keyspace.ts";
import type { EntryHead } from "../model/entry.ts";
import { accountedBytes } from "../model/sizes.ts";
import { AdaptiveWindow } from "./adaptive-window.ts";
import { COUNT_MAX, FrequencySketch } from "./frequency-sketch.ts";

/** Largest share of a group of rows that is evicted at once: the worst of eight rows. */
const VICTIM_SHARE = 1 / 8;

/**
 * Weight of a row's size. 1 would give the best hit ratio but keep no large values. With 0, one large value could
 * displace a hundred small ones.
 */
const SIZE_EXPONENT = 0.5;

/** Number of bytes that evicting the row frees, its parts included. */
function bytesFreed(row: EntryHead): number {
  return accountedBytes(row) + (row.extras?.parts?.bytes ?? 0);
}

export class EvictionPolicy {
  readonly #sketch: FrequencySketch;
  readonly #window = new AdaptiveWindow();

  /** Creates the policy of one replica. `seed`: see FrequencySketch. */
  constructor(seed: number) {
    this.#sketch = new FrequencySketch(seed);
  }

  get heldBytes(): number {
    return this.#sketch.bytes;
  }

  noteRead(key: string, isHit: boolean, keys: number): void {
    this.#sketch.note(key);
    this.#window.note(isHit, keys);
  }

  /** Counts reads that a near cache or another replica has served. */
  noteReadsElsewhere(key: string, reads: number): void {
    for (let left = Math.min(reads, COUNT_MAX); left > 0; left--) this.#sketch.note(key);
  }

  noteWrite(key: string): void {
    this.#sketch.note(key);
  }

  /** Adapts the sketch to the number of keys. */
  fit(keys: number): void {
    this.#sketch.fit(keys);
  }

  /**
   * Chooses the rows to evict from `rows`, lowest priority first: up to `bytesWanted`, and at most VICTIM_SHARE of
   * their bytes. Halo's own rows are never chosen, and parts are deleted with their value. The newest rows are not
   * chosen either, because they have had no time to be used. They are those of the last `share × keys` versions, so at
   * most that many rows are protected. `keys` counts only evictable values, so some of them are always unprotected.
   *
   * If a larger share of all evictable bytes must go, `wantedShare` replaces VICTIM_SHARE. It would otherwise take many passes.
   *
   * The order `age` evicts by age times size. It is for rows that are used once, soon after they are written.
   */
  victims(
    rows: readonly EntryHead[],
    {
      revision,
      keys,
      wantedShare = 0,
    }: { readonly revision: number; readonly keys: number; readonly wantedShare?: number },
    bytesWanted: number,
    order: "use" | "age" = "use",
  ): readonly EntryHead[] {
    const newest = revision - Math.floor(keys * this.#window.share);
    let bytes = 0;
    const ranked: { readonly row: EntryHead; readonly freed: number; readonly priority: number }[] = [];
    for (const row of rows) {
      const freed = bytesFreed(row);
      bytes += freed;
      if (row.version > newest || isSystemKey(row.key)) continue;
      const priority =
        order === "use" ? this.#sketch.estimate(row.key) / freed ** SIZE_EXPONENT : (row.version - revision) * freed;
      ranked.push({ row, freed, priority });
    }
    // Among rows of equal priority, the newest is evicted first. Otherwise, if clients loop over more keys than fit,
    // every row would be evicted before it is read again. But rows without a known use, as after a hibernation, go
    // oldest first. Otherwise a quiet cache would keep its first values for ever.
    ranked.sort(
      (one, other) =>
        one.priority - other.priority || (one.priority === 0 ? 1 : -1) * (one.row.version - other.row.version),
    );
    const bytesMax = Math.min(bytesWanted, bytes * Math.max(VICTIM_SHARE, wantedShare));
    const victims: EntryHead[] = [];
    let freed = 0;
    for (const candidate of ranked) {
      if (freed >= bytesMax) break;
      victims.push(candidate.row);
      freed += candidate.freed;
    }
    return victims;
  }
}
