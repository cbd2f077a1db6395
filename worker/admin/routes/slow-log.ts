// GET /admin/v1/slow-log: the slow requests of this isolate and of every replica, newest first. Entries name keys, so
// only tokens that may see the whole cluster can read them.

import { newestFirst, SLOW_ENTRIES_MAX, type SlowEntry } from "../../../common/telemetry/slow-log.ts";
import { inTime } from "../../../common/time/in-time.ts";
import { OBSERVING } from "../../../settings/principal.ts";
import { jsonReply } from "../../router/replies.ts";
import { route } from "../../router/route.ts";
import { STATUS_DEADLINE_MS } from "../../v1/status.ts";
import { slowLogQuerySchema, slowLogSchema } from "../admin-schemas.ts";

export const slowLogRoutes = [
  route({
    method: "GET",
    path: "/admin/v1/slow-log",
    id: "readSlowLog",
    summary: "Lists requests that took longer than HALO_SLOW_MS, in this isolate and on every replica.",
    scope: OBSERVING,
    query: slowLogQuerySchema,
    responses: { 200: { description: "The body lists the slow requests, newest first.", body: slowLogSchema } },
    async handler(c) {
      const { deps } = c.var;
      const query = c.req.valid("query");
      const limit = query.limit === undefined ? SLOW_ENTRIES_MAX : Number(query.limit);
      const { readSlowLog, telemetry, timers, topology } = deps;
      const addresses = topology.view.shards.flatMap(({ shard, replicas }) =>
        replicas.map(({ replica, generation, region, name }) => ({ shard, replica, generation, region, name })),
      );
      const unanswered: string[] = [];
      const logs = await Promise.all(
        addresses.map((address) =>
          inTime(
            readSlowLog?.(address) ?? Promise.resolve([]),
            STATUS_DEADLINE_MS,
            timers,
            (): readonly SlowEntry[] => {
              unanswered.push(address.name);
              return [];
            },
          ),
        ),
      );
      const entries = newestFirst([...telemetry.slowLog.list(limit), ...logs.flat()], limit);
      return jsonReply({ entries, unanswered }, {});
    },
  }),
];
