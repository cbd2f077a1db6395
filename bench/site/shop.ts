// The code of a shop. Each request lists 30 to 50 products, which it reads with one bounded `getMany`. A few requests also
// count a view or change a price. Each isolate has its own embedded client.

import type { EdgeIsolate } from "../../test/support/platform/edge-isolate.ts";
import { SeededRandom, zipf } from "../../tools/load/seeded-random.ts";
import { perIsolate } from "../hits/stage.ts";
import { BOUND_MS, type Site } from "./application.ts";

const PRODUCTS = 5_000;
const PRODUCT = "v".repeat(200);
const LISTED_MIN = 30;
const LISTED_MAX = 50;
const STORED_PER_BATCH = 100;
/** The shares of the requests that count a view, and that change a price. */
export const VIEW_SHARE = 0.05;
export const PRICE_SHARE = 0.005;

export interface Catalogue {
  /** The products are divided evenly among so many departments. A request lists products of one department. */
  readonly departments: number;
  /** Whether a product's key has its department as a hash tag, so that a list is on one shard. */
  readonly hasHashTags: boolean;
}

export class Shop implements Site {
  wrongReplies = 0;
  /** The keys of each department, the most popular first. */
  readonly #departments: readonly (readonly string[])[];
  readonly #rank: (random: SeededRandom) => number;
  readonly #random = new SeededRandom(Math.floor(Math.random() * 2 ** 32));
  readonly #haloOf = perIsolate(
    ({ worker }) =>
      new worker.application.Halo({ consistency: { boundedMs: BOUND_MS }, binding: worker.embedded, onError() {} }),
  );

  constructor({ departments, hasHashTags }: Catalogue) {
    const length = PRODUCTS / departments;
    this.#departments = Array.from({ length: departments }, (_, department) => {
      const prefix = hasHashTags ? `{department:${department}}` : `department:${department}`;
      return Array.from({ length }, (_, rank) => `${prefix}:product:${rank}`);
    });
    this.#rank = zipf(length, 1);
  }

  async store(edge: EdgeIsolate): Promise<void> {
    const entries = this.#departments.flat().map((key) => [key, PRODUCT] as const);
    for (let from = 0; from < entries.length; from += STORED_PER_BATCH)
      await edge.invoke(() => this.#haloOf(edge).setMany(entries.slice(from, from + STORED_PER_BATCH)));
  }

  serve(edge: EdgeIsolate): Promise<void> {
    const products = this.#departments[Math.floor(Math.random() * this.#departments.length)] as readonly string[];
    const count = LISTED_MIN + Math.random() * (LISTED_MAX - LISTED_MIN);
    const listed = new Set<string>();
    while (listed.size < count) listed.add(products[this.#rank(this.#random)] as string);
    const repriced = products[Math.floor(Math.random() * products.length)] as string;
    return edge.invoke(async ({ waitUntil }) => {
      const halo = this.#haloOf(edge);
      // The reply does not wait for these writes, so only the read can fail a request.
      if (Math.random() < VIEW_SHARE) waitUntil(halo.increment("views").catch(() => undefined));
      if (Math.random() < PRICE_SHARE) waitUntil(halo.set(repriced, PRODUCT).catch(() => undefined));
      const values = await halo.getMany([...listed]);
      if (values.some((value) => value !== PRODUCT)) this.wrongReplies++;
    });
  }
}
