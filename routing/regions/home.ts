// Pure. Where the replicas of a shard belong. By default all of them live in one region, the home: a majority is then
// near, though often in another data centre. A cluster that must outlive a whole region spreads them over regions instead.

import { type Region, startRegionOf } from "./region.ts";
import { regionsByDistance } from "./region-distance.ts";

/** `home`: all replicas of a shard in the home. `spread`: one in the home, the others in the nearest regions. */
export const PLACEMENTS = ["home", "spread"] as const;
export type Placement = (typeof PLACEMENTS)[number];

/** A shard with the region of each replica. Views of the cluster have regions as plain text. */
interface Shard<R extends string = string> {
  readonly replicas: readonly { readonly region: R }[];
}

/** Returns the regions of a shard with `count` replicas, the home first. */
export function regionsOfShard(home: Region, placement: Placement, count: number): readonly Region[] {
  if (placement === "home") return new Array<Region>(count).fill(home);
  const started = new Set<Region>();
  // Skips a location hint that starts objects in the same region as an earlier hint. Otherwise the failure of that
  // region would take down two replicas.
  const apart = regionsByDistance(home).filter((region) => started.size < started.add(startRegionOf(region)).size);
  return apart.slice(0, count);
}

/** Returns the region in which most of the replicas live. If there are several, returns the first one in the list. */
export function homeOf<R extends string>(replicas: Shard<R>["replicas"]): R {
  const counts = new Map<R, number>();
  for (const { region } of replicas) counts.set(region, (counts.get(region) ?? 0) + 1);
  const [most] = [...counts].toSorted(([, one], [, other]) => other - one);
  if (most === undefined) throw new Error("a shard must have at least one replica");
  return most[0];
}

/** Whether every shard that has several replicas has them in different regions. False if no shard has several. */
export function isSpread(shards: readonly Shard[]): boolean {
  const several = shards.filter(({ replicas }) => replicas.length > 1);
  const areApart = several.every(
    ({ replicas }) => new Set(replicas.map(({ region }) => region)).size === replicas.length,
  );
  return several.length > 0 && areApart;
}

/**
 * Chooses the regions of `count` new replicas if the operator names none. The choice follows the placement of `shards`:
 * all in the home, or spread over regions. `present` lists the other replicas of the same shard.
 */
export function regionsOfNew(
  shards: readonly Shard<Region>[],
  present: Shard<Region>["replicas"],
  count: number,
): readonly Region[] {
  const replicas = shards.flatMap((shard) => shard.replicas);
  const home = homeOf(replicas);
  if (!isSpread(shards)) return regionsOfShard(home, "home", count);
  const known = new Set([home, ...replicas.map(({ region }) => region), ...regionsByDistance(home)]);
  return [...known].filter((region) => present.every((replica) => replica.region !== region)).slice(0, count);
}

/** The nearest of the `allowed` regions in which a shard has no replica. `from` itself if there is none. */
export function nearestUnusedRegion(from: Region, replicas: Shard["replicas"], allowed: readonly Region[]): Region {
  const isUnused = (near: Region) => allowed.includes(near) && replicas.every(({ region }) => region !== near);
  return regionsByDistance(from).find(isUnused) ?? from;
}

export interface Relocation {
  readonly replica: number;
  readonly from: string;
  readonly to: Region;
}

/**
 * Returns the replicas that have to move so that the shard has one replica in each of `regions`. That list has one
 * entry for each replica, and may repeat a region. A replica that already matches an entry stays.
 */
export function relocations(
  replicas: readonly { readonly replica: number; readonly region: string }[],
  regions: readonly Region[],
): readonly Relocation[] {
  const free = [...regions];
  const leaving = replicas.filter(({ region }) => {
    const at = (free as readonly string[]).indexOf(region);
    if (at !== -1) free.splice(at, 1);
    return at === -1;
  });
  return leaving.flatMap(({ replica, region }, at) => {
    const to = free[at];
    return to === undefined ? [] : [{ replica, from: region, to }];
  });
}
