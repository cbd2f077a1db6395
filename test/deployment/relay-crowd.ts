// A few isolates that count as a crowd, for the tests of relays. Each isolate of the simulated platform is costly.

import { expect } from "vitest";
import type { GetOptions, Halo } from "../../client/index.ts";
import type { Region } from "../../routing/regions/region.ts";
import { slotOf } from "../../routing/slots.ts";
import { RELAYS } from "../../worker/shards/relay-protocol.ts";
import { isRelay, type ObjectCall, type Variables } from "../support/platform/deployment.ts";
import { type Cluster, withCluster } from "../support/platform/fixture.ts";
import { callsDuring } from "../support/platform/homes.ts";
import { type Edit, releaseWith } from "../support/platform/isolate.ts";

/** Two isolates are a crowd after a few calls, and remember that for an hour. With two relays, three isolates share one. */
export const LOW_THRESHOLDS: readonly Edit[] = [
  ["CAPACITY_SHARE = 0.7", "CAPACITY_SHARE = 0.002"],
  ["CROWDED_QUEUE_MS = 200", "CROWDED_QUEUE_MS = 0"],
  ["CROWDED_CALLS_MIN = 8", "CROWDED_CALLS_MIN = 4"],
  ["CROWD_QUEUE_MS = 30", "CROWD_QUEUE_MS = 0"],
  ["CROWDED_MS = 15e3", "CROWDED_MS = 36e5"],
  [`RELAYS = ${RELAYS}`, "RELAYS = 2"],
];
export const EAGER_RELEASE = releaseWith(...LOW_THRESHOLDS);
export const ONE_SHARD = { HALO_SHARDS: "1", HALO_STANDBY: "off" };
const ROUNDS_MAX = 20;

export function withLowThresholds(variables: Variables, work: (cluster: Cluster) => Promise<void>): Promise<void> {
  return withCluster({ ...ONE_SHARD, ...variables }, (cluster) => {
    cluster.deployment.releaseOf = () => EAGER_RELEASE;
    return work(cluster);
  });
}

/** Clients that do not retry, each of its own isolate. The first shares that of `cluster.halo`, if it is in the home. */
export function crowdOf({ deployment }: Cluster, region?: Region, isolates = 3): Halo[] {
  return Array.from({ length: isolates }, (_, at) => deployment.client({ retry: { attemptsMax: 1 } }, region, at));
}

export function relaysOf({ deployment }: Cluster) {
  return [...deployment.objects.values()].filter(({ name }) => isRelay(name));
}

/** The calls of edges, split by their target. */
export async function edgeCallsDuring(cluster: Cluster, work: () => Promise<unknown>) {
  const calls: ObjectCall[] = (await callsDuring(cluster, work)).filter(({ from }) => from === "edge");
  return { relayed: calls.filter(({ to }) => isRelay(to)), direct: calls.filter(({ to }) => !isRelay(to)) };
}

/** Repeats `round` until its edges call only relays, and returns those calls. */
export async function untilRelayed(cluster: Cluster, round: () => Promise<unknown>): Promise<ObjectCall[]> {
  for (let rounds = 0; rounds < ROUNDS_MAX; rounds++) {
    const { relayed, direct } = await edgeCallsDuring(cluster, round);
    if (relayed.length > 0 && direct.length === 0) return relayed;
  }
  throw new Error("the shard is not relayed");
}

/** Expects that the edges call only relays during `work`. */
export async function expectRelayed(cluster: Cluster, work: () => Promise<unknown>): Promise<void> {
  const { relayed, direct } = await edgeCallsDuring(cluster, work);
  expect(direct.map(({ method, to }) => `${method} ${to}`)).toEqual([]);
  expect(relayed.length).toBeGreaterThan(0);
}

export function readAll(crowd: readonly Halo[], key = "k", options: GetOptions = {}): Promise<unknown[]> {
  return Promise.all(crowd.map((halo) => halo.get(key, options)));
}

/** Returns the first of the keys `key:0`, `key:1` and so on that each shard owns. */
export async function keyOfEachShard({ operator }: Cluster): Promise<string[]> {
  const owners = await operator.slots();
  const keys = Array.from({ length: 64 }, (_, at) => `key:${at}`);
  return [...new Set(owners)].sort().map((shard) => keys.find((key) => owners[slotOf(key)] === shard) as string);
}

/** Whether the call's arguments contain this text, such as a key or a field. */
export function mentions({ args }: ObjectCall, text: string): boolean {
  return JSON.stringify(args).includes(text);
}

/** Returns the sum of `halo_replica_relayed_reads_total`. */
export async function relayedReadsMetric({ operator }: Cluster): Promise<number> {
  const lines = (await operator.send("GET", "/metrics")).matchAll(/^halo_replica_relayed_reads_total\S* (\d+)$/gm);
  return [...lines].reduce((sum, [, count]) => sum + Number(count), 0);
}
