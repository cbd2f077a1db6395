// Chooses objects for voters. The platform decides where a new object runs, so a placement search creates several
// candidates for each voter, asks them for their data centres, and measures the round trips between these.
// Platform-free.
//
// A candidate only answers probes, and stores nothing. Cloudflare deletes such an object when it leaves memory. So
// candidates that are not chosen need no cleanup, however the search ends. A chosen candidate may also leave memory
// before the topology lists it, and then start in another data centre. The next health check detects that like any
// other relocation.

import { candidateGeneration } from "../../../routing/topology/candidate.ts";
import {
  choosePlacement,
  type Located,
  OBJECTS_PER_VOTER,
  type RoundTripMs,
} from "../../../routing/topology/data-centres.ts";
import { replicaName } from "../../../routing/topology/replica-name.ts";
import { type ChosenReplica, shardsToAdd } from "../../../routing/topology/resize.ts";
import type { ReplicaPlacement, Topology } from "../../../routing/topology/topology.ts";
import type { ProbeReply, ProbeRequest, ProbeTarget } from "../probe.ts";

/**
 * Maximum number of candidates in one search. Together with its other calls, a search then stays below the free plan's
 * limit of 1,000 calls in one invocation.
 */
const SEARCH_CANDIDATES_MAX = 384;
/** A search creates no further candidate after this long, because a resize waits for it. */
export const SEARCH_MS_MAX = 3_000;
/** How long a probe may take. It includes the creation of an object. */
export const PROBE_DEADLINE_MS = 3_000;
const PROBES_AT_ONCE = 48;
/** The most pairs of data centres whose round trip is measured. A region has about six data centres. */
const PAIRS_MAX = 28;
/** Number of samples of each round trip. Only the fastest counts, because the first one also opens the connection. */
const ROUND_TRIP_SAMPLES = 3;
/** Stands for a round trip that could not be measured. It is longer than any within a region. */
const UNKNOWN_ROUND_TRIP_MS = 200;

export interface PlacementSearchPorts {
  now(): number;
  /** Undefined if the object does not answer in time. Never rejects. */
  probe(target: ProbeTarget, request: ProbeRequest): Promise<ProbeReply | undefined>;
}

interface VoterToPlace extends ReplicaPlacement {
  /** Where the listed object runs. Absent: the voter needs a new object. */
  readonly site?: Located | undefined;
  /** Whether the voter keeps its object in any case. */
  readonly stays?: boolean | undefined;
}

export interface ShardToPlace {
  readonly shard: number;
  /** The preferred leader is the first. */
  readonly voters: readonly VoterToPlace[];
}

/** The object of a voter, or a candidate for it. */
export type LocatedObject = ChosenReplica & ProbeTarget & Located;

type Origin = Pick<Topology, "cluster" | "epoch">;

/**
 * Returns, for each shard, the best object for each of its voters. A shard's result is undefined if one of its voters
 * needs a new object, and none of that voter's candidates has reported a data centre. `attempt` counts from 0, and each
 * attempt within an epoch uses new candidates.
 */
export async function searchPlacement(
  ports: PlacementSearchPorts,
  origin: Origin,
  shards: readonly (ShardToPlace & { readonly attempt?: number })[],
): Promise<readonly (readonly LocatedObject[] | undefined)[]> {
  const objectOf = (shard: number, { replica, region, generation }: ReplicaPlacement) => {
    const identity = { shard, replica, generation };
    return { ...identity, region, name: replicaName({ cluster: origin.cluster, ...identity }) };
  };
  const present = shards.flatMap(({ shard, voters }) =>
    voters.flatMap((voter) => (voter.site === undefined ? [] : [{ ...objectOf(shard, voter), ...voter.site }])),
  );
  // Each voter gets its first candidate before any gets its second, so a search that ends early still serves all shards.
  const candidates = Array.from({ length: OBJECTS_PER_VOTER }, (_, round) =>
    shards.flatMap(({ shard, voters, attempt = 0 }) => {
      const generation = candidateGeneration(origin.epoch, attempt * OBJECTS_PER_VOTER + round);
      const open = voters.filter(({ site, stays }) => stays !== true && (site === undefined || round > 0));
      return open.map((voter) => objectOf(shard, { ...voter, generation }));
    }),
  );
  const objects = [...present, ...(await locate(ports, candidates.flat().slice(0, SEARCH_CANDIDATES_MAX)))];
  const roundTripMs = await measureRoundTrips(ports, objects);
  return shards.map(({ shard, voters }) => {
    const options = voters.map(({ replica }) =>
      objects.filter((one) => one.shard === shard && one.replica === replica),
    );
    return options.some(({ length }) => length === 0) ? undefined : choosePlacement(options, roundTripMs);
  });
}

/**
 * Chooses the voters of the shards that a resize to `count` shards adds. Creates no candidate if the voters are in
 * different regions anyway, or if objects cannot find out where they run.
 */
export async function chooseNewVoters(
  ports: PlacementSearchPorts,
  topology: Topology,
  count: number,
): Promise<readonly ChosenReplica[]> {
  const shards = shardsToAdd(topology, count)
    .filter(({ replicas }) => new Set(replicas.map(({ region }) => region)).size < replicas.length)
    .map(({ shard, replicas }) => ({ shard, voters: replicas }));
  if (shards.length === 0 || !(await knowsDataCentres(ports, topology))) return [];
  const chosen = await searchPlacement(ports, topology, shards);
  return chosen.flatMap((voters = []) =>
    voters.map(({ shard, replica, generation }) => ({ shard, replica, generation })),
  );
}

/** Whether objects can find out their data centre. Asks the first shard's replicas in turn until one answers. */
async function knowsDataCentres({ probe }: PlacementSearchPorts, { cluster, shards }: Topology): Promise<boolean> {
  for (const { shard, replicas } of shards.slice(0, 1)) {
    for (const placed of replicas) {
      const reply = await probe({ ...placed, name: replicaName({ cluster, shard, ...placed }) }, { locates: true });
      if (reply !== undefined) return reply.colo !== undefined;
    }
  }
  return false;
}

/** Returns the targets that have named their data centre, in their order. */
async function locate<T extends ProbeTarget>(
  ports: PlacementSearchPorts,
  targets: readonly T[],
): Promise<(T & Located)[]> {
  const endsAt = ports.now() + SEARCH_MS_MAX;
  const replies = new Map<T, ProbeReply | undefined>();
  const waiting = targets.values();
  const work = async () => {
    for (const target of waiting) {
      if (ports.now() >= endsAt) return;
      replies.set(target, await ports.probe(target, { locates: true }));
    }
  };
  await Promise.all(Array.from({ length: PROBES_AT_ONCE }, work));
  return targets.flatMap((target) => {
    const { colo, isolate } = replies.get(target) ?? {};
    return colo === undefined ? [] : [{ ...target, dataCentre: colo, isolate }];
  });
}

/**
 * Measures the round trips between at most PAIRS_MAX pairs of data centres, with ROUND_TRIP_SAMPLES calls for each. All
 * shards share the results. A call within a data centre counts as free.
 */
async function measureRoundTrips(ports: PlacementSearchPorts, objects: readonly LocatedObject[]): Promise<RoundTripMs> {
  // Picks the last object of each data centre, which is a candidate if there is one. A running voter's load would
  // distort the times.
  const distinct = [...new Map(objects.map((object) => [object.dataCentre, object])).values()];
  const pairs = distinct.flatMap((from, at) => distinct.slice(at + 1).map((to) => ({ from, to }))).slice(0, PAIRS_MAX);
  const keyOf = (one: string, other: string) => (one < other ? `${one}-${other}` : `${other}-${one}`);
  const measure = async ({ from, to: { name, region, replica, dataCentre } }: (typeof pairs)[number]) => {
    let fastestMs = UNKNOWN_ROUND_TRIP_MS;
    for (let sample = 0; sample < ROUND_TRIP_SAMPLES; sample++) {
      const reply = await ports.probe(from, { path: [{ name, region, replica }] });
      if (reply === undefined) break;
      fastestMs = Math.min(fastestMs, reply.endedMs - reply.startedMs);
    }
    return [keyOf(from.dataCentre, dataCentre), fastestMs] as const;
  };
  const measured = new Map(await Promise.all(pairs.map(measure)));
  return (from, to) => (from === to ? 0 : (measured.get(keyOf(from, to)) ?? UNKNOWN_ROUND_TRIP_MS));
}
