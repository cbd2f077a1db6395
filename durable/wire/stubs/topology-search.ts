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
 * How long only the Directory is asked, unless it fails.
 * - `request`: a request or a relay waits for the result.
 * - `object`: all objects of a new cluster start before its Directory has, and would only slow each other down.
 * - `refresh`: a slow shard makes thousands of isolates ask at once, and their calls wait in the Directory's queue for seconds.
 */
const DIRECTORY_ALONE_MS = { request: 750, object: 2_000, refresh: 5_000 } as const;
/** The time from one refresh to the next doubles from `min` to `max`. After twice `max` without a refresh, it starts over. */
const REFRESH_PAUSE_MS = { min: 1_000, max: 4_000 } as const;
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
  /** When the latest refresh began, how long the next one waits after that, and whether it has ended. */
  #refresh = { startedAt: Number.NEGATIVE_INFINITY, pauseMs: 0, hasEnded: true };

  constructor(env: HaloEnv, settings: ObjectSettings, timers: Pick<ReplicaTimers, "after" | "now">) {
    this.#env = env;
    this.#settings = settings;
    this.#timers = timers;
  }

  /**
   * Returns the Directory's topology, or one of a replica that replaces `known`. Rejects if there is neither, with the
   * Directory's error if it has thrown one. `shard`: that of the calling replica. Absent: an edge or a new home calls.
   */
  find(known: TopologyView, shard?: number): Promise<Topology> {
    return this.#search(known, shard, DIRECTORY_ALONE_MS[shard === undefined ? "request" : "object"], () => true);
  }

  /**
   * Like `find`, for an edge whose shard does not answer. Most often that shard is only slow, and all isolates notice it
   * together. So an isolate has one such call to the Directory at a time, and pauses longer after each. Returns undefined if
   * it has not searched.
   */
  async refresh(known: TopologyView): Promise<Topology | undefined> {
    const [last, startedAt] = [this.#refresh, this.#timers.now()];
    const { min, max } = REFRESH_PAUSE_MS;
    // A time limits the wait for the last refresh, because its request may have been cancelled. The clock may be set back.
    const passedMs = Math.abs(startedAt - last.startedAt);
    if (passedMs < (last.hasEnded ? last.pauseMs : DIRECTORY_ALONE_MS.refresh)) return undefined;
    const refresh = { startedAt, pauseMs: passedMs < 2 * max ? Math.min(2 * last.pauseMs, max) : min, hasEnded: false };
    this.#refresh = refresh;
    // An overloaded Directory is up, and the next refresh will probably reach it. Only later refusals count as its failure.
    const mayWiden = (failure: unknown) => refresh.pauseMs === max || Object(failure).overloaded !== true;
    return this.#search(known, undefined, DIRECTORY_ALONE_MS.refresh, mayWiden).finally(() => {
      refresh.hasEnded = true;
    });
  }

  async #search(
    known: TopologyView,
    shard: number | undefined,
    aloneMs: number,
    mayWiden: (failure: unknown) => boolean,
  ): Promise<Topology> {
    let failure: unknown = new ExpectedError("the Directory did not answer in time");
    const read = createDirectoryClient(this.#env, known.topology.cluster).read();
    read.catch((error) => {
      failure = error;
    });
    let found = await inTime(read, aloneMs, this.#timers);
    // A caller at its limit reaches no replica either, and its search would pause those of other callers.
    if (platformLimitOf(failure) !== undefined || !mayWiden(failure)) throw failure;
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
