// A typed client of the Directory, the object that stores the cluster's topology document. It serves operators'
// requests, and edges and replicas that need a newer topology. Reads and writes of values never use it.

import type { Incarnation } from "../../../routing/topology/incarnation.ts";
import { readSetting, type Variables } from "../../../settings/read.ts";
import type { DirectoryRpc } from "./directory-rpc.ts";
import { directoryNamespace, type HaloEnv } from "./namespaces.ts";

/** Its methods reject if the Directory does not answer. */
export type DirectoryClient = Omit<DirectoryRpc, keyof Rpc.DurableObjectBranded>;

/** Makes a new stub for each call, because a stub belongs to the request that created it. */
export function createDirectoryClient(env: HaloEnv, cluster: string): DirectoryClient {
  const stub = () =>
    // The cast restores plain data: the platform's own type wraps every field in promises.
    directoryNamespace(env).getByName(directoryName(cluster, incarnationIn(env))) as unknown as DirectoryRpc;
  return {
    read: async () => stub().read(),
    publish: async (topology, expectedEpoch) => stub().publish(topology, expectedEpoch),
    bootstrap: async (bootstrapConfig) => stub().bootstrap(bootstrapConfig),
    noteHealthCheck: async (record) => stub().noteHealthCheck(record),
    pauseBackground: async (forMs) => stub().pauseBackground(forMs),
    health: async () => stub().health(),
    settleWiped: async (wiped) => stub().settleWiped(wiped),
    completeMoves: async (moves) => stub().completeMoves(moves),
    settleCancelled: async (moves) => stub().settleCancelled(moves),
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
