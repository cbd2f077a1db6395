// What three applications cost per month in Halo and in its alternatives, at list prices. docs/comparison.md shows the table.

import PRICES from "../../common/list-prices.json" with { type: "json" };
import { priceOf, REALISTIC } from "./comparison.ts";
import { markdown } from "./markdown.ts";

const SECONDS_PER_MONTH = 30 * 86_400;
const WRITE_SHARE = 0.1;
const VALUE_GB = 1e-6;
/** Three voters and the standby. */
const COPIES = 4;
/** For one shard; see docs/operate/cost.md, "Idle costs". */
const HEALTH_CHECK_DOLLARS = 3 * 0.07;

/** `shards`: as many as keep each well below the rate at which the cluster grows. `puts`: the length of the simulation. */
const APPLICATIONS = {
  small: { title: "10,000 requests a day", perSecond: 10_000 / 86_400, storedGb: 0.01, shards: 1, puts: 60 },
  medium: { title: "20 a second", perSecond: 20, storedGb: 0.2, shards: 1, puts: 200 },
  large: { title: "5,000 a second", perSecond: 5_000, storedGb: 10, shards: 20, puts: 300 },
} as const;
type Name = keyof typeof APPLICATIONS;

/** https://developers.cloudflare.com/kv/platform/pricing/, November 2026. */
const KV = { millionReads: 0.5, millionWrites: 5, storedGbMonth: 0.5 };
/** https://upstash.com/pricing/redis, September 2026. Every fixed plan allows 10,000 commands a second or more. */
const UPSTASH = {
  millionCommands: 2,
  storage: { freeGb: 1, dollarsPerGb: 0.25 },
  bandwidth: { freeGb: 200, dollarsPerGb: 0.03 },
  fixed: [
    { dollars: 10, storedGb: 0.25, bandwidthGb: 50 },
    { dollars: 20, storedGb: 1, bandwidthGb: 100 },
    { dollars: 100, storedGb: 5, bandwidthGb: 500 },
    { dollars: 200, storedGb: 10, bandwidthGb: 1_000 },
    { dollars: 400, storedGb: 50, bandwidthGb: 5_000 },
    { dollars: 800, storedGb: 100, bandwidthGb: 10_000 },
    { dollars: 1_500, storedGb: 500, bandwidthGb: 20_000 },
  ],
};

/** Simulated dollars per million requests. */
export interface Applications {
  readonly applications: { readonly halo: Readonly<Record<Name, number>>; readonly object_per_key: number };
}

export async function measureApplications(): Promise<Applications> {
  const measure = (store: "halo" | "plain_object", { perSecond, shards, puts }: (typeof APPLICATIONS)[Name]) => {
    const rate = perSecond / shards;
    return priceOf(store, REALISTIC, { gets: rate * (1 - WRITE_SHARE), puts: rate * WRITE_SHARE }, puts);
  };
  const { small, medium, large } = APPLICATIONS;
  const halo = {
    small: await measure("halo", small),
    medium: await measure("halo", medium),
    large: await measure("halo", large),
  };
  // An object for each key gets requests that never overlap, whatever the size of the application.
  return { applications: { halo, object_per_key: await measure("plain_object", small) } };
}

function monthlyDollars(name: Name, { applications }: Applications): Readonly<Record<string, number>> {
  const { perSecond, storedGb, shards } = APPLICATIONS[name];
  const millions = (perSecond * SECONDS_PER_MONTH) / 1e6;
  const sentGb = millions * 1e6 * VALUE_GB;
  const beyond = (gb: number, { freeGb, dollarsPerGb }: typeof UPSTASH.storage) =>
    Math.max(0, gb - freeGb) * dollarsPerGb;
  const storage = storedGb * PRICES.storedGbMonth;
  const kvMillion = (1 - WRITE_SHARE) * KV.millionReads + WRITE_SHARE * KV.millionWrites;
  const fixed = UPSTASH.fixed.find((plan) => plan.storedGb >= storedGb && plan.bandwidthGb >= sentGb);
  return {
    "Halo, three replicas": millions * applications.halo[name] + COPIES * storage + shards * HEALTH_CHECK_DOLLARS,
    "Workers KV": millions * kvMillion + storedGb * KV.storedGbMonth,
    "A Durable Object for each key": millions * applications.object_per_key + storage,
    "Upstash Redis, pay as you go":
      millions * UPSTASH.millionCommands + beyond(storedGb, UPSTASH.storage) + beyond(sentGb, UPSTASH.bandwidth),
    "Upstash Redis, fixed plan": fixed?.dollars ?? Number.NaN,
  };
}

export function applicationsTable(figures: Applications): string {
  const names = Object.keys(APPLICATIONS) as Name[];
  const columns = names.map((name) => monthlyDollars(name, figures));
  const shown = (dollars = Number.NaN) =>
    `$${dollars < 10 ? dollars.toFixed(2) : Math.round(dollars).toLocaleString("en-US")}`;
  const rows = Object.keys(columns[0] ?? {}).map((store) => [store, ...columns.map((column) => shown(column[store]))]);
  return markdown(["Per month", ...names.map((name) => APPLICATIONS[name].title)], rows);
}
