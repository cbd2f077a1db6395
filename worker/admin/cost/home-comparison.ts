// Pure. Compares the home of a cluster with the other regions, for the calls that edges have counted: in milliseconds,
// by the distances between regions, and in dollars, by the read replicas that one home needs and another does not.

import { EARNING_MS, READS_MIN } from "../../../durable/shard/read-replicas/region-reads.ts";
import { DEFAULT_TREE_LIMITS } from "../../../durable/storage/lsm/tree.ts";
import type { ReplicaStatus } from "../../../durable/wire/protocol.ts";
import { READ_REPLICA_GAIN_MS, readRegionFor } from "../../../routing/regions/read-replicas.ts";
import { REGIONS, type Region, startRegionOf } from "../../../routing/regions/region.ts";
import { regionRoundTripMs } from "../../../routing/regions/region-distance.ts";
import { addedCount, type CallCount, type Traffic } from "../../../routing/regions/traffic.ts";
import type { ReadReplicaRegions } from "../../../settings/cluster.ts";
import { costOf } from "./cost-meter.ts";
import prices from "./list-prices.json" with { type: "json" };

const DAY_MS = 86_400_000;
const MILLION = 1_000_000;

/** With fewer calls, chance decides where most of them come from. */
export const COMPARED_CALLS_MIN = 200;

export interface HomeFigures {
  readonly region: Region;
  /** Average time of a call from an edge to a replica, in milliseconds. */
  readonly ms: number;
  /** Regions that have a read replica if this is the home. */
  readonly readReplicas: readonly Region[];
  /** What these cost at most, in US dollars a day. */
  readonly usdPerDay: number;
}

export interface HomeComparison {
  readonly current: HomeFigures;
  /** The region from which calls take clearly less time than from the current home. Null: there is none. */
  readonly better: HomeFigures | null;
}

interface Circumstances {
  /** The region of most voters. */
  readonly home: Region;
  readonly allowed: ReadReplicaRegions;
  readonly nowMs: number;
}

/** The calls of one region. */
interface Source {
  readonly region: Region;
  readonly all: CallCount;
  readonly weakReads: number;
  readonly writes: number;
}

/** Returns undefined if too few calls have said where they came from. */
export function compareHomes(
  { sinceMs, calls }: Traffic,
  { home, allowed, nowMs }: Circumstances,
): HomeComparison | undefined {
  const sources = REGIONS.flatMap((region): Source[] => {
    const { strong_read, weak_read, write } = calls[region] ?? {};
    const all = addedCount(addedCount(strong_read, weak_read), write);
    return all.calls === 0 ? [] : [{ region, all, weakReads: weak_read?.calls ?? 0, writes: write?.calls ?? 0 }];
  });
  const all = sources.reduce((sum, source) => addedCount(sum, source.all), addedCount());
  if (all.calls < COMPARED_CALLS_MIN) return undefined;
  const perDay = DAY_MS / Math.max(nowMs - sinceMs, EARNING_MS);
  const current = figuresOf(home, sources, allowed, perDay);
  const [best = current] = REGIONS.filter((region) => startRegionOf(region) === region)
    .map((region) => figuresOf(region, sources, allowed, perDay))
    .toSorted((one, other) => one.ms - other.ms);
  // Part of the measured time is not spent on the way, and is the same for every home.
  const elsewhereMs = all.timed === 0 ? 0 : Math.max(0, all.ms / all.timed - current.ms);
  const measured = (figures: HomeFigures): HomeFigures => ({ ...figures, ms: figures.ms + elsewhereMs });
  const isBetter = current.ms - best.ms >= READ_REPLICA_GAIN_MS;
  return { current: measured(current), better: isBetter ? measured(best) : null };
}

/** `perDay`: by what to multiply the counts to get those of a day. */
function figuresOf(home: Region, sources: readonly Source[], allowed: ReadReplicaRegions, perDay: number): HomeFigures {
  const readReplicas = new Set<Region>();
  let [calls, travelMs, writes] = [0, 0, 0];
  for (const source of sources) {
    const { region } = source;
    const near = readRegionFor(region, [{ region: home }]);
    const isEarned = source.weakReads * perDay >= READS_MIN * (DAY_MS / EARNING_MS);
    const hasNear = near !== undefined && (allowed === "auto" ? isEarned : allowed.includes(near));
    if (hasNear) readReplicas.add(near);
    const nearCalls = hasNear ? source.weakReads : 0;
    travelMs += (source.all.calls - nearCalls) * regionRoundTripMs(region, startRegionOf(home));
    if (hasNear) travelMs += nearCalls * regionRoundTripMs(region, near);
    calls += source.all.calls;
    writes += source.writes;
  }
  // For each write, a read replica gets one call at most, and stores one row at most.
  const usdPerWrite = (prices.objectMillionRequests + prices.millionRowsWritten) / MILLION;
  return {
    region: home,
    ms: travelMs / calls,
    readReplicas: [...readReplicas],
    usdPerDay: readReplicas.size * writes * perDay * usdPerWrite,
  };
}

/**
 * US dollars a day for these read replicas, at the rate since they were loaded. Leaves out what the reads themselves cost,
 * because it would be the same at another replica. Null: all were loaded so recently that the rate says nothing.
 */
export function readReplicasUsd(replicas: readonly ReplicaStatus[]): number | null {
  const settled = replicas.filter(({ nowMs, startedMs }) => nowMs - startedMs >= EARNING_MS);
  if (settled.length === 0) return null;
  const { perDay, requestsPerDay } = costOf(settled);
  const readsUsd = Math.min(perDay.object_requests, (requestsPerDay * prices.objectMillionRequests) / MILLION);
  return perDay.total - perDay.worker_requests - perDay.worker_cpu - readsUsd;
}

/** US dollars for moving all replicas: each new one stores a row for each page of values. */
export function movingUsd(replicas: readonly Pick<ReplicaStatus, "bytes">[]): number {
  const rows = replicas.reduce((sum, { bytes }) => sum + bytes, 0) / DEFAULT_TREE_LIMITS.pageBytes;
  return (rows * prices.millionRowsWritten) / MILLION;
}
