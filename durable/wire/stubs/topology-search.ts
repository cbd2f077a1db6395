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

/** How long a search waits before it asks more objects. It asks all at once if the Directory has failed. */
interface Stages {
  /** How long only the Directory is asked. */
  readonly aloneMs: number;
  /** How long only the first few replicas are asked beside it. Absent: there is no such stage. */
  readonly narrowMs?: number;
}

/** Thousands of isolates may ask the Directory at once, so that their calls wait in its queue for seconds. */
const DIRECTORY_QUEUE_MS = 5_000;
/** A request has already lost time, or waits for nothing else. */
const URGENT_MS = 750;
const STAGES = {
  /** All objects of a new cluster start before its Directory has, and would only slow each other down. */
  replica: { aloneMs: 2_000 },
  otherObject: { aloneMs: URGENT_MS },
  /** A slow Directory does not widen this search if one of the first replicas has a newer topology. */
  request: { aloneMs: URGENT_MS, narrowMs: 2_250 },
  refresh: { aloneMs: DIRECTORY_QUEUE_MS },
} satisfies Record<string, Stages>;
/** The replicas of the narrow stage. With the Directory, that makes four calls. */
const NARROW_SOURCES = 3;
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
  /** By stage: the topology from which the latest search among its replicas began, and when. */
  readonly #last = new Map<"narrow" | "wide", { readonly known: Topology; readonly startedAt: number }>();
  /** The latest refresh: when it began, how long the next one waits after that, and what has become of it. */
  #refresh = { startedAt: Number.NEGATIVE_INFINITY, pauseMs: 0, hasEnded: true, wasShed: false };

  constructor(env: HaloEnv, settings: ObjectSettings, timers: Pick<ReplicaTimers, "after" | "now">) {
    this.#env = env;
    this.#settings = settings;
    this.#timers = timers;
  }

  /**
   * Returns the Directory's topology, or one of a replica that replaces `known`. Rejects if there is neither, with the
   * Directory's error if it has thrown one. `shard`: that of the calling replica. Absent: a relay or a new home calls.
   */
  find(known: TopologyView, shard?: number): Promise<Topology> {
    return this.#search(known, shard === undefined ? STAGES.otherObject : STAGES.replica, { shard });
  }

  /** Like `find`, for a request of an edge that cannot go on without the result. */
  findForRequest(known: TopologyView): Promise<Topology> {
    return this.#search(known, STAGES.request);
  }

  /**
   * Like `find`, for an edge whose shard does not answer. Most often that shard is only slow, and all isolates notice it
   * together. So an isolate has one such call to the Directory at a time, and pauses longer after each. Returns undefined
   * during that pause.
   */
  async refresh(known: TopologyView): Promise<Topology | undefined> {
    const [last, startedAt] = [this.#refresh, this.#timers.now()];
    const { min, max } = REFRESH_PAUSE_MS;
    // A time limits the wait for the last refresh, because its request may have been cancelled. The clock may be set back.
    const passedMs = Math.abs(startedAt - last.startedAt);
    if (passedMs < (last.hasEnded ? last.pauseMs : DIRECTORY_QUEUE_MS)) return undefined;
    const pauseMs = passedMs < 2 * max ? Math.min(2 * last.pauseMs, max) : min;
    const refresh = { startedAt, pauseMs, hasEnded: false, wasShed: false };
    this.#refresh = refresh;
    // An overloaded Directory is up, and the next call will probably reach it. So only a second refusal in a row is a failure.
    const isExcused = (failure: unknown) => {
      refresh.wasShed = Object(failure).overloaded === true;
      return refresh.wasShed && !last.wasShed;
    };
    return this.#search(known, STAGES.refresh, { isExcused }).finally(() => {
      refresh.hasEnded = true;
    });
  }

  /** `isExcused`: whether this failure of the Directory ends the search, so that no replica is asked. */
  async #search(
    known: TopologyView,
    { aloneMs, narrowMs }: Stages,
    { shard, isExcused }: { readonly shard?: number | undefined; isExcused?(failure: unknown): boolean } = {},
  ): Promise<Topology> {
    const { HALO_STANDBY: standby, HALO_JURISDICTION: jurisdiction } = this.#settings;
    const late = new ExpectedError("the Directory did not answer in time");
    let failure: unknown = late;
    const read = createDirectoryClient(this.#env, known.topology.cluster).read();
    read.catch((error) => {
      failure = error;
    });
    const withReplicas = (stage: "narrow" | "wide", count?: number) => {
      const sources = this.#claim(stage, known) ? topologySources(known, { shard, standby, jurisdiction }) : [];
      return Promise.any([read, ...this.#ask(sources.slice(0, count), known)]);
    };
    let found = await inTime(read, aloneMs, this.#timers);
    // A caller at its limit reaches no replica either, and its search would pause those of other callers.
    if (platformLimitOf(failure) !== undefined || isExcused?.(failure)) throw failure;
    // The race ends this stage as soon as the Directory fails.
    if (found === undefined && narrowMs !== undefined && failure === late) {
      found = await inTime(Promise.race([read, withReplicas("narrow", NARROW_SOURCES)]), narrowMs, this.#timers);
      // Searches that began beside this one have asked no replica. They would otherwise widen, although the edge has its topology.
      if (found !== undefined && known.isReplacedBy(found.epoch)) this.#claim("wide", known);
    }
    found ??= await inTime(withReplicas("wide"), SEARCH_MS_MAX, this.#timers);
    if (found === undefined) throw failure;
    return found;
  }

  /** Returns whether this caller is to ask the replicas of the stage. It is not if another has done that lately. */
  #claim(stage: "narrow" | "wide", { topology }: TopologyView): boolean {
    const [last, now] = [this.#last.get(stage), this.#timers.now()];
    if (last?.known === topology && now < last.startedAt + SEARCH_PAUSE_MS) return false;
    this.#last.set(stage, { known: topology, startedAt: now });
    return true;
  }

  #ask(sources: readonly ReplicaView[], known: TopologyView): readonly Promise<Topology>[] {
    return sources.map(async (source) => {
      const stored = await storedTopologyOf(this.#env, source);
      if (stored?.cluster === known.topology.cluster && known.isReplacedBy(stored.epoch)) return stored;
      throw new ExpectedError(`${source.name} has no newer topology`);
    });
  }
}
