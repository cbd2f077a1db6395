// GET /admin/v1/standbys: what a region has of every shard. It asks only the objects there, so it also answers when the home
// and the Directory are lost.

import { problem } from "../../../common/http/problem.ts";
import { inTime } from "../../../common/time/in-time.ts";
import { outsideProblem } from "../../../routing/regions/jurisdiction.ts";
import { incarnationNumberOf } from "../../../routing/topology/incarnation.ts";
import { recoveredSlots } from "../../../routing/topology/recovery.ts";
import { OBSERVING } from "../../../settings/principal.ts";
import { jsonReply, problemReply } from "../../router/replies.ts";
import { route } from "../../router/route.ts";
import { type StandbysView, standbysQuerySchema, standbysSchema } from "../admin-schemas.ts";

/** How long the edge waits for the standbys. Their objects may have to start. */
const STANDBYS_MS_MAX = 10_000;

export const standbyRoutes = [
  route({
    method: "GET",
    path: "/admin/v1/standbys",
    id: "readStandbys",
    summary: "Returns the state of the standbys in a region, for disaster recovery.",
    scope: OBSERVING,
    query: standbysQuerySchema,
    responses: { 200: { description: "The body describes the standby of each shard.", body: standbysSchema } },
    problems: ["unavailable", "unknown-region"],
    async handler(c) {
      const { deps } = c.var;
      const { now, readStandbys, timers } = deps;
      const known = deps.topology.view.topology;
      const { region } = c.req.valid("query");
      const outside = outsideProblem(deps.settings.HALO_JURISDICTION, [region]);
      if (outside !== undefined) return problemReply(problem("unknown-region", outside));
      const found = readStandbys && (await inTime(readStandbys(known, region), STANDBYS_MS_MAX, timers));
      if (found === undefined) {
        const detail = `not all read replicas in ${region} answer; ask again, or try another region`;
        return problemReply(problem("unavailable", detail), { "Retry-After": "1" });
      }
      const { topology, standbys } = found;
      const view: StandbysView = {
        atMs: now(),
        incarnation: incarnationNumberOf(topology.epoch),
        epoch: topology.epoch,
        slotsAtRisk: recoveredSlots(topology, standbys).flatMap(({ slot, owner, mayHaveLostData }) =>
          mayHaveLostData ? [{ slot, owner }] : [],
        ),
        standbys: [...standbys]
          .map(([shard, { index, writtenMs, keys }]) => ({ shard, index, writtenMs, keys }))
          .toSorted((one, other) => one.shard - other.shard),
      };
      return jsonReply(view, {});
    },
  }),
];
