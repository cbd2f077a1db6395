// GET /admin/v1/copies: what a region has of every shard. It asks only the objects there, so it also answers when the home
// and the Directory are lost.

import { problem } from "../../../common/http/problem.ts";
import { inTime } from "../../../common/time/in-time.ts";
import type { Copies } from "../../../durable/wire/status.ts";
import type { Region } from "../../../routing/regions/region.ts";
import { eraNumberOf } from "../../../routing/topology/incarnation.ts";
import { recoveredSlots } from "../../../routing/topology/recovery.ts";
import type { Topology } from "../../../routing/topology/topology.ts";
import { jsonReply, problemReply } from "../../router/replies.ts";
import { readQuery } from "../../v1/schemas/request-body.ts";
import { type CopiesView, copiesQuerySchema } from "../admin-schemas.ts";
import type { StatusDeps } from "./status.ts";

export const COPIES_PATH = "/admin/v1/copies";

/** How long the edge waits for the copies. Their objects may have to start. */
const COPIES_MS_MAX = 10_000;

export interface CopiesDeps extends Pick<StatusDeps, "topology" | "timers"> {
  /** Absent: there are no copies. */
  readonly readCopies?: ((known: Topology, region: Region) => Promise<Copies>) | undefined;
  now(): number;
}

export async function handleCopies(deps: CopiesDeps, request: Request): Promise<Response> {
  const query = readQuery(request.url, copiesQuerySchema);
  if (!query.ok) return problemReply(query.problem);
  const { now, readCopies, timers } = deps;
  const known = deps.topology.view.topology;
  const { region } = query.value;
  const found = readCopies && (await inTime(readCopies(known, region), COPIES_MS_MAX, timers));
  if (found === undefined) {
    const detail = `not all read replicas in ${region} answer; ask again, or try another region`;
    return problemReply(problem("unavailable", detail), { "Retry-After": "1" });
  }
  const { topology, copies } = found;
  const view: CopiesView = {
    atMs: now(),
    era: eraNumberOf(topology.epoch),
    epoch: topology.epoch,
    slotsAtRisk: recoveredSlots(topology, copies).flatMap(({ slot, owner, mayHaveLostData }) =>
      mayHaveLostData ? [{ slot, owner }] : [],
    ),
    copies: [...copies]
      .map(([shard, { index, writtenMs, keys }]) => ({ shard, index, writtenMs, keys }))
      .toSorted((one, other) => one.shard - other.shard),
  };
  return jsonReply(view, {});
}
