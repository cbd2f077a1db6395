// Draws from the product's types. Each function takes a table with a row for every member of a type, so that a new
// variant or option does not compile until it is drawn too.

import type { Consistency } from "../../../client/index.ts";
import type { SeededRandom } from "../../support/random.ts";

/** Picks a member of a union. The numbers are weights. */
export function drawVariant<Name extends string>(random: SeededRandom, weights: Readonly<Record<Name, number>>): Name {
  const rows = Object.entries<number>(weights);
  let left = random.next() * rows.reduce((sum, [, weight]) => sum + weight, 0);
  for (const [name, weight] of rows) {
    left -= weight;
    if (left < 0) return name as Name;
  }
  throw new RangeError("expected a positive weight");
}

/** The values that each option may have. An option with an empty list is never set. */
export type OptionTable<Options> = { readonly [Name in keyof Required<Options>]: readonly Options[Name][] };

/** Sets each option with the probability `share`. */
export function drawOptions<Options>(random: SeededRandom, table: OptionTable<Options>, share = 0.3): Partial<Options> {
  const rows = Object.entries<readonly unknown[]>(table).filter(([, all]) => all.length > 0 && random.chance(share));
  return Object.fromEntries(rows.map(([name, all]) => [name, random.pick(all)])) as Partial<Options>;
}

export function drawConsistency(random: SeededRandom): Consistency {
  type Level = Extract<Consistency, string> | keyof Exclude<Consistency, string>;
  const level = drawVariant<Level>(random, { strong: 3, boundedMs: 2, eventual: 1 });
  return level === "boundedMs" ? { boundedMs: random.pick([0, 100, 1_000, 5_000]) } : level;
}

/** How old the result of a read at this level may be. */
export function boundMsOf(level: Consistency): number {
  return level === "strong" ? 0 : level === "eventual" ? Number.POSITIVE_INFINITY : level.boundedMs;
}
