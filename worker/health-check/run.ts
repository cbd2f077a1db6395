// The cron trigger's handler: runs the health check, and pushes its metrics.

import { VERSION } from "../../common/version.ts";
import { regionsIn } from "../../routing/regions/jurisdiction.ts";
import { readSettings, type Variables } from "../../settings/read.ts";
import { edgeConfigOf } from "../config.ts";
import { pushReplicas, StatusRecorder } from "../telemetry/replica-push.ts";
import { healthCheck } from "./health-check.ts";
import { healthCheckPorts } from "./ports.ts";

/** Asks every replica for its status, and replaces those that have been gone for too long. */
export async function runHealthCheck(env: Variables): Promise<void> {
  const read = readSettings(env);
  if (!read.ok) throw new Error(read.problems.join("; "));
  const { cluster, telemetry } = edgeConfigOf(read.settings);
  const replaceAfterMs = read.settings.HALO_REPLACE_AFTER_SECONDS * 1_000;
  const regions = regionsIn(read.settings.HALO_JURISDICTION);
  const recorder = new StatusRecorder(healthCheckPorts(env, cluster.cluster));
  const { unreachable, underReplicated, replaced } = await healthCheck(recorder.ports, { replaceAfterMs, regions });
  const found = { unreachable: unreachable.length, underReplicated: underReplicated.length, replaced };
  const { otlp } = telemetry;
  const deps = {
    cluster: cluster.cluster,
    version: VERSION,
    fetch: (url: string, init: RequestInit) => fetch(url, init),
  };
  const isPushed = otlp === undefined ? undefined : await pushReplicas({ ...deps, otlp }, recorder.reports, Date.now());
  console.log(JSON.stringify({ event: "healthCheck", ...found, pushed: isPushed }));
}
