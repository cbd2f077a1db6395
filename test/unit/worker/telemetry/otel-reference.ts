// What the OpenTelemetry SDK's serialisers write for Halo's metrics and spans. Halo's own output is compared with it.

import { type HrTime, SpanKind, SpanStatusCode, TraceFlags, ValueType } from "@opentelemetry/api";
import { PrometheusSerializer } from "@opentelemetry/exporter-prometheus";
import { JsonMetricsSerializer, JsonTraceSerializer } from "@opentelemetry/otlp-transformer";
import { type Resource, resourceFromAttributes } from "@opentelemetry/resources";
import {
  AggregationTemporality,
  DataPointType,
  type MetricData,
  type ResourceMetrics,
} from "@opentelemetry/sdk-metrics";
import type { ReadableSpan } from "@opentelemetry/sdk-trace";
import { countOf, type HistogramReading } from "../../../../common/telemetry/histogram.ts";
import type { Span } from "../../../../common/telemetry/trace-context.ts";
import type { Family } from "../../../../worker/telemetry/families.ts";

const KINDS: Readonly<Record<Span["kind"], SpanKind>> = { server: SpanKind.SERVER, internal: SpanKind.INTERNAL };

export function hrTime(ms: number): HrTime {
  const seconds = Math.floor(ms / 1_000);
  return [seconds, Math.round((ms - seconds * 1_000) * 1_000_000)];
}

/** Attributes of the process that sends the telemetry. */
export function resourceOf(attributes: Readonly<Record<string, string>>): Resource {
  return resourceFromAttributes(attributes);
}

export function otlpTraces(spans: readonly Span[], resource: Resource): Uint8Array {
  const bytes = JsonTraceSerializer.serializeRequest(spans.map((span) => readableSpan(span, resource)));
  if (bytes === undefined) throw new Error("halo: the spans could not be serialised");
  return bytes;
}

function readableSpan(span: Span, resource: Resource): ReadableSpan {
  const { traceId, spanId, parentSpanId, name, kind, startMs, endMs, isError, attributes } = span;
  const contextOf = (id: string) => ({ traceId, spanId: id, traceFlags: TraceFlags.SAMPLED });
  return {
    name,
    kind: KINDS[kind],
    spanContext: () => contextOf(spanId),
    ...(parentSpanId === undefined ? {} : { parentSpanContext: contextOf(parentSpanId) }),
    startTime: hrTime(startMs),
    endTime: hrTime(endMs),
    duration: hrTime(endMs - startMs),
    ended: true,
    status: { code: isError ? SpanStatusCode.ERROR : SpanStatusCode.UNSET },
    attributes,
    links: [],
    events: [],
    resource,
    instrumentationScope: { name: "halo" },
    droppedAttributesCount: 0,
    droppedEventsCount: 0,
    droppedLinksCount: 0,
  };
}

const SCOPE = { name: "halo" };

export interface Period {
  readonly startMs: number;
  readonly endMs: number;
}

/** Writes the text without timestamps, scope and target info, because the scraper adds its own. */
const prometheus = new PrometheusSerializer(undefined, false, undefined, true, true);

/** Writes metrics as Prometheus text. `constants`: labels to add to every point. */
export function prometheusText(families: readonly Family[], constants: Readonly<Record<string, string>> = {}): string {
  // Without metrics, the serialiser would return a comment.
  if (families.length === 0) return "";
  const labelled = families.map((family) => ({
    ...family,
    points: family.points.map(({ labels, value }) => ({ labels: { ...labels, ...constants }, value })),
  }));
  return prometheus.serialize(resourceMetrics(labelled, { startMs: 0, endMs: 0 }, resourceOf({})));
}

export function otlpMetrics(families: readonly Family[], period: Period, resource: Resource): Uint8Array {
  const bytes = JsonMetricsSerializer.serializeRequest(resourceMetrics(families, period, resource));
  if (bytes === undefined) throw new Error("halo: the metrics could not be serialised");
  return bytes;
}

function resourceMetrics(families: readonly Family[], period: Period, resource: Resource): ResourceMetrics {
  const metrics = families.map((family) => metricData(family, hrTime(period.startMs), hrTime(period.endMs)));
  return { resource, scopeMetrics: [{ scope: SCOPE, metrics }] };
}

function metricData({ name, help, kind, points }: Family, startTime: HrTime, endTime: HrTime): MetricData {
  const base = {
    descriptor: { name, description: help, unit: "", valueType: ValueType.DOUBLE },
    aggregationTemporality: AggregationTemporality.CUMULATIVE,
  };
  const pointsOf = <T>(read: (value: number | HistogramReading) => T) =>
    points.map(({ labels: attributes, value, startMs }) => {
      const since = startMs === undefined ? startTime : hrTime(startMs);
      return { startTime: since, endTime, attributes, value: read(value) };
    });
  switch (kind) {
    case "counter":
      return { ...base, dataPointType: DataPointType.SUM, isMonotonic: true, dataPoints: pointsOf(numberOf) };
    case "gauge":
      return { ...base, dataPointType: DataPointType.GAUGE, dataPoints: pointsOf(numberOf) };
    case "histogram":
      return { ...base, dataPointType: DataPointType.HISTOGRAM, dataPoints: pointsOf(histogramOf) };
  }
}

function numberOf(value: number | HistogramReading): number {
  if (typeof value !== "number") throw new Error("halo: a histogram where a number is expected");
  return value;
}

function histogramOf(value: number | HistogramReading) {
  if (typeof value === "number") throw new Error("halo: a number where a histogram is expected");
  const { bounds, counts, sum } = value;
  return { buckets: { boundaries: [...bounds], counts: [...counts] }, sum, count: countOf(value) };
}
