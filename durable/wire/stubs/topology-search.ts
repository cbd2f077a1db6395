// Finds a published topology: at the Directory, or, while that does not answer, at replicas with fixed names.

import { ExpectedError } from "../../../common/expected-error.ts";
import { platformLimitOf } from "../../../common/platform-limits.ts";
import { inTime } from "../../../common/time/in-time.ts";
import type { ReplicaTimers } from "../../../common/time/port.ts";
import type { Topology } from "../../../routing/topology/topology.ts";
import { topologySources } from "../../../routing/topology/topology-sources.ts";
import type { ReplicaView, TopologyView } from "../../../routing/topology/topology-view.ts";
import type { ObjectSettings } from "../../../settings/read.ts";
import { disposed } from "../disposed.ts";
import { createDirectoryClient } from "./directory-client.ts";
import { type HaloEnv, stubOf } from "./namespaces.ts";

/**
 * How long only the Directory is asked, unless it fails. A request of an edge has already lost time on silent replicas.
 * All objects of a new cluster start before its Directory has, and would only slow each other down.
 */
const DIRECTORY_ALONE_MS = { edge: 750, object: 2_000 } as const;
/** How long the search then waits for the Directory and the replicas. */
const SEARCH_MS_MAX = 3_000;
/** Minimum time between two searches among the same replicas. It protects read replicas during an outage. */
export const SEARCH_PAUSE_MS = 10_000;

export async function storedTopologyOf(env: HaloEnv, replica: ReplicaView): Promise<Topology | null> {
  return disposed(await stubOf(env, replica).storedTopology(replica.name));
}

export class TopologySearch {
  readonly #env: HaloEnv;
  readonly #settings: Pick<ObjectSettings, "HALO_STANDBY" | "HALO_JURISDICTION">;
  readonly #timers: Pick<ReplicaTimers, "after" | "now">;
  /** The topology from which the latest search among the replicas began, and when. */
  #last = { known: undefined as Topology | undefined, startedAt: Number.NEGATIVE_INFINITY };

  constructor(env: HaloEnv, settings: ObjectSettings, timers: Pick<ReplicaTimers, "after" | "now">) {
    this.#env = env;
    this.#settings = settings;
    this.#timers = timers;
  }

  /**
   * Returns the Directory's topology, or one of a replica that replaces `known`. Rejects if there is neither, with the
   * Directory's error if it has thrown one. `shard`: that of the calling replica. Absent: an edge or a new home calls.
   */
  async find(known: TopologyView, shard?: number): Promise<Topology> {
    let failure: unknown = new ExpectedError("the Directory did not answer in time");
    const read = createDirectoryClient(this.#env, known.topology.cluster).read();
    read.catch((error) => {
      failure = error;
    });
    const aloneMs = DIRECTORY_ALONE_MS[shard === undefined ? "edge" : "object"];
    let found = await inTime(read, aloneMs, this.#timers);
    // A caller at its limit reaches no replica either, and its search would pause those of other callers.
    if (platformLimitOf(failure) !== undefined) throw failure;
    found ??= await inTime(Promise.any([read, ...this.#askReplicas(known, shard)]), SEARCH_MS_MAX, this.#timers);
    if (found === undefined) throw failure;
    return found;
  }

  #askReplicas(known: TopologyView, shard: number | undefined): readonly Promise<Topology>[] {
    const now = this.#timers.now();
    if (this.#last.known === known.topology && now < this.#last.startedAt + SEARCH_PAUSE_MS) return [];
    this.#last = { known: known.topology, startedAt: now };
    const { HALO_STANDBY: standby, HALO_JURISDICTION: jurisdiction } = this.#settings;
    return topologySources(known, { shard, standby, jurisdiction }).map(async (source) => {
      const stored = await storedTopologyOf(this.#env, source);
      if (stored?.cluster === known.topology.cluster && known.isReplacedBy(stored.epoch)) return stored;
      throw new ExpectedError(`${source.name} has no newer topology`);
    });
  }
}
