// Pure. The name of the main home. Invariant: it is the first entry of HALO_HOME when the cluster is created, and never
// changes. Every published topology of every home has it, so it survives wherever a topology does.

import { type Home, type HomeList, homeListText, homeOfCluster } from "../regions/homes.ts";
import type { Region } from "../regions/region.ts";
import type { Topology } from "./topology.ts";

/**
 * Describes how HALO_HOME contradicts the stored name of the main home. Returns undefined if the two agree, or if the
 * stored name is unknown.
 */
export function mainHomeProblem([{ home }]: HomeList, stored: Home | undefined): string | undefined {
  if (stored === undefined || stored === home) return undefined;
  return `HALO_HOME begins with ${home}, but the main home is ${stored}: list ${stored} first, or ${stored}:<region> if it has moved`;
}

/** The text of HALO_HOME once the cluster with this topology runs in `region`. Every home keeps its name. */
export function homeSettingAfterMove(
  { cluster, mainHome }: Pick<Topology, "cluster" | "mainHome">,
  list: HomeList,
  region: Region,
): string {
  const moved = homeOfCluster(cluster);
  if (moved !== undefined)
    return homeListText(list.map((entry) => (entry.home === moved ? { ...entry, region } : entry)));
  const main = mainHome ?? list[0].home;
  // A single entry stands for the main home, even if it has the wrong name.
  const others = list.length === 1 ? [] : list.filter(({ home }) => home !== main);
  return homeListText([{ home: main, region }, ...others]);
}
