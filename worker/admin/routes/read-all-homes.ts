// Reads the state of every listed home. A home that does not answer never hides the others. Platform-free.

import { inTime } from "../../../common/time/in-time.ts";
import type { Home } from "../../../routing/regions/homes.ts";
import type { EdgeServices } from "../../router/context.ts";
import { orThrow } from "../../router/replies.ts";
import { STATUS_DEADLINE_MS } from "../../v1/status.ts";

/** Returns what `read` finds in each home, the main home first. With one home, it makes no call of its own. */
export async function readAllHomes<Found>(
  homes: EdgeServices["homes"],
  read: (services: EdgeServices) => Promise<Found>,
): Promise<ReadonlyMap<Home, Found>> {
  const main = homes.opened.get(homes.first);
  const readIn = async (services: EdgeServices) => read(services === main ? services : await refreshed(services));
  const found = await homes.inEach(readIn);
  // If no home confirms the list, the homes are read anyway, so that the metrics report the outage. That includes an
  // exhausted quota or spending limit.
  return !found.ok && found.problem.slug !== "misconfigured" ? homes.inEachUnchecked(read) : orThrow(found);
}

/**
 * Fetches the home's topology. This edge may never serve requests for a distant home, and would then not learn of its
 * new shards and replicas.
 */
async function refreshed(services: EdgeServices): Promise<EdgeServices> {
  const { topology, findTopology, timers } = services;
  if (findTopology !== undefined) topology.maybeInstall(await inTime(findTopology(), STATUS_DEADLINE_MS, timers));
  return services;
}
