// A typed client of the Directory, the object that stores the cluster's topology document. It serves operators'
// requests, and edges and replicas that need a newer topology. Reads and writes of values never use it.

import { clusterOfHome, type Home, homeOfCluster, homeOfObject, regionOfHome } from "../../../routing/regions/homes.ts";
import { REGIONS } from "../../../routing/regions/region.ts";
import type { Topology } from "../../../routing/topology/topology.ts";
import { readSetting, type Settings, type Variables } from "../../../settings/read.ts";
import { disposed } from "../disposed.ts";
import type { DirectoryRpc } from "./directory-rpc.ts";
import { areRegionsApart, directoryNamespace, type HaloEnv } from "./namespaces.ts";

/** A client of the Directory. Its methods reject if the Directory does not answer. */
export type DirectoryClient = Omit<
  DirectoryRpc,
  keyof Rpc.DurableObjectBranded | "exchangeClusterName" | "storedTopology"
>;

/**
 * Creates a client that makes a new stub for each call, because a stub belongs to the request that created it. The
 * runtime's retries of failed calls stay on, since there is no second Directory. Without the location hint, the
 * Directory would be created near its first caller, and stay there for ever.
 */
export function createDirectoryClient(env: HaloEnv, cluster: string): DirectoryClient {
  const stub = () =>
    // The cast restores plain data: the platform's own type wraps every field in promises.
    directoryNamespace(env).getByName(currentName(env, cluster), {
      locationHint: regionOf(env, cluster),
    }) as unknown as DirectoryRpc;
  return {
    read: async () => disposed(await stub().read()),
    publish: async (topology, expectedEpoch) => disposed(await stub().publish(topology, expectedEpoch)),
    registerVoter: async (voter) => stub().registerVoter(voter),
    noteHealthCheck: async (record) => disposed(await stub().noteHealthCheck(record)),
    reportDemand: async (demand) => disposed(await stub().reportDemand(demand)),
    reviewSize: async (callers) => disposed(await stub().reviewSize(callers)),
    noteDecision: async (decision) => disposed(await stub().noteDecision(decision)),
    noteRefusedWrite: async (shard) => disposed(await stub().noteRefusedWrite(shard)),
    pauseBackground: async (forMs) => disposed(await stub().pauseBackground(forMs)),
    health: async () => disposed(await stub().health()),
    settleWiped: async (wiped) => disposed(await stub().settleWiped(wiped)),
    updateStandbys: async (added, removed) => stub().updateStandbys(added, removed),
    reserveCompactionRows: async (rows) => stub().reserveCompactionRows(rows),
    completeMoves: async (moves) => disposed(await stub().completeMoves(moves)),
    cancelMoves: async (moves, cause) => disposed(await stub().cancelMoves(moves, cause)),
    settleCancelled: async (moves) => disposed(await stub().settleCancelled(moves)),
  };
}

/** Returns the topology in the Directory of an earlier incarnation, or null if it has none. */
export async function topologyOfIncarnation(
  env: HaloEnv,
  cluster: string,
  incarnation: number,
): Promise<Topology | null> {
  const stub = directoryNamespace(env).getByName(directoryName(cluster, incarnation)) as unknown as DirectoryRpc;
  return disposed(await stub.storedTopology());
}

/**
 * Returns a secret that differs for each Worker, cluster, home and incarnation, without calling an object. The secret
 * is a Durable Object id, which is a keyed hash of a name, so only code with a binding to Halo's objects can compute
 * it. No object has this id, so no log or error shows it.
 */
export function cacheSecret(env: HaloEnv, cluster: string): string {
  return String(directoryNamespace(env).idFromName(`${currentName(env, cluster)}:cache`));
}

/**
 * Returns an id that differs for each Worker and incarnation, and is the same in all homes and releases. Calls no
 * object.
 */
export function deploymentId(env: HaloEnv): string {
  const incarnation = settingOf(env, "HALO_INCARNATION")?.number ?? 1;
  return String(directoryNamespace(env).idFromName(`halo:deployment:${incarnation}`));
}

/** The id of the Directory's object. Calls nothing. */
function directoryId(env: HaloEnv, cluster: string): string {
  return String(directoryNamespace(env).idFromName(currentName(env, cluster)));
}

/**
 * Returns the home of the Directory with this id, or undefined for the main home. In a local cluster, an object that
 * another process has started cannot read its name. There, the id is compared with the Directory id of each home.
 */
export function homeOfDirectory(env: HaloEnv, mainCluster: string, id: DurableObjectId): Home | undefined {
  if (!areRegionsApart(env)) return homeOfObject(id.name);
  return REGIONS.find((home) => directoryId(env, clusterOfHome(mainCluster, home)) === String(id));
}

/**
 * Returns the name of a cluster's Directory. Each incarnation gets a new Directory, because the old one may have been
 * lost with the home region.
 */
export function directoryName(cluster: string, incarnation = 1): string {
  return `halo:${cluster}:directory${incarnation === 1 ? "" : `:${incarnation}`}`;
}

/**
 * Records `cluster` as this Worker's newest cluster, and returns the previous one, or null if there was none. The
 * object that stores the name belongs to no cluster, and is called only when a cluster starts.
 */
export function exchangeClusterName(env: HaloEnv, cluster: string): Promise<string | null> {
  return (
    directoryNamespace(env).getByName("halo:newest-cluster", {
      locationHint: regionOf(env, cluster),
    }) as unknown as DirectoryRpc
  ).exchangeClusterName(cluster);
}

/** Returns the name of the cluster's current Directory. HALO_INCARNATION applies only to the main home. */
function currentName(env: HaloEnv, cluster: string): string {
  return directoryName(cluster, homeOfCluster(cluster) === undefined ? settingOf(env, "HALO_INCARNATION")?.number : 1);
}

function regionOf(env: HaloEnv, cluster: string) {
  const [home, list] = [homeOfCluster(cluster), settingOf(env, "HALO_HOME")];
  if (home !== undefined) return regionOfHome(list ?? [], home);
  return list?.[0].region;
}

/** Returns a setting of the Worker, or undefined if it is invalid. Other code reports invalid settings. */
function settingOf<Name extends keyof Settings>(env: HaloEnv, name: Name): Settings[Name] | undefined {
  const read = readSetting(name, (env as Variables)[name]);
  return read.ok ? (read.value as Settings[Name]) : undefined;
}
