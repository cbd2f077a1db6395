// Halo beside one plain Durable Object, from a Worker in the home region: latency and price at four rates of traffic, requests
// under faults, contended transactions and an idle hour. Halo has one shard, except where stated, and its standby.

import { Platform } from "../../test/simulation/platform.ts";
import { SeededRandom } from "../../test/simulation/random.ts";
import type { SwarmConfig } from "../../test/simulation/swarm.ts";
import { spreadKeys } from "../../test/simulation/transactions/workload.ts";
import { dataCentreOfMajority } from "../../tools/cli/place/choice.ts";
import { percentile, round, sum } from "../harness/statistics.ts";
import { dollars, type Usage } from "../trickle/bill.ts";
import { HaloSubject } from "./halo-subject.ts";
import { PLATFORM } from "./map.ts";
import { placeVoters } from "./placed.ts";
import { DEADLINE_MS, PlainObject } from "./plain-object.ts";
import { healthy } from "./planet.ts";
import { FAULTS, type Fault, HOME, LOST_DATA_CENTRE, type Subject, type Timing } from "./subject.ts";

export const STORES = ["halo", "one_voter", "plain_object"] as const;
export type Store = (typeof STORES)[number];
/** `placed`: Halo after `halo-cache place`. */
type Measured = Store | "placed";

/** Requests at random times with these rates, or GETs and PUTs in turn with a fixed pause. */
type Traffic = { readonly gets: number; readonly puts: number } | { readonly everySeconds: number };
export const TRAFFIC = {
  busy: { gets: 100, puts: 30 },
  steady: { gets: 1, puts: 0.1 },
  hibernated: { everySeconds: 30 },
  cold: { everySeconds: 200 },
} as const satisfies Record<string, Traffic>;

/** Of GETs and of PUTs, at least. */
export const SAMPLES = 500;
/** Cold starts vary so much that the p99 of SAMPLES is off by a tenth or more. */
const COLD_SAMPLES = 4 * SAMPLES;
/** Clusters over which the samples with drawn data centres are spread. */
const DRAWN_CLUSTERS = 50;
/** Shards over which the loss of a data centre is counted. The share has a standard error of one percentage point. */
const DRAWN_SHARDS = 2_000;
const PRICED_PUTS = 40;
export const KEYS = 5;
const DEFAULT_SHARDS = 4;
/** Longer than any request takes. */
const DRAIN_SECONDS = DEADLINE_MS / 1_000 + 1;
/** Longer than the standby's alarm takes to bring it up to date. */
const SETTLE_SECONDS = 150;

/** Requests are counted for `seconds` from the fault on. */
const FAULT_RUNS: Readonly<Record<Fault, { clusters: number; seconds: number; gets: number; puts: number }>> = {
  stall: { clusters: 1, seconds: PLATFORM.storageStallMs / 1_000, gets: 20, puts: 5 },
  reset: { clusters: 10, seconds: 2, gets: 20, puts: 5 },
  deploy: { clusters: 10, seconds: 2, gets: 20, puts: 5 },
  data_centre: { clusters: 200, seconds: 2, gets: 1, puts: 1 },
};
const BEFORE_FAULT_SECONDS = 2;

const HOT_KEYS = 12;
const KEYS_PER_TRANSACTION = 3;
const CONTENDED_SECONDS = 10;
const OTHER_PUTS_PER_SECOND = 20;
/** Transactions a second, offered in turn until the commits no longer rise. */
const OFFERED_RATES = [10, 15, 20, 30, 45, 70, 100, 150, 250];

export interface Latency {
  readonly get: { readonly p50_ms: number; readonly p99_ms: number };
  readonly put: Latency["get"];
  /** For a million requests of this traffic, with those of the Worker. */
  readonly dollars_per_million: number;
}

export const TRAFFIC_NAMES = Object.keys(TRAFFIC) as (keyof typeof TRAFFIC)[];

export type Comparison = Awaited<ReturnType<typeof compare>>;

export async function compare() {
  return {
    ...(await compareLatency()),
    ...(await compareFaults()),
    ...(await compareLoad()),
    ...(await comparePlacement()),
  };
}

export async function compareLatency() {
  const byStore = (traffic: Traffic, isDrawn: boolean) =>
    each(STORES, (store) => latencyOf(store, traffic, isDrawn, traffic === TRAFFIC.cold ? COLD_SAMPLES : SAMPLES));
  return {
    latency: await each(TRAFFIC_NAMES, (name) => byStore(TRAFFIC[name], false)),
    drawn: { steady: await byStore(TRAFFIC.steady, true) },
  };
}

export async function compareFaults() {
  const stores = ["halo", "plain_object"] as const;
  return { faults: await each(FAULTS, (fault) => each(stores, (store) => underFault(store, fault))) };
}

export async function compareLoad() {
  return { contended: await contended(), idle_hour: await idleHour() };
}

/** With drawn data centres, before and after `halo-cache place`. */
export async function comparePlacement() {
  const stores = ["halo", "placed", "plain_object"] as const;
  return {
    placement: {
      latency: await each(TRAFFIC_NAMES, (name) =>
        each(stores, (store) => timesOf(store, TRAFFIC[name], true, SAMPLES)),
      ),
      without_majority: { halo: shareWithoutMajority(false), placed: shareWithoutMajority(true) },
      placed_data_centre_fault: await underFault("placed", "data_centre", DRAWN_CLUSTERS),
    },
  };
}

/** The share of shards of three voters that lose their majority with the largest data centre. */
export function shareWithoutMajority(isPlaced: boolean, shards = DRAWN_SHARDS): number {
  const platform = new Platform(PLATFORM, new SeededRandom("placement"));
  const lost = Array.from({ length: shards }, (_, shard) => {
    const voters = [0, 1, 2].map((replica) => `${shard}.${replica}`);
    if (isPlaced) placeVoters(platform, voters);
    return Number(dataCentreOfMajority(voters.map((name) => platform.dataCentreOf(name))) === LOST_DATA_CENTRE);
  });
  return sum(lost) / shards;
}

/** `isDrawn`: data centres come from the platform's distribution. Otherwise any two places are a round trip apart. */
export async function latencyOf(store: Store, traffic: Traffic, isDrawn: boolean, samples = SAMPLES): Promise<Latency> {
  const times = await timesOf(store, traffic, isDrawn, samples);
  return { ...times, dollars_per_million: await priceOf(store, traffic, isDrawn, Math.min(samples, PRICED_PUTS)) };
}

async function timesOf(store: Measured, traffic: Traffic, isDrawn: boolean, samples: number) {
  const clusters = isDrawn ? DRAWN_CLUSTERS : Math.ceil(samples / SAMPLES);
  const [gets, puts]: [Timing[], Timing[]] = [[], []];
  for (let seed = 0; seed < clusters; seed++) {
    const subject = create(store, configOf(seed, isDrawn));
    const sent = await measured(subject, () => serve(subject, traffic, Math.ceil(samples / clusters)));
    gets.push(...sent.gets);
    puts.push(...sent.puts);
  }
  const failed = [...gets, ...puts].filter(({ isOk }) => !isOk).length;
  if (failed > 0) throw new Error(`${failed} requests to ${store} have failed without a fault`);
  const shares = (timings: readonly Timing[]) => ({ p50_ms: msAt(timings, 0.5), p99_ms: msAt(timings, 0.99) });
  return { get: shares(gets), put: shares(puts) };
}

/** Rows are counted on SQLite, which takes several times as long as its stand-in. So this run is shorter, on one cluster. */
function priceOf(store: Store, traffic: Traffic, isDrawn: boolean, putCount: number): Promise<number> {
  return measured(create(store, { ...configOf(0, isDrawn), storesInSqlite: true }), async (subject) => {
    const before = subject.usage;
    const { gets, puts } = await serve(subject, traffic, putCount);
    const requests = gets.length + puts.length;
    return round((dollars(since(before, subject.usage), requests) * 1e6) / requests);
  });
}

/** Sends so many PUTs, and the GETs that go with them. Half of the GETs read the key that was written last. */
export async function serve(subject: Subject, traffic: Traffic, putCount: number) {
  const { random, world } = subject;
  let lastKey = random.pick(world.keys);
  const get = () => subject.get(random.chance(0.5) ? lastKey : random.pick(world.keys));
  const put = () => {
    lastKey = random.pick(world.keys);
    return subject.put(lastKey);
  };
  const isRegular = "everySeconds" in traffic;
  const getCount = isRegular ? putCount : Math.round((putCount * traffic.gets) / traffic.puts);
  const gapMs = (kind: "gets" | "puts") => (at: number) => {
    if (!isRegular) return random.exponential(1_000 / traffic[kind]);
    return traffic.everySeconds * (kind === "puts" && at === 0 ? 1_000 : 2_000);
  };
  const gets = subject.send(getCount, gapMs("gets"), get);
  const puts = subject.send(putCount, gapMs("puts"), put);
  while (gets.length < getCount || puts.length < putCount) await subject.run(isRegular ? traffic.everySeconds : 1);
  return { gets, puts };
}

/** `slowest_put_ms`: in any cluster. A PUT that fails counts with the time until it failed. */
export async function underFault(store: Measured, fault: Fault, clusters = FAULT_RUNS[fault].clusters) {
  const { seconds, ...perSecond } = FAULT_RUNS[fault];
  const [gets, puts]: [Timing[], Timing[]] = [[], []];
  for (let seed = 0; seed < clusters; seed++) {
    const config = configOf(seed, fault === "data_centre");
    await measured(create(store, config), async (subject) => {
      const { random, world } = subject;
      const load = (kind: "gets" | "puts", forSeconds: number) =>
        subject.send(
          forSeconds * perSecond[kind],
          (at) => ((at === 0 ? random.next() : 1) * 1_000) / perSecond[kind],
          () => (kind === "gets" ? subject.get(random.pick(world.keys)) : subject.put(random.pick(world.keys))),
        );
      load("gets", BEFORE_FAULT_SECONDS);
      load("puts", BEFORE_FAULT_SECONDS);
      await subject.run(BEFORE_FAULT_SECONDS);
      subject.strike(fault);
      const sent = { gets: load("gets", seconds), puts: load("puts", seconds) };
      await subject.run(seconds + DRAIN_SECONDS);
      gets.push(...sent.gets);
      puts.push(...sent.puts);
    });
  }
  const succeeded = [...gets, ...puts].filter(({ isOk }) => isOk).length;
  const failed_share = round(1 - succeeded / (clusters * seconds * (perSecond.gets + perSecond.puts)));
  return { failed_share, slowest_put_ms: msAt(puts, 1) };
}

async function contended() {
  let peak = 0;
  for (const rate of OFFERED_RATES) {
    const { commits } = await contend(rate);
    if (commits <= peak) break;
    peak = commits;
  }
  const { commits, others } = await contend(2 * peak);
  return {
    commits_per_second: round(commits),
    peak_commits_per_second: round(peak),
    other_put_p99_ms: msAt(others, 0.99),
  };
}

/** Offers transactions at this rate, beside PUTs of other keys. Counts the commits that are answered while the load lasts. */
function contend(perSecond: number) {
  const config = configOf(0, false, DEFAULT_SHARDS);
  return measured(new HaloSubject(config), async (halo) => {
    const { random, world } = halo;
    const hot = spreadKeys(world.view, "hot", HOT_KEYS);
    const stream = (rate: number, request: () => Promise<boolean>) =>
      halo.send(Math.round(rate * CONTENDED_SECONDS), () => random.between(0, 2_000 / rate), request);
    const endMs = world.loop.nowMs + CONTENDED_SECONDS * 1_000;
    const sent = stream(perSecond, () => halo.putAll(random.shuffled(hot).slice(0, KEYS_PER_TRANSACTION)));
    const others = stream(OTHER_PUTS_PER_SECOND, () => halo.put(random.pick(world.keys)));
    await halo.run(CONTENDED_SECONDS + 2 * DRAIN_SECONDS);
    return {
      commits: sum(sent.map(({ isOk, endedMs }) => Number(isOk && endedMs <= endMs))) / CONTENDED_SECONDS,
      others,
    };
  });
}

/** The default cluster, in the hour after the work of its last writes has ended. */
function idleHour() {
  return measured(new HaloSubject(configOf(0, false, DEFAULT_SHARDS)), async (halo) => {
    await halo.run(SETTLE_SECONDS);
    const before = halo.usage;
    await halo.run(3_600);
    const { calls, rows } = since(before, halo.usage);
    return { calls, rows: round(rows) };
  });
}

export function configOf(seed: number, isDrawn: boolean, shards = 1): SwarmConfig {
  const config = healthy([HOME], 0, shards);
  const platform = isDrawn ? PLATFORM : config.platform;
  return {
    ...config,
    seed: `comparison ${seed}`,
    platform,
    keysPerShard: KEYS,
    readEverywhere: [],
    storesInSqlite: false,
  };
}

function create(store: Measured, config: SwarmConfig): Subject {
  if (store === "plain_object") return new PlainObject({ ...config, storesInSqlite: false });
  if (store === "one_voter") return new HaloSubject({ ...config, cluster: { ...config.cluster, replicas: 1 } });
  const halo = new HaloSubject(config);
  // Until the first request, a world has only the voters of its one shard.
  const voters = halo.world.hosts.map(({ name }) => name);
  if (store === "placed") placeVoters(halo.world.platform, voters);
  return halo;
}

export async function measured<S extends Subject, T>(subject: S, measure: (subject: S) => Promise<T>): Promise<T> {
  try {
    await subject.warmUp();
    return await measure(subject);
  } finally {
    subject.world.dispose();
  }
}

function since(before: Usage, after: Usage): Usage {
  return {
    calls: after.calls - before.calls,
    billed_seconds: after.billed_seconds - before.billed_seconds,
    rows: after.rows - before.rows,
    rows_read: after.rows_read - before.rows_read,
  };
}

export function msAt(timings: readonly Timing[], share: number): number {
  return round(
    percentile(
      timings.map(({ ms }) => ms),
      share,
    ),
  );
}

export async function each<Name extends string, T>(
  names: readonly Name[],
  of: (name: Name) => Promise<T>,
): Promise<Record<Name, T>> {
  const entries: [Name, T][] = [];
  for (const name of names) entries.push([name, await of(name)]);
  return Object.fromEntries(entries) as Record<Name, T>;
}
