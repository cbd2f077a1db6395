// How the processes of a region cluster find each other. Each process writes its address into a directory of
// Miniflare's dev registry. By default all processes share one directory and connect directly. A network that can be
// cut or has distances (chaos/fault-network.ts) gives each process its own directory.

import { mkdir } from "node:fs/promises";
import type { Region } from "../../routing/regions/region.ts";
import type { Place } from "./machines.ts";

/** A process of the cluster, and where it is. */
export interface Site {
  readonly place: Place;
  readonly region: Region;
  /** Name of the process and of its Worker. */
  readonly processName: string;
}

/** A network namespace in which processes run. */
export interface Host {
  /** A command that runs its further arguments in the namespace, and keeps its process id. */
  readonly launcher: readonly string[];
  /** The address at which the supervisor reaches the loopback ports of the namespace. */
  readonly address: string;
}

export interface ClusterNetwork {
  /** Returns the process's network namespace. Without one, the process shares the supervisor's network. */
  hostOf?(processName: string): Host | undefined;
  /** Returns the directory of the dev registry for this process. The directory exists. */
  registryDirOf(processName: string): string;
  /** Closes the network. Call it after the processes have ended. Further calls have no effect. */
  close(): Promise<void>;
}

/** Opens a network, and creates `directory` for it. The directory is removed together with the cluster. */
export type OpenNetwork = (directory: string, sites: readonly Site[]) => Promise<ClusterNetwork>;

export const openSharedRegistry: OpenNetwork = async (directory) => {
  await mkdir(directory);
  return { registryDirOf: () => directory, close: async () => undefined };
};
