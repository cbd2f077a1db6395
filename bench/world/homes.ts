// Four homes beside one home, and beside one plain object for each key. The client and the whole Worker run on the
// simulated platform of the deployment tests. bench/README.md, "Several homes", describes the scenarios.

import type { Halo } from "../../client/index.ts";
import { homeOfObject } from "../../routing/regions/homes.ts";
import type { Region } from "../../routing/regions/region.ts";
import { locationOf, regionRoundTripMs } from "../../routing/regions/region-distance.ts";
import { dataCentreOfMajority } from "../../routing/topology/data-centres.ts";
import type { Topology } from "../../routing/topology/topology.ts";
import { TopologyView } from "../../routing/topology/topology-view.ts";
import { DataCentres } from "../../test/support/platform/data-centres.ts";
import { Deployment } from "../../test/support/platform/deployment.ts";
import { failedShare, runTraffic } from "../../test/support/platform/traffic.ts";
import { VirtualTime } from "../../test/support/platform/virtual-time.ts";
import { drawDataCentre } from "../../tools/platform/profiles.ts";
import { median, round, sum } from "../harness/statistics.ts";
import { found, judge, target, type Verdict } from "../harness/targets.ts";
import { dollars, usageOf } from "../trickle/bill.ts";
import { each, since } from "./comparison.ts";
import { measureFarMiss } from "./far-miss.ts";
import { nearest, OBJECT_REGIONS, PLATFORM, REGIONS } from "./map.ts";

const HOMES = ["weur", "enam", "apac", "oc"] as const;
const ONE_HOME = ["weur"] as const;
const OPERATIONS = ["get", "put", "limit", "miss"] as const;
type Operation = (typeof OPERATIONS)[number];

/** How often each operation is timed from each region in one deployment, after one round that warms the home up. */
const ROUNDS = 3;
const PAUSE_MS = 500;
/** The number of deployments with placed voters. It takes many, because each gets its own random data centres. */
const PLACED_DEPLOYMENTS = 9;
const REQUESTS_PER_SECOND = 20;
const LEAD_IN_SECONDS = 10;
const PRICED_SECONDS = 60;
const OUTAGE_SECONDS = 5;
/** The wait for background work. It is longer than the standby's alarm takes to bring the standby up to date. */
const SETTLE_MS = 150_000;
const HOUR_MS = 3_600_000;
const KEYS = 1_000;
const VALUE = "v".repeat(300);

const TARGETS = [
  target("get_p50_ms", "four homes: worst strong GET", { most: 16 }, "ms"),
  target("put_p50_ms", "four homes: worst PUT", { most: 45 }, "ms"),
  target("limit_p50_ms", "four homes: worst rate limit", { most: 45 }, "ms"),
  target("miss_p50_ms", "four homes: worst getOrSet miss", { most: 45 }, "ms"),
  target("price_ratio", "four homes: price ÷ one home", { most: 1.2 }),
  target("main_home_lost_failed_share", "four homes: failed share without the main home", { most: 0 }, ""),
  target("idle_hour_calls", "four homes: calls in an idle hour", { most: 0 }, ""),
];

export type Medians = Readonly<Record<`${Operation}_p50_ms`, number>>;
export type Layout = Awaited<ReturnType<typeof compareLayout>>;
export type Homes = Awaited<ReturnType<typeof measureHomes>>;

export async function measureHomes() {
  const [several, one] = [await bill(HOMES), await bill(ONE_HOME)];
  return {
    homes: {
      ...(await compareLayout(false)),
      ...(await measureFarMiss()).homes,
      price_ratio: round(several.perMillion / one.perMillion),
      dollars_per_million: { homes: round(several.perMillion), one_home: round(one.perMillion) },
      main_home_lost_failed_share: await failedWithoutMainHome(HOMES),
      one_home_lost_failed_share: await failedWithoutMainHome(ONE_HOME),
      idle_hour_calls: several.idleCalls,
      placed_apart: await compareLayout(true),
    },
  };
}

export function judgeHomes({ homes }: Homes): readonly Verdict[] {
  return judge(TARGETS, Object.fromEntries(TARGETS.map(({ id }) => [id, found(Reflect.get(homes, id))])));
}

/** The visitors of one deployment. Each calls the edge in its own region. */
class Visitors {
  readonly deployment: Deployment;
  readonly #homes: readonly Region[];
  readonly #stores: Promise<void>[] = [];
  readonly #clients = new Map<Region, Halo>();
  #misses = 0;

  constructor(deployment: Deployment, homes: readonly Region[]) {
    this.deployment = deployment;
    this.#homes = homes;
  }

  /** Sends one request. Rejects unless Halo has served it, because the clients neither retry nor fall back. */
  async send(region: Region, operation: Operation): Promise<void> {
    const halo = this.#client(region);
    const key = Math.floor(Math.random() * KEYS);
    if (operation === "get") await halo.get(`session:${key}`, { consistency: "strong" });
    else if (operation === "put") await halo.set(`session:${key}`, VALUE);
    else if (operation === "limit") await halo.rateLimit(`ip:${key}`, { limit: 100, windowMs: 60_000 });
    else {
      const { source } = await halo.getOrSetEntry(`page:${this.#misses++}`, () => VALUE);
      if (source !== "loaded") throw new Error(`a miss from ${region} was ${source}`);
    }
  }

  /** Sends a request of the priced mix from one of `regions`. */
  sendAny(regions: readonly Region[]): Promise<void> {
    const [region, share] = [regions[Math.floor(Math.random() * regions.length)] as Region, Math.random()];
    return this.send(region, share < 0.7 ? "get" : share < 0.8 ? "put" : "limit");
  }

  /** Returns how long the visitor waits, in milliseconds. Then waits for the work in `waitUntil`. */
  async time(region: Region, operation: Operation): Promise<number> {
    const { time } = this.deployment;
    await time.pass(PAUSE_MS);
    const startedMs = time.nowMs;
    await this.send(region, operation);
    const takenMs = time.nowMs - startedMs;
    await Promise.all(this.#stores.splice(0));
    return takenMs;
  }

  #client(region: Region): Halo {
    const waitUntil = (store: Promise<void>) => void this.#stores.push(store);
    const halo = this.#clients.get(region) ?? this.deployment.client({ waitUntil, retry: { attemptsMax: 1 } }, region);
    this.#clients.set(region, halo);
    return this.#homes.length > 1 ? halo.near({ cf: locationOf(region) }) : halo;
  }
}

/** Creates all homes, and runs `measure`. `isPlaced`: objects get drawn data centres, and voters are placed apart. */
async function deployed<T>(
  homes: readonly Region[],
  measure: (visitors: Visitors) => Promise<T>,
  { seed = 1, isPlaced = false } = {},
): Promise<T> {
  const time = new VirtualTime();
  const uninstall = time.install(seed);
  const deployment = new Deployment(time, { HALO_HOME: homes.join(), HALO_SHARDS: "1" });
  try {
    const dataCentres = isPlaced ? new DataCentres(deployment, seed) : undefined;
    // Derives the Worker's data centre from the seed, so that successive seeds cover the distribution evenly. A few
    // random draws would skew the medians.
    dataCentres?.relocate(
      "edge",
      drawDataCentre(PLATFORM, () => (seed - 0.5) / PLACED_DEPLOYMENTS),
    );
    for (const home of homes) await deployment.client({}, home).at(home).set("first", home);
    if (dataCentres !== undefined) await placeVoters(deployment, dataCentres);
    return await measure(new Visitors(deployment, homes));
  } finally {
    deployment.close();
    uninstall();
  }
}

/** Runs a health check. Throws if a data centre then has a majority of the voters of a home. */
async function placeVoters(deployment: Deployment, dataCentres: DataCentres): Promise<void> {
  const { objects, time } = deployment;
  await deployment.cron();
  await time.pass(SETTLE_MS);
  for (const directory of [...objects.values()].filter(({ name }) => name.includes(":directory"))) {
    const topology = await time.until(directory.call("read", []) as Promise<Topology>);
    for (const { replicas } of new TopologyView(topology).shards) {
      const shared = dataCentreOfMajority(replicas.map(({ name }) => dataCentres.of(name)));
      if (shared !== undefined) throw new Error(`${topology.cluster} still has a majority in ${shared}`);
    }
  }
}

/** Returns the median latencies from each region, and the worst medians among the regions that have a home. */
async function compareLayout(isPlaced: boolean) {
  const [several, one] = [await sample(HOMES, isPlaced), await sample(ONE_HOME, isPlaced)];
  const mediansOf = (of: (operation: Operation) => number) =>
    Object.fromEntries(OPERATIONS.map((operation) => [`${operation}_p50_ms`, round(of(operation))])) as Medians;
  const regions = await each(REGIONS, async (region) => ({
    home: several.homeOf.get(region),
    homes: mediansOf((operation) => several.medianMs(region, operation)),
    one_home: mediansOf((operation) => one.medianMs(region, operation)),
    object_per_key: objectPerKey(region, several.extraMs),
  }));
  return { ...mediansOf((operation) => Math.max(...HOMES.map((home) => several.medianMs(home, operation)))), regions };
}

/**
 * Times each operation from each region. The result's `extraMs` is the median time that a call to a new object takes
 * longer because of that object's data centre.
 */
async function sample(homes: readonly Region[], isPlaced: boolean) {
  const timings: { readonly region: Region; readonly operation: Operation; readonly ms: number }[] = [];
  const extrasMs: number[] = [];
  const homeOf = new Map<Region, string>();
  const measure = async (visitors: Visitors) => {
    const { deployment } = visitors;
    for (const region of REGIONS) {
      const near = deployment.client({}, region).near({ cf: locationOf(region) });
      await near.set("warm-up", 0);
      homeOf.set(region, await near.home());
      for (const operation of OPERATIONS) await visitors.time(region, operation);
      for (let at = 0; at < ROUNDS; at++)
        for (const operation of OPERATIONS)
          timings.push({ region, operation, ms: await visitors.time(region, operation) });
    }
    for (let at = 0; at < ROUNDS; at++) extrasMs.push(deployment.dataCentres?.extraMs("edge", `key ${at}`) ?? 0);
  };
  for (let seed = 1; seed <= (isPlaced ? PLACED_DEPLOYMENTS : 1); seed++)
    await deployed(homes, measure, { seed, isPlaced });
  const medianMs = (region: Region, operation: Operation) =>
    median(timings.filter((one) => one.region === region && one.operation === operation).map(({ ms }) => ms));
  return { medianMs, homeOf, extraMs: median(extrasMs) };
}

/** Computes the medians of an object that starts as near to the visitor as the platform allows. */
function objectPerKey(region: Region, extraMs: number) {
  const { roundTrip, write, coldStart, create } = PLATFORM;
  const callMs = Math.max(roundTrip.p50Ms + extraMs, regionRoundTripMs(region, nearest(region, OBJECT_REGIONS)));
  const after = (startMs: number) => ({ get_p50_ms: startMs + callMs, put_p50_ms: startMs + callMs + write.p50Ms });
  return { warm: after(0), cold: after(coldStart.p50Ms), new: after(create.p50Ms) };
}

/** Returns the dollars for a million requests from the four regions, and the calls of a later hour without requests. */
function bill(homes: readonly Region[]) {
  return deployed(homes, async (visitors) => {
    const { deployment } = visitors;
    const { time } = deployment;
    const serve = (seconds: number) =>
      runTraffic(
        time,
        seconds,
        () => REQUESTS_PER_SECOND,
        () => visitors.sendAny(HOMES),
      );
    await serve(LEAD_IN_SECONDS);
    const before = usageOf(deployment);
    const counts = await serve(PRICED_SECONDS);
    if (failedShare(counts) > 0) throw new Error(`requests to ${homes} have failed without a fault`);
    const perMillion = (1e6 * dollars(since(before, usageOf(deployment)), 0)) / sum(counts.map(({ sent }) => sent));
    await time.pass(SETTLE_MS);
    const settled = usageOf(deployment);
    await time.pass(HOUR_MS);
    return { perMillion, idleCalls: usageOf(deployment).calls - settled.calls };
  });
}

/**
 * Makes the calls to the main home fail in one run, and hang in another. Returns the share of failed requests from the
 * other regions in the worse run.
 */
async function failedWithoutMainHome(homes: readonly Region[]): Promise<number> {
  const faults = [() => Promise.reject(new Error("Network connection lost.")), () => new Promise(() => undefined)];
  const shares: number[] = [];
  for (const fault of faults) {
    const counts = await deployed(homes, (visitors) => {
      const { deployment } = visitors;
      deployment.onCall = ({ to }) => homeOfObject(to) === undefined && fault();
      deployment.endEdges();
      return runTraffic(
        deployment.time,
        OUTAGE_SECONDS,
        () => REQUESTS_PER_SECOND,
        () => visitors.sendAny(HOMES.slice(1)),
      );
    });
    shares.push(failedShare(counts));
  }
  return round(Math.max(...shares));
}
