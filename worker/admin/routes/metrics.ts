// GET /metrics: the counters of this isolate and of every replica, in the text format of Prometheus or, if the request
// prefers it, of OpenMetrics. The edge's metrics cover only the isolate that answers, and have its name as a label. The
// replicas' metrics cover the cluster.
//
// The replicas are asked in parallel, within a deadline. Asking loads a hibernating object and keeps it in memory for
// ten more seconds (docs/operate/cost.md, "Idle costs"). With `replicas=none`, no replica is
// asked.

import { prefersOpenMetrics } from "../../http/accept.ts";
import { problemReply } from "../../router/replies.ts";
import type { EdgeTelemetry } from "../../telemetry/edge-telemetry.ts";
import { FamilySet } from "../../telemetry/families.ts";
import { OPENMETRICS_CONTENT_TYPE, openMetricsText } from "../../telemetry/openmetrics.ts";
import { PROMETHEUS_CONTENT_TYPE, prometheusText } from "../../telemetry/otel-form.ts";
import { addReplicas } from "../../telemetry/replica-metrics.ts";
import { readQuery } from "../../v1/schemas/request-body.ts";
import { metricsQuerySchema } from "../../v1/schemas/schemas.ts";
import { type StatusDeps, shardReports } from "./status.ts";

export const METRICS_PATH = "/metrics";

export interface MetricsDeps extends StatusDeps {
  readonly telemetry: EdgeTelemetry;
  now(): number;
}

export async function handleMetrics(deps: MetricsDeps, request: Request): Promise<Response> {
  const query = readQuery(request.url, metricsQuerySchema);
  if (!query.ok) return problemReply(query.problem);
  const { telemetry } = deps;
  const replicas = new FamilySet();
  if (query.value.replicas !== "none") addReplicas(replicas, await shardReports(deps));
  const edge = { families: telemetry.families(deps.now()), constants: { isolate: telemetry.isolate } };
  const isOpen = prefersOpenMetrics(request.headers.get("Accept"));
  const text = isOpen
    ? openMetricsText([edge, replicas])
    : `${prometheusText(edge.families, edge.constants)}${prometheusText(replicas.families)}`;
  return new Response(text, {
    headers: {
      "Content-Type": isOpen ? OPENMETRICS_CONTENT_TYPE : PROMETHEUS_CONTENT_TYPE,
      Vary: "Accept",
      "Cache-Control": "no-store",
      "X-Content-Type-Options": "nosniff",
    },
  });
}
