// GET /metrics: the counters of this isolate and of every replica, in the text format of Prometheus or, if the request
// prefers it, of OpenMetrics. The edge's metrics cover only the isolate that answers, and have its name as a label. The
// replicas' metrics cover the cluster.
//
// The replicas are asked in parallel, within a deadline. Asking loads a hibernating object and keeps it in memory for
// ten more seconds (docs/operate/cost.md, "Idle costs"). With `replicas=none`, no replica is
// asked.

import * as z from "zod/mini";
import { OBSERVING } from "../../../settings/principal.ts";
import { prefersOpenMetrics } from "../../http/accept.ts";
import { uncachedReply } from "../../router/replies.ts";
import { route } from "../../router/route.ts";
import { FamilySet } from "../../telemetry/families.ts";
import { CONTENT_TYPES, metricsText } from "../../telemetry/metrics-text.ts";
import { addReplicas } from "../../telemetry/replica-metrics.ts";
import { shardReports } from "../../v1/status.ts";

const metricsQuerySchema = z.strictObject({ replicas: z.optional(z.enum(["all", "none"])) });

export const metricsRoutes = [
  route({
    method: "GET",
    path: "/metrics",
    id: "metrics",
    summary: "Returns the metrics of this isolate and of every replica for Prometheus.",
    scope: ["read", ...OBSERVING],
    query: metricsQuerySchema,
    responses: {
      200: {
        description: "The metrics are in Prometheus text format 0.0.4, or in OpenMetrics 1.0 if Accept prefers it.",
        body: "metrics",
        headers: ["Vary"],
      },
    },
    async handler(c) {
      const { deps } = c.var;
      const query = c.req.valid("query");
      const { telemetry } = deps;
      const replicas = new FamilySet();
      if (query.replicas !== "none") addReplicas(replicas, await shardReports(deps));
      const edge = { families: telemetry.families(deps.now()), constants: { isolate: telemetry.isolate } };
      const format = prefersOpenMetrics(c.req.raw.headers.get("Accept")) ? "openmetrics" : "prometheus";
      return uncachedReply(metricsText(format, [edge, replicas]), CONTENT_TYPES[format], { Vary: "Accept" });
    },
  }),
];
