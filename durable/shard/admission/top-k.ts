// Pure. Finds the most frequent keys of a stream with a fixed number of counters: Space-Saving (Metwally, Agrawal, El
// Abbadi, "Efficient Computation of Frequent and Top-k Elements in Data Streams", ICDT 2005), with counts that decay
// over time.
//
// A key without a counter takes over the smallest one together with its count. That count is the new key's possible
// error:
//
//   count − error  ≤  occurrences of the key  ≤  count
//
// Every key that makes up more than 1/capacity of the stream has a counter.
//
// The paper finds the smallest counter by a list of buckets. This code scans the counters, which are few.

export interface Counted {
  readonly key: string;
  /** Upper bound for the key's occurrences. */
  readonly count: number;
  /** Lower bound for the key's occurrences. */
  readonly atLeast: number;
}

/** The lowest count. A counter that has decayed below it is free again. */
const COUNT_MIN = 0.5;

export class TopK {
  readonly #capacity: number;
  readonly #counters = new Map<string, { count: number; error: number }>();

  constructor(capacity: number) {
    this.#capacity = capacity;
  }

  /** Returns the minimum number of occurrences of the key so far. */
  note(key: string, times = 1): number {
    const counter = this.#counters.get(key) ?? this.#freeCounter();
    this.#counters.set(key, counter);
    counter.count += times;
    return counter.count - counter.error;
  }

  /** Multiplies all counts by `factor`, from 0 to 1. */
  decay(factor: number): void {
    for (const [key, counter] of this.#counters) {
      counter.count *= factor;
      counter.error *= factor;
      if (counter.count < COUNT_MIN) this.#counters.delete(key);
    }
  }

  /** All counted keys, the most frequent first. */
  list(): readonly Counted[] {
    const counted = Array.from(this.#counters, ([key, { count, error }]) => ({ key, count, atLeast: count - error }));
    return counted.sort((left, right) => right.count - left.count);
  }

  /** Returns a new counter. If the table is full, it replaces the smallest counter, and inherits that count. */
  #freeCounter() {
    if (this.#counters.size < this.#capacity) return { count: 0, error: 0 };
    const [key, { count }] = [...this.#counters].reduce((least, one) => (one[1].count < least[1].count ? one : least));
    this.#counters.delete(key);
    return { count, error: count };
  }
}
