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
// The paper finds the smallest counter by a list of buckets. This code scans a few dozen numbers, which is as fast and
// a tenth of the code. A key that has a counter, as most have in a skewed stream, costs one look-up.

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
  /** Index of each key's counter. Used counters come first. */
  readonly #at = new Map<string, number>();
  readonly #keys: string[] = [];
  readonly #counts: Float64Array;
  readonly #errors: Float64Array;

  constructor(capacity: number) {
    this.#capacity = capacity;
    this.#counts = new Float64Array(capacity);
    this.#errors = new Float64Array(capacity);
  }

  /** Returns the minimum number of occurrences of the key so far. */
  note(key: string, times = 1): number {
    const at = this.#at.get(key) ?? this.#take(key);
    const count = (this.#counts[at] ?? 0) + times;
    this.#counts[at] = count;
    return count - (this.#errors[at] ?? 0);
  }

  /** Multiplies all counts by `factor`, from 0 to 1. */
  decay(factor: number): void {
    for (let at = this.#keys.length - 1; at >= 0; at--) {
      const count = (this.#counts[at] ?? 0) * factor;
      this.#counts[at] = count;
      this.#errors[at] = (this.#errors[at] ?? 0) * factor;
      if (count < COUNT_MIN) this.#free(at);
    }
  }

  /** All counted keys, the most frequent first. */
  list(): readonly Counted[] {
    return this.#keys
      .map((key, at) => {
        const count = this.#counts[at] ?? 0;
        return { key, count, atLeast: count - (this.#errors[at] ?? 0) };
      })
      .sort((left, right) => right.count - left.count);
  }

  #take(key: string): number {
    let at = this.#keys.length;
    if (at < this.#capacity) {
      this.#counts[at] = 0;
      this.#errors[at] = 0;
    } else {
      at = this.#smallest();
      this.#at.delete(this.#keys[at] ?? "");
      this.#errors[at] = this.#counts[at] ?? 0;
    }
    this.#keys[at] = key;
    this.#at.set(key, at);
    return at;
  }

  #smallest(): number {
    const counts = this.#counts;
    let smallest = 0;
    let least = Number.POSITIVE_INFINITY;
    for (let at = 0; at < counts.length; at++) {
      const count = counts[at] ?? 0;
      if (count >= least) continue;
      least = count;
      smallest = at;
    }
    return smallest;
  }

  /** Frees a counter by moving the last one to its place. */
  #free(at: number): void {
    const last = this.#keys.length - 1;
    this.#at.delete(this.#keys[at] ?? "");
    if (at !== last) {
      const key = this.#keys[last] ?? "";
      this.#keys[at] = key;
      this.#counts[at] = this.#counts[last] ?? 0;
      this.#errors[at] = this.#errors[last] ?? 0;
      this.#at.set(key, at);
    }
    this.#keys.pop();
  }
}
