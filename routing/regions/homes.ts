// Pure. The homes of a deployment. Each home is an independent cluster. The main home has the name HALO_CLUSTER, and
// every other home the name <HALO_CLUSTER>.<home>.

import { REGIONS, type Region } from "./region.ts";

/** The identity of a home: the name of the region in which it began. It stays when the home moves. */
export type Home = Region;

export interface HomeEntry {
  readonly home: Home;
  /** Where the home runs. It differs from `home` after a move or a recovery. */
  readonly region: Region;
}

/** The entries of HALO_HOME. */
export type HomeList = readonly [HomeEntry, ...HomeEntry[]];

/** Formats the list as a value of HALO_HOME. */
export function homeListText(list: readonly HomeEntry[]): string {
  return list.map(({ home, region }) => (home === region ? home : `${home}:${region}`)).join(",");
}

/** Where the home runs according to the list. A home that is not listed is taken to be where it began. */
export function regionOfHome(list: readonly HomeEntry[], home: Home): Region {
  return list.find((entry) => entry.home === home)?.region ?? home;
}

/** The name of the cluster of a home other than the main home. */
export function clusterOfHome(mainCluster: string, home: Home): string {
  return `${mainCluster}.${home}`;
}

/** Returns the name of the main home's cluster, given the cluster name of any home. */
export function mainClusterOf(cluster: string): string {
  return cluster.replace(/\..*/, "");
}

/** Returns the home in the name of a cluster, or undefined for the main home's cluster. */
export function homeOfCluster(cluster: string): Home | undefined {
  const suffix = cluster.split(".")[1];
  return REGIONS.find((region) => region === suffix);
}

/** Returns the home in the name of a replica or a Directory, or undefined for an object of the main home. */
export function homeOfObject(name: string | undefined): Home | undefined {
  return homeOfCluster(name?.split(":")[1] ?? "");
}
