// Reads the state of every listed home. Invariant: a silent home hides no other. Platform-free.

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
  // If no home answers, also at a quota or a spending limit, the metrics must say so.
  return !found.ok && found.problem.slug !== "misconfigured" ? homes.inEachUnchecked(read) : orThrow(found);
}

/** An edge may never serve a far home, so no reply would tell it of that home's new shards and replicas. */
async function refreshed(services: EdgeServices): Promise<EdgeServices> {
  const { topology, findTopology, timers } = services;
  if (findTopology !== undefined) topology.maybeInstall(await inTime(findTopology(), STATUS_DEADLINE_MS, timers));
  return services;
}
