// What the site costs in a month, at list prices. docs/pricing.md shows the table.
//
// Only the numbers of calls, shards and relays come from the runs. Writes are priced as single PUTs, because a scaled
// run has too few of them to show how they share commits.

import PRICES from "../../common/list-prices.json" with { type: "json" };
import { median, sum } from "../harness/statistics.ts";
import { markdown } from "../world/markdown.ts";
import type { Figures } from "./seconds.ts";

const DAYS = 30;
const MILLION_SECONDS = (DAYS * 86_400) / 1e6;
/** The price of a million single PUTs in docs/reference/cost.md, minus the Worker's request and the edge's call. */
const WRITE_DOLLARS = 2.64 - PRICES.workerMillionRequests - PRICES.objectMillionRequests;
/** The monthly price of an active shard, from the upper end of the daily range in docs/reference/cost.md. */
const SHARD_DOLLARS = DAYS * 0.49;
const RELAY_DOLLARS = MILLION_SECONDS * PRICES.objectGb * PRICES.objectMillionGbSeconds;

interface Priced {
  readonly title: string;
  readonly runs: readonly Figures[];
  readonly writesPerSecond: number;
}

export function pricesTable(sites: readonly Priced[]): string {
  const rows = sites.map(({ title, runs, writesPerSecond }) => {
    const usual = (name: keyof Figures) => median(runs.map((run) => run[name]));
    const items = [
      usual("steady_real_calls_per_second") * MILLION_SECONDS * PRICES.objectMillionRequests,
      writesPerSecond * MILLION_SECONDS * WRITE_DOLLARS,
      usual("shards") * SHARD_DOLLARS + usual("steady_relays") * RELAY_DOLLARS,
    ].map((dollars) => 10 * Math.round(dollars / 10));
    return [title, ...[...items, sum(items)].map((dollars) => `$${dollars.toLocaleString("en-US")}`)];
  });
  return markdown(["Per month", "Calls to objects", "Writes", "Awake shards and relays", "Total"], rows);
}
