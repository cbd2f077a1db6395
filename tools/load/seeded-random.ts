// Pure. A small seeded random generator (mulberry32), so that every run requests the same keys in the same order.

export class SeededRandom {
  #state: number;

  constructor(seed: number) {
    this.#state = seed | 0;
  }

  /** Returns a whole number from 0 to `limit` - 1. */
  below(limit: number): number {
    this.#state = (this.#state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(this.#state ^ (this.#state >>> 15), this.#state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return Math.floor((((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32) * limit);
  }

  /** Returns a number from 0 up to, but not including, 1. */
  unit(): number {
    return this.below(2 ** 32) / 2 ** 32;
  }
}

/**
 * Returns a function that draws ranks from 0 to `keys` - 1 by Zipf's law: the probability of rank r is proportional to
 * 1 / (r + 1)^skew. The cumulative sums are computed once, and each draw is a binary search in them.
 */
export function zipf(keys: number, skew: number): (random: SeededRandom) => number {
  const sums = new Float64Array(keys);
  let sum = 0;
  for (let rank = 0; rank < keys; rank++) {
    sum += (rank + 1) ** -skew;
    sums[rank] = sum;
  }
  return (random) => {
    const drawn = random.unit() * sum;
    let low = 0;
    let high = keys - 1;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((sums[middle] ?? 0) < drawn) low = middle + 1;
      else high = middle;
    }
    return low;
  };
}
