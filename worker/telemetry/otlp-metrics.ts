// Pure. Writes metrics in the JSON encoding of OTLP.

import { countOf, type HistogramReading } from "../../common/telemetry/histogram.ts";
import { keyValues, type Resource, SCOPE, unixNano } from "../../common/telemetry/otlp-json.ts";
import type { Family } from "./families.ts";

/** The number of `AGGREGATION_TEMPORALITY_CUMULATIVE`. */
const CUMULATIVE = 2;

interface Period {
  readonly startMs: number;
  readonly endMs: number;
}

/** Returns the body of an `ExportMetricsServiceRequest`. */
export function otlpMetrics(families: readonly Family[], period: Period, resource: Resource): Uint8Array {
  const scopeMetrics = [{ scope: SCOPE, metrics: families.map((family) => metricOf(family, period)) }];
  const resourceMetrics = [{ resource: { attributes: keyValues(resource) }, scopeMetrics }];
  return new TextEncoder().encode(JSON.stringify({ resourceMetrics }));
}

function metricOf({ name, help: description, kind, points }: Family, period: Period): object {
  const dataPoints = points.map(({ labels, value, startMs = period.startMs }) => ({
    attributes: keyValues(labels),
    startTimeUnixNano: unixNano(startMs),
    timeUnixNano: unixNano(period.endMs),
    ...(typeof value === "number" ? { asDouble: value } : bucketsOf(value)),
  }));
  if (kind === "gauge") return { name, description, gauge: { dataPoints } };
  const cumulative = { aggregationTemporality: CUMULATIVE, dataPoints };
  if (kind === "histogram") return { name, description, histogram: cumulative };
  return { name, description, sum: { ...cumulative, isMonotonic: true } };
}

function bucketsOf(reading: HistogramReading): object {
  return { explicitBounds: reading.bounds, bucketCounts: reading.counts, count: countOf(reading), sum: reading.sum };
}
