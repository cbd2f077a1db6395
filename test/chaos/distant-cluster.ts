// The cluster of the failover demo and of chaos runs: three machines, clients on two continents, and distances as
// between real regions.

import { type Placement, regionsOfShard } from "../../routing/regions/home.ts";
import type { Region } from "../../routing/regions/region.ts";
import { UsageError } from "../../tools/local/command.ts";
import { type RegionCluster, startRegionCluster } from "../../tools/local/supervisor.ts";
import { newToken } from "../../tools/local/token.ts";
import { measuredRoundTripMs } from "../support/measured-round-trips.ts";
import { FaultNetwork } from "./fault-network.ts";
import { loopbackWires, NamespaceWires } from "./wires.ts";

/** The first edge is at home, the second far from it. */
const EDGES: readonly Region[] = ["weur", "enam"];

/** Parses the option `--placement`. */
export function parsePlacement(text: string): Placement {
  if (text === "home" || text === "spread") return text;
  throw new UsageError(`--placement is "${text}": expected home or spread`);
}

interface DistantOptions {
  /** Whether each region gets a network namespace (chaos/wires.ts). Default: false. */
  readonly namespaces?: boolean;
  /** Variables by name. They override those of wrangler.toml. */
  readonly vars?: Readonly<Record<string, string>>;
}

export async function startDistantCluster(
  placement: Placement,
  shards: number,
  { namespaces = false, vars }: DistantOptions = {},
): Promise<{ readonly cluster: RegionCluster; readonly network: FaultNetwork }> {
  const wires = namespaces
    ? await NamespaceWires.open([...regionsOfShard("weur", placement, 3), ...EDGES], measuredRoundTripMs)
    : loopbackWires(measuredRoundTripMs);
  let network: FaultNetwork | undefined;
  const cluster = await startRegionCluster({
    placement,
    edges: EDGES,
    shards,
    token: newToken(),
    vars,
    openNetwork: FaultNetwork.opener((opened) => {
      network = opened;
    }, wires),
  });
  if (network === undefined) throw new Error("the cluster has opened no network");
  return { cluster, network };
}

export function describeMachines({ machines, edges }: RegionCluster): string {
  return `machines ${machines.join(", ")}, edges in ${edges.map(({ region }) => region).join(", ")}`;
}
