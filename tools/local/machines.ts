// Pure. The processes of a region cluster. A machine is a process with replicas, and an edge is one to which clients
// connect. If the replicas of a shard share a region, that region has several machines, and each replica is on the
// machine of its own number.
//
//   regions of the replicas    machines
//   weur, eeur, enam           weur, eeur, enam
//   weur, weur, weur           weur-0, weur-1, weur-2

import type { Region } from "../../routing/regions/region.ts";
import { REPLICA_COUNTS } from "../../routing/topology/cluster-config.ts";

/** Voters have replica numbers below this one. Read replicas have the rest, and run on their region's first machine. */
export const VOTER_NUMBERS_END = Math.max(...REPLICA_COUNTS);

/** The file in the data directory that says for which regions it was created. The first successful start writes it. */
export const REGIONS_FILE = "regions";

export type Machine = Region | `${Region}-${number}`;
/** The first edge is `edge`. The others have their region in their name. */
export type Edge = "edge" | `edge-${Region}`;
export type Place = Machine | Edge;

/** Returns the machines for shards whose replicas are in these regions, which are all different or all the same. */
export function machinesIn(regions: readonly Region[]): readonly Machine[] {
  if (new Set(regions).size === regions.length) return regions;
  return regions.map((region, replica) => `${region}-${replica}` as const);
}

export function isEdge(place: Place): place is Edge {
  return place === "edge" || place.startsWith("edge-");
}

export function regionOf(machine: Machine): Region {
  return machine.replace(/-\d+$/, "") as Region;
}

/**
 * Returns the machine of a replica. Returns undefined for a read replica in a region without a machine, which runs at
 * an edge.
 */
export function machineOf(
  machines: readonly Machine[],
  { region, replica }: { readonly region: string; readonly replica: number },
): Machine | undefined {
  const here = machines.filter((machine) => regionOf(machine) === region);
  if (replica >= VOTER_NUMBERS_END) return here[0];
  const hosts = here.length > 0 ? here : machines;
  return hosts[replica % hosts.length];
}
