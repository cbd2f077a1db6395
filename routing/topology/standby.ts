// Pure. Where the standby of a shard is: the one read replica that follows the shard even without readers, so that the
// data survives the loss of the home. It never votes, and the leader never waits for it.

import { homeOf } from "../regions/home.ts";
import { REGIONS, type Region, startRegionOf } from "../regions/region.ts";
import { regionsByDistance } from "../regions/region-distance.ts";
import { readReplicaIn, type ShardName } from "./read-replicas.ts";
import type { ReplicaView } from "./topology-view.ts";

/** `auto`: the region nearest to the home. `off`: shards have no standby. */
export type StandbyRegion = "auto" | "off" | Region;

/** Regions in which a standby can live: those in which the platform starts objects. */
export const STANDBY_REGIONS = REGIONS.filter((region) => startRegionOf(region) === region);

/**
 * Returns the standby's region, or undefined if the setting is `off` or a majority of the replicas survives the loss of
 * any one region. If the setting is `auto` or names the shard's home region, returns the nearest other region.
 */
export function standbyRegionOf(
  setting: StandbyRegion,
  replicas: readonly { readonly region: Region }[],
): Region | undefined {
  if (setting === "off" || replicas.length === 0) return undefined;
  const started = replicas.map(({ region }) => ({ region: startRegionOf(region) }));
  const home = homeOf(started);
  if (2 * started.filter(({ region }) => region !== home).length > started.length) return undefined;
  if (setting !== "auto" && setting !== home) return setting;
  return regionsByDistance(home).find((region) => region !== home);
}

/** Returns the standby of a shard, or undefined if it has none. */
export function standbyOf(
  setting: StandbyRegion,
  shard: ShardName,
  replicas: readonly { readonly region: Region }[],
): ReplicaView | undefined {
  const region = standbyRegionOf(setting, replicas);
  return region === undefined ? undefined : readReplicaIn(region, shard);
}
