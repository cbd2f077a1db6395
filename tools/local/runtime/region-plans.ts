// Plans the processes of a region cluster. Every machine is a Worker with its own objects of class HaloReplica, and with
// bindings to the same class on the other machines. An edge binds to those of all machines.
//
//   edge ──▶ HALO_REPLICA_WEUR ──▶ machine weur ◀──▶ machine enam      each box is a Node process with its own workerd;
//        ──▶ HALO_REPLICA_ENAM ──▶ machine enam ◀──▶ machine eeur      the arrows go through Miniflare's dev registry
//
// The Directory runs at the first edge, so that it survives the death of any machine. The relays of all regions are
// objects of the Directory's class, so they run there too. Reads and writes at another edge need neither.
//
// The machines are those of the main home. Other homes share them, so that each machine has one replica of every shard
// of every home, and an edit of HALO_HOME moves no data. Their Directories also run at the first edge.

import path from "node:path";
import {
  DIRECTORY_BINDING,
  EDGE_REGION_VARIABLE,
  otherHomesBindingName,
  REGIONS,
  type Region,
  replicaBindingName,
} from "../../../routing/regions/region.ts";
import type { CheckedConfig } from "../cluster-options.ts";
import { isEdge, machinesIn, type Place, regionOf, VOTER_NUMBERS_END } from "../machines.ts";
import type { Site } from "../network.ts";
import type { ObjectBinding, RuntimePlan } from "./runtime-plan.ts";

export interface PlanOptions {
  readonly config: CheckedConfig;
  readonly sites: readonly Site[];
  readonly workerPath: string;
  readonly vars: Readonly<Record<string, string>>;
  readonly dataDir: string;
  readonly registryDirOf: (processName: string) => string;
  /** The port of the first edge. */
  readonly edgePort: number;
}

/**
 * Returns the processes: first an edge for each region in `edges`, then the machines. `regions` has the region of each
 * replica of a shard. `name` is the name of the configured Worker.
 */
export function sitesOf(name: string, regions: readonly Region[], edges: readonly Region[]): readonly Site[] {
  return [
    ...edges.map((region, at) => {
      const place = at === 0 ? "edge" : (`edge-${region}` as const);
      return { place, region, processName: `${name}-${place}` } as const;
    }),
    ...machinesIn(regions).map((place) => ({ place, region: regionOf(place), processName: `${name}-region-${place}` })),
  ];
}

export function planSites(options: PlanOptions): ReadonlyMap<Place, RuntimePlan> {
  const { config, workerPath, vars, dataDir, registryDirOf, edgePort } = options;
  const objects = bindingsOf(options.sites);
  const plan = ({ place, region, processName }: Site): RuntimePlan => ({
    name: processName,
    workerPath,
    compatibilityDate: config.compatibilityDate,
    compatibilityFlags: config.compatibilityFlags,
    vars: { ...vars, [EDGE_REGION_VARIABLE]: region },
    classes: config.classes,
    objects,
    dataDir: path.join(dataDir, processName),
    port: place === "edge" ? edgePort : 0,
    registryDir: registryDirOf(processName),
  });
  return new Map(options.sites.map((site) => [site.place, plan(site)]));
}

/** Returns the bindings, which are the same for all processes: the Directory, and the replicas of each region and home. */
export function bindingsOf(sites: readonly Site[]): readonly ObjectBinding[] {
  const directory = sites
    .filter(({ place }) => place === "edge")
    .map(({ processName }) => ({ binding: DIRECTORY_BINDING, className: "HaloDirectory", worker: processName }));
  return [...directory, ...REGIONS.flatMap((region) => replicaBindings(region, sites)), ...otherHomesBindings(sites)];
}

/** Returns the bindings to the replicas of other homes. These are all voters, and replica n runs on machine n. */
function otherHomesBindings(sites: readonly Site[]): readonly ObjectBinding[] {
  const machines = sites.filter(({ place }) => !isEdge(place));
  return Array.from({ length: VOTER_NUMBERS_END }, (_, replica) => machines[replica % machines.length]).flatMap(
    (host, replica) =>
      host === undefined
        ? []
        : [{ binding: otherHomesBindingName(replica), className: "HaloReplica", worker: host.processName }],
  );
}

/**
 * Returns the bindings to a region's replicas. They lead to the machines that `machineOf` returns. Even a region
 * without a process needs them. Otherwise each process would create its own object for a standby in that region.
 */
function replicaBindings(region: Region, sites: readonly Site[]): readonly ObjectBinding[] {
  const here = sites.filter((site) => site.region === region);
  const machines = (here.length > 0 ? here : sites).filter(({ place }) => !isEdge(place));
  // Replicas may be placed in a region that has only an edge. Their objects then run in its process.
  const hosts = machines.length === 0 ? here : machines;
  // `others` hosts the standbys and read replicas. If the region has no process, that is the first edge, and each voter
  // runs on the machine with its replica number.
  const others = here.length > 0 ? hosts[0] : sites.find(({ place }) => place === "edge");
  const numbered = Array.from(
    { length: hosts.length === 1 && hosts[0] === others ? 0 : VOTER_NUMBERS_END },
    (_, replica) => ({
      binding: replicaBindingName(region, replica),
      host: hosts[replica % hosts.length],
    }),
  );
  return [{ binding: replicaBindingName(region), host: others }, ...numbered].flatMap(({ binding, host }) =>
    host === undefined ? [] : [{ binding, className: "HaloReplica", worker: host.processName }],
  );
}
