// A typed client of the Directory, the object that stores the cluster's topology document. It serves operators'
// requests, and edges and replicas that need a newer topology. Reads and writes of values never use it.

import type { BootstrapConfig } from "../../../routing/topology/bootstrap-config.ts";
import type { Incarnation } from "../../../routing/topology/incarnation.ts";
import type { RetiredReplica } from "../../../routing/topology/retired-shards.ts";
import type { Topology } from "../../../routing/topology/topology.ts";
import { readSetting, type Variables } from "../../../settings/read.ts";
import type { MoveRecord, MovesReply } from "../../shard/ports.ts";
import type { HealthCheckRecord, HealthView } from "../health-protocol.ts";
import type { PublishReply } from "../topology-replies.ts";
import { directoryNamespace, type HaloEnv } from "./namespaces.ts";

export interface DirectoryClient extends MoveRecord {
  /**
   * Returns the current topology document. Rejects if the Directory does not answer; the caller then keeps its own
   * document.
   */
  read(): Promise<Topology>;
  /** Replaces the document if its epoch is still `expectedEpoch`. The new document must have the next epoch. */
  publish(topology: Topology, expectedEpoch: number): Promise<PublishReply>;
  /**
   * Stores the variables with which the cluster is bootstrapped, unless some are stored already. Returns the stored
   * ones.
   */
  bootstrap(bootstrapConfig: BootstrapConfig): Promise<BootstrapConfig>;
  health(): Promise<HealthView>;
  noteHealthCheck(record: HealthCheckRecord): Promise<void>;
  /** Records that these objects of removed shards were wiped. May be repeated. */
  settleWiped(wiped: readonly RetiredReplica[]): Promise<MovesReply>;
  /** Records that background work is paused for `forMs`. Returns the time at which the pause ends. */
  pauseBackground(forMs: number): Promise<number>;
}

/** Makes a new stub for each call, because a stub belongs to the request that created it. */
export function createDirectoryClient(env: HaloEnv, cluster: string): DirectoryClient {
  const stub = () => directoryNamespace(env).getByName(directoryName(cluster, incarnationIn(env)));
  return {
    read: async () => stub().read(),
    publish: async (topology, expectedEpoch) => stub().publish(topology, expectedEpoch),
    bootstrap: async (bootstrapConfig) => (await stub().bootstrap(bootstrapConfig)) as BootstrapConfig,
    noteHealthCheck: async (record) => stub().noteHealthCheck(record),
    pauseBackground: async (forMs) => stub().pauseBackground(forMs),
    // The cast restores plain data: the platform's own type wraps every field in promises.
    health: async () => (await stub().health()) as HealthView,
    settleWiped: async (wiped) => (await stub().settleWiped(wiped)) as MovesReply,
    completeMoves: async (moves) => (await stub().completeMoves(moves)) as MovesReply,
    settleCancelled: async (moves) => (await stub().settleCancelled(moves)) as MovesReply,
  };
}

/**
 * Each cluster has its own Directory, and a new one in each incarnation, because the old one may be lost with the home.
 */
export function directoryName(cluster: string, incarnation = 1): string {
  return `halo:${cluster}:directory${incarnation === 1 ? "" : `:${incarnation}`}`;
}

/** Number of the incarnation in the Worker's variables, which are checked elsewhere. */
function incarnationIn(env: HaloEnv): number {
  const read = readSetting("HALO_INCARNATION", (env as Variables).HALO_INCARNATION);
  return read.ok ? (read.value as Incarnation).number : 1;
}
