// Every topology that the Directories have stored, with its time. Only the checkers and the choice of faults use this.

import { storedKey } from "../../../common/keys/keyspace.ts";
import { homeOfCluster } from "../../../routing/regions/homes.ts";
import type { Region } from "../../../routing/regions/region.ts";
import { slotOf } from "../../../routing/slots.ts";
import { replicaName } from "../../../routing/topology/replica-name.ts";
import type { ShardPlacement, Topology } from "../../../routing/topology/topology.ts";
import type { Commit } from "../../support/platform/object-host.ts";
import { readKey } from "../../support/platform/object-storage.ts";
import type { Space } from "./call.ts";

/** The key under which itty-durable stores the document. */
const DOCUMENT_KEY = "data";

export interface Published {
  readonly home: Region;
  readonly atMs: number;
  readonly topology: Topology;
}

export class Topologies {
  readonly all: Published[] = [];
  readonly #mainHome: Region;

  constructor(mainHome: Region) {
    this.#mainHome = mainHome;
  }

  /** Returns the topology that this commit stores, if any. */
  observe({ object, changes }: Commit, atMs: number): Topology | undefined {
    if (object.className !== "HaloDirectory" || !changes.includes(DOCUMENT_KEY)) return undefined;
    const { topology } = readKey(object.disk.observe(), DOCUMENT_KEY) as { readonly topology: Topology };
    this.all.push({ home: homeOfCluster(topology.cluster) ?? this.#mainHome, atMs, topology });
    return topology;
  }

  /** Undefined: the home has not begun. */
  current(home: Region): Topology | undefined {
    return this.all.findLast((published) => published.home === home)?.topology;
  }

  /** The topologies that were current at some time between the two. Empty: the home had not begun by `fromMs`. */
  during(home: Region, fromMs: number, untilMs: number): readonly Topology[] {
    const earlier = this.all.filter((published) => published.home === home && published.atMs <= untilMs);
    const first = earlier.findLastIndex(({ atMs }) => atMs <= fromMs);
    return first === -1 ? [] : earlier.slice(first).map(({ topology }) => topology);
  }

  /** Whether the key's slot has changed its owner, or was moving, at some time between the two. */
  hasMoved({ home, namespace }: Space, key: string, fromMs: number, untilMs: number): boolean {
    const slot = slotOf(storedKey(namespace, key));
    const topologies = this.during(home, fromMs, untilMs);
    const isMoving = topologies.some(({ moves = [] }) => moves.some((move) => move.slot === slot));
    return isMoving || new Set(topologies.map(({ slots }) => slots[slot])).size > 1;
  }
}

/** The names of the objects that may vote in a shard: those that are listed, and the former ones. */
export function votersOf(cluster: string, { shard, replicas, former = [] }: ShardPlacement): readonly string[] {
  return [...replicas, ...former].map((placed) => replicaName({ cluster, shard, ...placed }));
}

/** The names of the replicas that the topology lists for a shard. Empty: it has no such shard. */
export function listedOf({ cluster, shards }: Topology, shard: number): readonly string[] {
  return shards.flatMap((placed) => (placed.shard === shard ? votersOf(cluster, { ...placed, former: [] }) : []));
}

/** Whether slots are moving, or a removed object has not been wiped yet. */
export function isChanging({ moves, cancelled, retired, shards }: Topology): boolean {
  return (moves ?? cancelled ?? retired) !== undefined || shards.some(({ former = [] }) => former.length > 0);
}
