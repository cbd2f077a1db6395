// Asks the replicas for their topologies, for a Directory that has none. The rules are in routing/topology/restoration.ts.

import { ExpectedError } from "../../common/expected-error.ts";
import { isAccountFullError, isQuotaError } from "../../common/plan-limits.ts";
import { platformLimitOf } from "../../common/platform-limits.ts";
import { inTime } from "../../common/time/in-time.ts";
import type { ReplicaTimers } from "../../common/time/port.ts";
import { incarnationStartOf } from "../../routing/topology/incarnation.ts";
import { hasAnswered } from "../../routing/topology/restoration.ts";
import type { Topology } from "../../routing/topology/topology.ts";
import { topologySources } from "../../routing/topology/topology-sources.ts";
import { type ReplicaView, type ShardView, TopologyView } from "../../routing/topology/topology-view.ts";
import type { ObjectSettings } from "../../settings/read.ts";
import { type HaloEnv, stubOf } from "../wire/stubs/namespaces.ts";
import { storedTopologyOf } from "../wire/stubs/topology-search.ts";

/** How long the first request of a new cluster waits for a replica whose answer is not required. */
const ROUND_MS = 1_000;
/**
 * How many rounds a survey waits for one set of replicas, unless the cluster is new. An answer that arrives later
 * counts for the next survey.
 */
const ROUNDS_MAX = 3;

export class TopologySurvey {
  readonly #env: HaloEnv;
  readonly #settings: ObjectSettings;
  readonly #timers: Pick<ReplicaTimers, "after">;
  readonly #guess: TopologyView;
  /** See `SurveyAnswers`. They stay valid, because no epoch is published until a survey succeeds. */
  readonly #answers = new Map<string, boolean>();
  /** The calls of the running survey, by replica. They never reject. */
  readonly #calls = new Map<string, Promise<void>>();
  /** The error of a call in the running survey that has hit one of the account's limits, if any. */
  #limit: unknown;
  #newest: TopologyView | undefined;
  #result: Promise<Topology | undefined> | undefined;

  /** `guess`: the topology that follows from the variables. */
  constructor(env: HaloEnv, settings: ObjectSettings, timers: Pick<ReplicaTimers, "after">, guess: Topology) {
    this.#env = env;
    this.#settings = settings;
    this.#timers = timers;
    this.#guess = new TopologyView(guess);
  }

  /**
   * Returns the newest stored topology, or undefined if the cluster is new. Rejects if too few replicas answer. The next
   * call then asks the silent ones again.
   */
  find(): Promise<Topology | undefined> {
    this.#result ??= this.#survey().catch((error) => {
      this.#result = undefined;
      throw error;
    });
    return this.#result;
  }

  /**
   * Sends the Directory's first topology to the replicas, so that a survey after a later loss finds it, even if no client
   * has used the first shard. Never rejects.
   */
  async distribute(topology: Topology): Promise<void> {
    const answering = this.#voters().filter(({ name }) => this.#answers.has(name));
    const calls = answering.map(async (replica) => stubOf(this.#env, replica).storeTopology(replica.name, topology));
    await inTime(Promise.allSettled(calls), ROUND_MS, this.#timers);
  }

  async #survey(): Promise<Topology | undefined> {
    this.#calls.clear();
    this.#limit = undefined;
    await this.#askVoters();
    if (this.#silentShard() !== undefined) {
      // The silent replicas may have been replaced long ago. A standby or another shard then knows their successors.
      const { HALO_STANDBY: standby, HALO_JURISDICTION: jurisdiction } = this.#settings;
      this.#askOnce(topologySources(this.#guess, { standby, jurisdiction }));
      await this.#askVoters();
    }
    const silent = this.#silentShard();
    if (silent === undefined) return this.#newest?.topology;
    const names = silent.replicas.flatMap(({ name }) => (this.#answers.has(name) ? [] : [name])).join(", ");
    throw this.#limit ?? new ExpectedError(`the Directory has no topology, and waits for an answer from ${names}`);
  }

  /**
   * Asks the voters, and waits for their answers. The rounds begin again when a newer topology lists further voters.
   * Each voter is asked only once, so the loop ends.
   */
  async #askVoters(): Promise<void> {
    this.#askOnce(this.#voters());
    for (let round = 1; round <= ROUNDS_MAX; round++) {
      const ended = await inTime(Promise.all(this.#calls.values()), ROUND_MS, this.#timers);
      const isNewCluster = this.#newest === undefined && this.#silentShard() === undefined;
      if (this.#askOnce(this.#voters())) round = 0;
      else if (ended !== undefined || isNewCluster) return;
    }
  }

  /** Calls those of `replicas` that have not been asked yet. Returns whether there were any. */
  #askOnce(replicas: readonly ReplicaView[]): boolean {
    const unasked = replicas.filter(({ name }) => !this.#answers.has(name) && !this.#calls.has(name));
    for (const replica of unasked) {
      // Retries once, because the first call may reach an instance that is shutting down.
      const call = this.#ask(replica).catch(() => this.#ask(replica));
      this.#calls.set(
        replica.name,
        call.catch((error) => {
          const isOfPlan = isQuotaError(String(error)) || isAccountFullError(String(error));
          if (isOfPlan || platformLimitOf(error) !== undefined) this.#limit = error;
        }),
      );
    }
    return unasked.length > 0;
  }

  async #ask(replica: ReplicaView): Promise<void> {
    const stored = await storedTopologyOf(this.#env, replica);
    const { cluster, epoch } = this.#guess.topology;
    const isOwn = stored?.cluster === cluster && incarnationStartOf(stored.epoch) === epoch;
    this.#answers.set(replica.name, isOwn);
    if (isOwn && stored.epoch > (this.#newest?.epoch ?? -1)) this.#newest = new TopologyView(stored);
  }

  /**
   * The shards to ask. Until a topology is found, this is only the first shard: every cluster has had it, and its
   * replicas keep a topology even after their removal.
   */
  #shards(): readonly ShardView[] {
    return this.#newest?.shards ?? this.#guess.shards.slice(0, 1);
  }

  #voters(): readonly ReplicaView[] {
    return this.#shards().flatMap(({ replicas, former = [] }) => [...replicas, ...former]);
  }

  #silentShard(): ShardView | undefined {
    return this.#shards().find((shard) => !hasAnswered(shard, this.#answers));
  }
}
