// GET /admin/v1/standbys: what a region has of every shard. It asks only the objects there, so it also answers when the home
// and the Directory are lost.

import { problem } from "../../../common/http/problem.ts";
import { inTime } from "../../../common/time/in-time.ts";
import type { Standbys } from "../../../durable/wire/status.ts";
import type { Region } from "../../../routing/regions/region.ts";
import { incarnationNumberOf } from "../../../routing/topology/incarnation.ts";
import { recoveredSlots } from "../../../routing/topology/recovery.ts";
import type { Topology } from "../../../routing/topology/topology.ts";
import { jsonReply, problemReply } from "../../router/replies.ts";
import { readQuery } from "../../v1/schemas/request-body.ts";
import { type StandbysView, standbysQuerySchema } from "../admin-schemas.ts";
import type { StatusDeps } from "./status.ts";

export const STANDBYS_PATH = "/admin/v1/standbys";

/** How long the edge waits for the copies. Their objects may have to start. */
const STANDBYS_MS_MAX = 10_000;

export interface StandbysDeps extends Pick<StatusDeps, "topology" | "timers"> {
  /** Absent: there are no copies. */
  readonly readStandbys?: ((known: Topology, region: Region) => Promise<Standbys>) | undefined;
  now(): number;
}

export async function handleStandbys(deps: StandbysDeps, request: Request): Promise<Response> {
  const query = readQuery(request.url, standbysQuerySchema);
  if (!query.ok) return problemReply(query.problem);
  const { now, readStandbys, timers } = deps;
  const known = deps.topology.view.topology;
  const { region } = query.value;
  const found = readStandbys && (await inTime(readStandbys(known, region), STANDBYS_MS_MAX, timers));
  if (found === undefined) {
    const detail = `not all read replicas in ${region} answer; ask again, or try another region`;
    return problemReply(problem("unavailable", detail), { "Retry-After": "1" });
  }
  const { topology, copies } = found;
  const view: StandbysView = {
    atMs: now(),
    incarnation: incarnationNumberOf(topology.epoch),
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
