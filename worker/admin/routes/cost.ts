// GET /admin/v1/cost: estimates what the cluster costs, from the replicas' counters.

import { jsonReply, problemReply } from "../../router/replies.ts";
import { readQuery } from "../../v1/schemas/request-body.ts";
import { noQuerySchema } from "../../v1/schemas/schema-parts.ts";
import { costOf, costOfToday } from "../cost/cost-meter.ts";
import { findReadReplicas, type ReadReplicaDeps } from "./read-replicas.ts";
import { type StatusDeps, shardReports } from "./status.ts";

export const COST_PATH = "/admin/v1/cost";

export async function handleCost(deps: StatusDeps & ReadReplicaDeps, request: Request): Promise<Response> {
  const query = readQuery(request.url, noQuerySchema);
  if (!query.ok) return problemReply(query.problem);
  const [shards, found] = await Promise.all([shardReports(deps), findReadReplicas(deps)]);
  const readReplicas = found.flatMap(({ report }) => report.status ?? []);
  const reports = [...shards.flatMap(({ replicas }) => replicas), ...readReplicas];
  const answering = reports.flatMap((report) => ("error" in report ? [] : [report]));
  const unanswered = reports.flatMap((report) => ("error" in report ? [report.name] : []));
  const cost = costOf(answering);
  return jsonReply({ today: costOfToday(cost, Date.now()), ...cost, unanswered }, {});
}
