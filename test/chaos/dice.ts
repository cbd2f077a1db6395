// Pure. Random draws for schedules and clients, from a seeded generator.

import { SeededRandom } from "../../tools/load/seeded-random.ts";

const FINE = 2 ** 30;

export class Dice {
  readonly #random: SeededRandom;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
  }

  /** Returns a number from 0 up to, but not including, 1. */
  next(): number {
    return this.#random.below(FINE) / FINE;
  }

  chance(probability: number): boolean {
    return this.next() < probability;
  }

  /** Returns a whole number from `min` to `max`, both included. */
  between(min: number, max: number): number {
    return min + this.#random.below(max - min + 1);
  }

  pick<T>(items: readonly T[]): T {
    const item = items[this.#random.below(items.length)];
    if (item === undefined) throw new RangeError("nothing to pick from");
    return item;
  }

  shuffled<T>(items: readonly T[]): T[] {
    return items
      .map((item) => ({ item, rank: this.next() }))
      .sort((one, other) => one.rank - other.rank)
      .map(({ item }) => item);
  }

  /** Returns a number from the exponential distribution, which the time between independent events has. */
  exponential(mean: number): number {
    return -Math.log(1 - this.next()) * mean;
  }
}
