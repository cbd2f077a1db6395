// Pure. The hit ratio of each namespace over the last minutes: how many reads found a value, and how many an edge
// answered from its near cache.

import { isSystemKey, namespaceOf } from "../../common/keys/keyspace.ts";

export interface HitCounts {
  readonly namespace: string;
  readonly reads: number;
  /** Number of reads that found a value. */
  readonly hits: number;
  /** Number of reads that edges have reported as near cache hits. */
  readonly nearCacheHits: number;
}

/**
 * Maximum number of namespaces counted in one window. Clients may invent names, so a new namespace replaces the one
 * with the fewest reads.
 */
export const COUNTED_NAMESPACES_MAX = 64;
/** Length of a window. Reads count until the end of the next window: for five to ten minutes. */
export const HIT_WINDOW_MS = 300_000;

type Counted = Map<string, { reads: number; hits: number; nearCacheHits: number }>;

export class HitCounter {
  #startMs = Number.NEGATIVE_INFINITY;
  #current: Counted = new Map();
  #last: Counted = new Map();

  /**
   * Counts a read. `nearCacheHits`: number of further reads that an edge answered from its near cache, with the same
   * result.
   */
  note(key: string, isHit: boolean, nowMs: number, nearCacheHits = 0): void {
    if (isSystemKey(key)) return;
    this.#turn(nowMs);
    const counts = this.#countsOf(namespaceOf(key));
    counts.reads += 1 + nearCacheHits;
    counts.nearCacheHits += nearCacheHits;
    if (isHit) counts.hits += 1 + nearCacheHits;
  }

  list(nowMs: number): readonly HitCounts[] {
    this.#turn(nowMs);
    return addedHits(
      [this.#last, this.#current].flatMap((window) =>
        Array.from(window, ([namespace, counts]) => ({ namespace, ...counts })),
      ),
    );
  }

  #turn(nowMs: number): void {
    const sinceMs = nowMs - this.#startMs;
    if (sinceMs >= 0 && sinceMs < HIT_WINDOW_MS) return;
    this.#last = sinceMs >= 0 && sinceMs < 2 * HIT_WINDOW_MS ? this.#current : new Map();
    this.#current = new Map();
    this.#startMs = nowMs;
  }

  #countsOf(namespace: string) {
    const known = this.#current.get(namespace);
    if (known !== undefined) return known;
    if (this.#current.size >= COUNTED_NAMESPACES_MAX) {
      const [least] = [...this.#current].reduce((one, other) => (other[1].reads < one[1].reads ? other : one));
      this.#current.delete(least);
    }
    const counts = { reads: 0, hits: 0, nearCacheHits: 0 };
    this.#current.set(namespace, counts);
    return counts;
  }
}

/** Adds up counts. Returns one item for each namespace, the one with most reads first. */
export function addedHits(parts: readonly HitCounts[]): HitCounts[] {
  const sums = new Map<string, HitCounts>();
  for (const { namespace, reads, hits, nearCacheHits } of parts) {
    const sum = sums.get(namespace) ?? { reads: 0, hits: 0, nearCacheHits: 0 };
    sums.set(namespace, {
      namespace,
      reads: sum.reads + reads,
      hits: sum.hits + hits,
      nearCacheHits: sum.nearCacheHits + nearCacheHits,
    });
  }
  return [...sums.values()].sort((one, other) => other.reads - one.reads).slice(0, COUNTED_NAMESPACES_MAX);
}
