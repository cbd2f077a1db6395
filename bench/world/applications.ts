// What three applications cost per month in Halo and in its alternatives, at list prices. docs/pricing.md shows the table.

import PRICES from "../../common/list-prices.json" with { type: "json" };
import { measureZipf, ZIPF } from "../hits/zipf.ts";
import { each, priceOf, REALISTIC } from "./comparison.ts";
import { markdown } from "./markdown.ts";

const SECONDS_PER_MONTH = 30 * 86_400;
const WRITE_SHARE = 0.1;
const VALUE_BYTES = 1_000;
/**
 * How long traffic runs before it is priced. By then, nearly every isolate of the largest application has called each
 * shard.
 */
const LEAD_IN_SECONDS = 15;
/** The number of isolates with bounded reads. Each one evaluates the whole Worker, so 500 would take minutes. */
const BOUNDED_ISOLATES = 50;
/** How often the data is stored: on three voters and the standby. */
const COPIES = 4;
/** The monthly price of one shard's health checks; see docs/reference/cost.md, "Idle costs". */
const HEALTH_CHECK_DOLLARS = 3 * 0.07;

/**
 * The priced applications. Each has enough `shards` to stay well below the rate at which the cluster grows. Its
 * simulation ends after `puts` PUTs.
 */
const APPLICATIONS = {
  small: {
    title: "10,000 requests a day",
    perSecond: 10_000 / 86_400,
    storedGb: 0.01,
    shards: 1,
    isolates: 20,
    puts: 60,
  },
  medium: { title: "20 a second", perSecond: 20, storedGb: 0.2, shards: 1, isolates: 20, puts: 200 },
  large: { title: "5,000 a second", perSecond: 5_000, storedGb: 10, shards: 20, isolates: 500, puts: 300 },
} as const;
type Name = keyof typeof APPLICATIONS;
const NAMES = Object.keys(APPLICATIONS) as Name[];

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
  readonly applications: {
    readonly halo: Readonly<Record<Name, number>>;
    /** The price of the largest application with bounded reads. */
    readonly halo_bounded: number;
    readonly object_per_key: number;
  };
}

export async function measureApplications(): Promise<Applications> {
  const halo = await each(NAMES, (name) => strongPrice("halo", name));
  const halo_bounded = await boundedPrice();
  // The small application gives this price for all sizes, because the requests to a key's own object never overlap.
  return { applications: { halo, halo_bounded, object_per_key: await strongPrice("plain_object", "small") } };
}

/** The monthly dollars of the largest application in Halo, with strong reads. */
export async function measureVolume(): Promise<number> {
  return Math.round(haloDollars("large", await strongPrice("halo", "large")));
}

/** Simulates one shard, with its share of the load from all isolates. */
function strongPrice(store: "halo" | "plain_object", name: Name): Promise<number> {
  const { perSecond, shards, isolates, puts } = APPLICATIONS[name];
  const rate = perSecond / shards;
  const setting = { ...REALISTIC, isolates, valueBytes: VALUE_BYTES, leadInSeconds: LEAD_IN_SECONDS };
  return priceOf(store, setting, { gets: rate * (1 - WRITE_SHARE), puts: rate * WRITE_SHARE }, puts);
}

/**
 * Prices one shard of the largest application with a bound of one second. It uses `measureZipf`, because local hits
 * need the whole Worker, the Cache API, and keys of unequal popularity.
 */
async function boundedPrice(): Promise<number> {
  const { shards, puts } = APPLICATIONS.large;
  const perSecond = APPLICATIONS.large.perSecond / shards;
  const times = { warmUpSeconds: LEAD_IN_SECONDS, seconds: puts / (perSecond * WRITE_SHARE) };
  const dataCentres = ZIPF.dataCentres.map(() => "weur" as const);
  const workload = { ...ZIPF, ...times, perSecond, writeShare: WRITE_SHARE, isolates: BOUNDED_ISOLATES, dataCentres };
  return (await measureZipf(workload, 1)).dollars_per_million;
}

function haloDollars(name: Name, perMillion: number): number {
  const { perSecond, storedGb, shards } = APPLICATIONS[name];
  const requests = (perMillion * perSecond * SECONDS_PER_MONTH) / 1e6;
  return requests + COPIES * storedGb * PRICES.storedGbMonth + shards * HEALTH_CHECK_DOLLARS;
}

function monthlyDollars(name: Name, { applications }: Applications): Readonly<Record<string, number>> {
  const { perSecond, storedGb } = APPLICATIONS[name];
  const millions = (perSecond * SECONDS_PER_MONTH) / 1e6;
  const sentGb = (millions * VALUE_BYTES) / 1_000;
  const beyond = (gb: number, { freeGb, dollarsPerGb }: typeof UPSTASH.storage) =>
    Math.max(0, gb - freeGb) * dollarsPerGb;
  const storage = storedGb * PRICES.storedGbMonth;
  const kvMillion = (1 - WRITE_SHARE) * KV.millionReads + WRITE_SHARE * KV.millionWrites;
  const fixed = UPSTASH.fixed.find((plan) => plan.storedGb >= storedGb && plan.bandwidthGb >= sentGb);
  return {
    "Halo, strong reads": haloDollars(name, applications.halo[name]),
    "Halo, reads with a bound of one second":
      name === "large" ? haloDollars(name, applications.halo_bounded) : Number.NaN,
    "Workers KV": millions * kvMillion + storedGb * KV.storedGbMonth,
    "A Durable Object for each key": millions * applications.object_per_key + storage,
    "Upstash Redis, pay as you go":
      millions * UPSTASH.millionCommands + beyond(storedGb, UPSTASH.storage) + beyond(sentGb, UPSTASH.bandwidth),
    "Upstash Redis, fixed plan": fixed?.dollars ?? Number.NaN,
  };
}

export function applicationsTable(figures: Applications): string {
  const columns = NAMES.map((name) => monthlyDollars(name, figures));
  const shown = (dollars = Number.NaN) =>
    Number.isNaN(dollars) ? "–" : `$${dollars < 10 ? dollars.toFixed(2) : Math.round(dollars).toLocaleString("en-US")}`;
  const rows = Object.keys(columns[0] ?? {}).map((store) => [store, ...columns.map((column) => shown(column[store]))]);
  return markdown(["Per month", ...NAMES.map((name) => APPLICATIONS[name].title)], rows);
}
