// Pure. The regions in which a replica can be placed: Cloudflare's location hints for Durable Objects.

export const REGIONS = [
  "wnam",
  "enam",
  "sam",
  "weur",
  "eeur",
  "apac",
  "apac-ne",
  "apac-se",
  "oc",
  "afr",
  "me",
] as const;

export type Region = (typeof REGIONS)[number];

/** Regions in which the platform starts no objects, and the region where it starts them instead. */
const STARTED_ELSEWHERE: Readonly<Partial<Record<Region, Region>>> = { sam: "enam", afr: "weur", me: "weur" };

/** The region in which the platform really starts an object that is to serve `region`. */
export function startRegionOf(region: Region): Region {
  return STARTED_ELSEWHERE[region] ?? region;
}

/**
 * Name of the binding to a region's replicas, as in HALO_REPLICA_WEUR or HALO_REPLICA_APAC_NE. Only local clusters have
 * these bindings, because they run each region in one or more separate Workers.
 * With `replica`, returns the binding for the replicas with that number, as in HALO_REPLICA_WEUR_1. Such bindings exist
 * only if a region has several Workers.
 */
export function replicaBindingName(region: Region, replica?: number): string {
  const name = `HALO_REPLICA_${region.toUpperCase().replaceAll("-", "_")}`;
  return replica === undefined ? name : `${name}_${replica}`;
}

/**
 * Name of the binding to the replicas with this number in all homes but the main home, whatever their region. Only local
 * clusters have these bindings.
 */
export function otherHomesBindingName(replica: number): string {
  return `HALO_OTHER_HOMES_${replica}`;
}

/** Name of the binding to the Directory. Only local clusters have it. */
export const DIRECTORY_BINDING = "HALO_DIRECTORY";

/** Name of the variable that tells an edge its region. Only local clusters have it, since they have no data centres. */
export const EDGE_REGION_VARIABLE = "HALO_LOCAL_REGION";
