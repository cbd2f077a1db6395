// Converts the deployment's settings for telemetry into the form that pushes and traces use.

import type { TelemetryConfig } from "../common/telemetry/config.ts";
import type { ObjectSettings } from "./read.ts";

export function telemetryOf(settings: ObjectSettings): TelemetryConfig {
  const { HALO_OTLP_URL: url, HALO_OTLP_HEADERS: headers, HALO_OTLP_INTERVAL_SECONDS: seconds } = settings;
  return {
    otlp: url === undefined ? undefined : { url, headers, intervalMs: seconds * 1_000 },
    traceSample: settings.HALO_TRACE_SAMPLE,
    hasServerTiming: settings.HALO_SERVER_TIMING === "on",
    slowMs: settings.HALO_SLOW_MS,
  };
}
