// Pure. W3C Trace Context (version 00): `traceparent: 00-<trace id>-<parent id>-<flags>`. Only sampled traces are
// passed on, because the others are not recorded.

const TRACEPARENT = /^00-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})$/;
const NO_TRACE_ID = "0".repeat(32);
const NO_SPAN_ID = "0".repeat(16);
const SAMPLED = 1;

export interface TraceContext {
  readonly traceId: string;
  /** Id of the sender's span. */
  readonly spanId: string;
  readonly isSampled: boolean;
}

/** Reads a `traceparent` header. Undefined: the header is invalid, and is ignored (section 3.2.2). */
export function parseTraceparent(text: string): TraceContext | undefined {
  // A header of a later version may have more fields at the end. It is read as version 00 (section 4.3).
  const isLater = text.length > 55 && text[55] === "-" && !text.startsWith("00") && !text.startsWith("ff");
  const known = isLater || (text.length === 55 && !text.startsWith("ff")) ? `00${text.slice(2, 55)}` : text;
  const match = TRACEPARENT.exec(known);
  const [, traceId, spanId, flags] = match ?? [];
  if (traceId === undefined || spanId === undefined || flags === undefined) return undefined;
  if (traceId === NO_TRACE_ID || spanId === NO_SPAN_ID) return undefined;
  return { traceId, spanId, isSampled: (Number.parseInt(flags, 16) & SAMPLED) === SAMPLED };
}

/** The header for a sampled trace. */
export function traceparent(traceId: string, spanId: string): string {
  return `00-${traceId}-${spanId}-01`;
}

/** A random id in hexadecimal. Never all zeros, which would be invalid. `random`: returns numbers in [0, 1). */
export function newId(bytes: 8 | 16, random: () => number): string {
  let id = "";
  for (let at = 0; at < bytes; at++) {
    const byte = Math.floor(random() * 256);
    id += (at === 0 ? byte | 1 : byte).toString(16).padStart(2, "0");
  }
  return id;
}

/** One finished piece of work in a trace. */
export interface Span {
  readonly traceId: string;
  readonly spanId: string;
  /** Id of the span that has caused this one. Absent: this span is the first one of the trace. */
  readonly parentSpanId?: string | undefined;
  readonly name: string;
  readonly kind: "server" | "internal";
  readonly startMs: number;
  readonly endMs: number;
  readonly isError: boolean;
  readonly attributes: Readonly<Record<string, string | number>>;
}

/** The fields of a span in the log. */
export function logForm({ traceId, spanId, parentSpanId, name, startMs, endMs, isError, attributes }: Span): object {
  return {
    trace_id: traceId,
    span_id: spanId,
    parent_span_id: parentSpanId,
    name,
    start_ms: startMs,
    ms: endMs - startMs,
    error: isError,
    ...attributes,
  };
}
