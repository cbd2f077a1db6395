// GET /admin/v1/cost: estimates what the cluster costs, from the replicas' counters.

import { OBSERVING } from "../../../settings/principal.ts";
import { jsonReply } from "../../router/replies.ts";
import { route } from "../../router/route.ts";
import { shardReports } from "../../v1/status.ts";
import { costSchema } from "../admin-schemas.ts";
import { costOf, costOfToday } from "../cost/cost-meter.ts";
import { findReadReplicas } from "./read-replicas.ts";

export const costRoutes = [
  route({
    method: "GET",
    path: "/admin/v1/cost",
    id: "readCost",
    summary: "Estimates the cluster's cost per day and per million requests, at list prices.",
    scope: OBSERVING,
    responses: {
      200: { description: "The body contains an estimate based on the replicas' counters.", body: costSchema },
    },
    async handler(c) {
      const { deps } = c.var;
      const [shards, found] = await Promise.all([shardReports(deps), findReadReplicas(deps)]);
      const readReplicas = found.flatMap(({ report }) => report.status ?? []);
      const reports = [...shards.flatMap(({ replicas }) => replicas), ...readReplicas];
      const answering = reports.flatMap((report) => ("error" in report ? [] : [report]));
      const unanswered = reports.flatMap((report) => ("error" in report ? [report.name] : []));
      const cost = costOf(answering);
      const largestDatabaseBytes = Math.max(0, ...answering.map(({ storedBytes = 0 }) => storedBytes));
      const usage = { plan: deps.settings.HALO_PLAN, largestDatabaseBytes };
      return jsonReply({ today: costOfToday(cost, Date.now()), ...cost, ...usage, unanswered }, {});
    },
  }),
];
