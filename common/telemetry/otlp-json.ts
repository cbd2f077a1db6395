// Pure. The JSON encoding of OTLP (https://opentelemetry.io/docs/specs/otlp/#json-protobuf-encoding). The OpenTelemetry
// SDK's serialisers would add 5 KiB to every Worker, so they only serve as the reference in tests.

import type { Span } from "./trace-context.ts";

/** The attributes of the process that sends the telemetry, such as `service.name`. */
export type Resource = Readonly<Record<string, string>>;

export const SCOPE = { name: "halo" };
/** The numbers of the enums `SpanKind` and `StatusCode`. */
const SPAN_KINDS = { internal: 1, server: 2 };
const STATUS_CODES = { unset: 0, error: 2 };

/** Converts milliseconds to nanoseconds. OTLP writes 64-bit integers as decimal text. */
export function unixNano(ms: number): string {
  return String(BigInt(Math.floor(ms)) * 1_000_000n + BigInt(Math.round((ms % 1) * 1_000_000)));
}

export function keyValues(attributes: Span["attributes"]): readonly object[] {
  return Object.entries(attributes).map(([key, value]) => ({ key, value: anyValue(value) }));
}

function anyValue(value: string | number | boolean): object {
  if (typeof value === "string") return { stringValue: value };
  if (typeof value === "boolean") return { boolValue: value };
  return Number.isInteger(value) ? { intValue: value } : { doubleValue: value };
}

/** Returns the body of an `ExportTraceServiceRequest`. */
export function otlpTraces(finished: readonly Span[], resource: Resource): Uint8Array {
  const spans = finished.map(({ kind, startMs, endMs, isError, attributes, ...ids }) => ({
    ...ids,
    kind: SPAN_KINDS[kind],
    startTimeUnixNano: unixNano(startMs),
    endTimeUnixNano: unixNano(endMs),
    attributes: keyValues(attributes),
    status: { code: isError ? STATUS_CODES.error : STATUS_CODES.unset },
  }));
  const resourceSpans = [{ resource: { attributes: keyValues(resource) }, scopeSpans: [{ scope: SCOPE, spans }] }];
  return new TextEncoder().encode(JSON.stringify({ resourceSpans }));
}
