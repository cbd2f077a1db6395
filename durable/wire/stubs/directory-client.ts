// A typed client of the Directory, the object that stores the cluster's topology document. It serves operators'
// requests, and edges and replicas that need a newer topology. Reads and writes of values never use it.

import { clusterOfHome, type Home, homeOfCluster, homeOfObject, regionOfHome } from "../../../routing/regions/homes.ts";
import { REGIONS } from "../../../routing/regions/region.ts";
import { readSetting, type Settings, type Variables } from "../../../settings/read.ts";
import { disposed } from "../disposed.ts";
import type { DirectoryRpc } from "./directory-rpc.ts";
import { areRegionsApart, directoryNamespace, type HaloEnv } from "./namespaces.ts";

/** Its methods reject if the Directory does not answer. */
export type DirectoryClient = Omit<DirectoryRpc, keyof Rpc.DurableObjectBranded | "exchangeClusterName">;

/**
 * Makes a new stub for each call, because a stub belongs to the request that created it. The runtime retries failed
 * calls, since there is no second Directory. Without the location hint, it would live near its first caller for ever.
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
    completeMoves: async (moves) => disposed(await stub().completeMoves(moves)),
    cancelMoves: async (moves, cause) => disposed(await stub().cancelMoves(moves, cause)),
    settleCancelled: async (moves) => disposed(await stub().settleCancelled(moves)),
  };
}

/**
 * A secret that differs for each Worker, cluster, home and incarnation. Calls nothing. An id is a keyed hash of its name,
 * so computing it takes a binding to Halo's objects. No object has this id, so no log or error shows it.
 */
export function cacheSecret(env: HaloEnv, cluster: string): string {
  return String(directoryNamespace(env).idFromName(`${currentName(env, cluster)}:cache`));
}

/** Differs for each Worker and incarnation, and is the same in all homes and releases. Calls nothing. */
export function deploymentId(env: HaloEnv): string {
  const incarnation = settingOf(env, "HALO_INCARNATION")?.number ?? 1;
  return String(directoryNamespace(env).idFromName(`halo:deployment:${incarnation}`));
}

/** The id of the Directory's object. Calls nothing. */
function directoryId(env: HaloEnv, cluster: string): string {
  return String(directoryNamespace(env).idFromName(currentName(env, cluster)));
}

/**
 * The home of the Directory with this id. Undefined: the main home. An object that another process of a local cluster
 * has started cannot read its name, so its id is compared with that of each home.
 */
export function homeOfDirectory(env: HaloEnv, mainCluster: string, id: DurableObjectId): Home | undefined {
  if (!areRegionsApart(env)) return homeOfObject(id.name);
  return REGIONS.find((home) => directoryId(env, clusterOfHome(mainCluster, home)) === String(id));
}

/**
 * Each cluster has its own Directory, and a new one in each incarnation, because the old one may be lost with the home.
 */
export function directoryName(cluster: string, incarnation = 1): string {
  return `halo:${cluster}:directory${incarnation === 1 ? "" : `:${incarnation}`}`;
}

/**
 * Records `cluster` as this Worker's newest cluster, and returns the one before. Null: there was none. The object that
 * keeps this name belongs to no cluster, and is called only when one starts.
 */
export function exchangeClusterName(env: HaloEnv, cluster: string): Promise<string | null> {
  return (
    directoryNamespace(env).getByName("halo:newest-cluster", {
      locationHint: regionOf(env, cluster),
    }) as unknown as DirectoryRpc
  ).exchangeClusterName(cluster);
}

/** HALO_INCARNATION applies only to the main home. */
function currentName(env: HaloEnv, cluster: string): string {
  return directoryName(cluster, homeOfCluster(cluster) === undefined ? settingOf(env, "HALO_INCARNATION")?.number : 1);
}

function regionOf(env: HaloEnv, cluster: string) {
  const [home, list] = [homeOfCluster(cluster), settingOf(env, "HALO_HOME")];
  if (home !== undefined) return regionOfHome(list ?? [], home);
  return list?.[0].region;
}

/** A setting of the Worker. Undefined: it is invalid, which is reported elsewhere. */
function settingOf<Name extends keyof Settings>(env: HaloEnv, name: Name): Settings[Name] | undefined {
  const read = readSetting(name, (env as Variables)[name]);
  return read.ok ? (read.value as Settings[Name]) : undefined;
}
