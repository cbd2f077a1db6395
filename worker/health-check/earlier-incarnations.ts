// Retires the objects of earlier incarnations, so that a rollback of HALO_INCARNATION cannot serve their old data.
// "Incarnations" in durable/REPLICATION.md describes the steps. Platform-free.
//
// Invariant: no object is retired before every shard has recovered. Until then, the operator may still need the old home.

import type { EarlierIncarnation, Succession } from "../../durable/wire/health-protocol.ts";
import { REGIONS, type Region } from "../../routing/regions/region.ts";
import { continuedIn, firstEpochOf, incarnationNumberOf } from "../../routing/topology/incarnation.ts";
import { readReplicasOf } from "../../routing/topology/read-replicas.ts";
import { replicaName } from "../../routing/topology/replica-name.ts";
import type { Topology } from "../../routing/topology/topology.ts";
import { firstReplicasOf } from "../../routing/topology/topology-sources.ts";
import type { ReplicaView } from "../../routing/topology/topology-view.ts";
import type { ShardStatuses } from "./examination.ts";

/** Number of objects that are called at the same time. */
const CALLS_AT_ONCE = 32;
/** Of this many shards, the read replicas are asked for the topology. One would do, unless its standby was abandoned. */
const SOURCE_SHARDS = 3;

/** Both methods return undefined without an answer, and null if the object has no topology. They never reject. */
export interface SuccessionPorts {
  /** Calls `supersede` of the object. */
  supersede(object: ReplicaView, successor: number): Promise<Topology | null | undefined>;
  /** Asks the Directory of an earlier incarnation for its topology. */
  topologyOfIncarnation(number: number): Promise<Topology | null | undefined>;
}

interface SuccessionOptions {
  /** The regions in which objects may be. Default: all. */
  readonly regions?: readonly Region[] | undefined;
  /** The most replicas that this health check may call. */
  readonly callsMax: number;
}

type Unretired = EarlierIncarnation["unretired"];

/** Continues from `last`, and returns what the next health check continues from. */
export async function retireEarlierIncarnations(
  ports: SuccessionPorts,
  { regions = REGIONS, callsMax }: SuccessionOptions,
  current: Topology,
  statuses: readonly ShardStatuses[],
  last: Succession | undefined,
): Promise<Succession | undefined> {
  if (incarnationNumberOf(current.epoch) === 1) return undefined;
  const due = last?.stage === "retiring" ? last : afterExamination(current, regions, statuses, last?.recovered ?? []);
  if (due.stage === "recovering") return due;
  const share = { regions, callsMax: Math.ceil(callsMax / due.earlier.length) };
  const earlier = await Promise.all(due.earlier.map((one) => retire(ports, share, current, one)));
  return { ...due, earlier: earlier.filter((one) => one.unretired.length > 0 || !one.hasHeardDirectory) };
}

/** Adds the examined shards that have recovered to `before`. Once none is missing, the retirement begins. */
function afterExamination(
  current: Topology,
  regions: readonly Region[],
  statuses: readonly ShardStatuses[],
  before: readonly number[],
): Succession {
  const successor = incarnationNumberOf(current.epoch);
  // The takeover of a standby moves the log into the range of the new incarnation.
  const seen = statuses
    .filter(({ answers }) => [...answers.values()].some(({ lastIndex }) => lastIndex >= continuedIn(successor, 0)))
    .map(({ shard }) => shard.shard);
  const recovered = [...new Set([...before, ...seen])];
  // A shard that was added after the recovery has no standby to take over.
  if (current.shards.some(({ shard, createdIn }) => createdIn === undefined && !recovered.includes(shard)))
    return { stage: "recovering", recovered };
  const earlier = Array.from({ length: successor - 1 }, (_, at) => ({
    number: at + 1,
    hasHeardDirectory: false,
    unretired: withFixedNames(current, at + 1, regions),
  }));
  return { stage: "retiring", earlier };
}

/** Calls the objects that wait their turn, and those that any newer topology in the answers lists. */
async function retire(
  ports: SuccessionPorts,
  { regions, callsMax }: { readonly regions: readonly Region[]; readonly callsMax: number },
  current: Topology,
  earlier: EarlierIncarnation,
): Promise<EarlierIncarnation> {
  const { number } = earlier;
  const { cluster } = current;
  const nameOf = (object: Unretired[number]) => replicaName({ cluster, ...object });
  // A local cluster has an object of each name in each region, and the region of a fixed name is only a guess.
  const keyOf = (object: Unretired[number]) => `${nameOf(object)} ${object.region}`;
  const called = new Set<string>();
  const silent: Unretired[number][] = [];
  let { epoch, unretired: waiting } = earlier;
  const learn = (found: Topology | null | undefined): void => {
    if (found?.cluster !== cluster || incarnationNumberOf(found.epoch) !== number || found.epoch <= (epoch ?? -1))
      return;
    epoch = found.epoch;
    const byKey = new Map([...objectsOf(found, regions), ...waiting].map((object) => [keyOf(object), object]));
    waiting = [...byKey.values()].filter((object) => !called.has(keyOf(object)));
  };
  const ofDirectory = earlier.hasHeardDirectory ? null : await ports.topologyOfIncarnation(number);
  learn(ofDirectory);
  while (waiting.length > 0 && called.size < callsMax) {
    const chosen = waiting.slice(0, Math.min(CALLS_AT_ONCE, callsMax - called.size));
    waiting = waiting.slice(chosen.length);
    for (const object of chosen) called.add(keyOf(object));
    const answers = await Promise.all(
      chosen.map((object) => ports.supersede({ ...object, name: nameOf(object) }, incarnationNumberOf(current.epoch))),
    );
    silent.push(...chosen.filter((_, at) => answers[at] === undefined));
    answers.forEach(learn);
  }
  // The silent objects go last, so that they do not keep the others from being called.
  return { number, epoch, hasHeardDirectory: ofDirectory !== undefined, unretired: [...waiting, ...silent] };
}

/** The objects of an earlier incarnation that can be named without its topology. A recovery keeps the shards' numbers. */
function withFixedNames({ cluster, shards }: Topology, number: number, regions: readonly Region[]): Unretired {
  const epoch = firstEpochOf(number);
  const first = firstReplicasOf({ cluster, epoch }, shards[0]?.replicas[0]?.region ?? "weur");
  return [
    ...first.map(({ name: _, ...placed }) => ({ shard: 0, ...placed })),
    ...readReplicasIn({ cluster, epoch, shards: shards.slice(0, SOURCE_SHARDS) }, regions),
  ];
}

/** All objects that could serve a request by this topology, the voters first. */
function objectsOf(topology: Topology, regions: readonly Region[]): Unretired {
  const voters = topology.shards.flatMap(({ shard, replicas, former = [] }) =>
    [...replicas, ...former].map(({ replica, region, generation }) => ({ shard, replica, region, generation })),
  );
  return [...voters, ...readReplicasIn(topology, regions)];
}

function readReplicasIn(
  { cluster, epoch, shards }: Pick<Topology, "cluster" | "epoch" | "shards">,
  regions: readonly Region[],
): Unretired {
  return shards.flatMap(({ shard }) =>
    readReplicasOf({ cluster, shard, epoch })
      .filter(({ region }) => regions.includes(region))
      .map(({ name: _, ...placed }) => ({ shard, ...placed })),
  );
}
