// Observes every request at the edge: counts and times it, logs it if it is slow, records its trace, and pushes the
// metrics. An ordinary request costs one look-up, two reads of reply headers and a few comparisons.
//
// The runtime's clock moves only with I/O. So a latency is the time from the request's arrival to the last answer that
// it waited for, without the CPU time after that.

import { DEFAULT_NAMESPACE } from "../../common/keys/keyspace.ts";
import type { TelemetryConfig } from "../../common/telemetry/config.ts";
import type { Log } from "../../common/telemetry/log.ts";
import type { LogEventName } from "../../common/telemetry/log-events.ts";
import { otlpTraces } from "../../common/telemetry/otlp-json.ts";
import { OtlpPush, type OtlpPushDeps } from "../../common/telemetry/otlp-push.ts";
import { type SlowEntry, SlowLog } from "../../common/telemetry/slow-log.ts";
import { logForm, newId, parseTraceparent, type Span, traceparent } from "../../common/telemetry/trace-context.ts";
import { createTimers } from "../../common/time/timers.ts";
import type { ReplicaRole } from "../../durable/wire/protocol.ts";
import { keyOf } from "../http/key.ts";
import { SERVED_BY } from "../http/served-by.ts";
import type { RequestNote } from "../v1/kv/kv-context.ts";
import { type BreakerView, EdgeMetrics } from "./edge-metrics.ts";
import { type Family, FamilySet } from "./families.ts";
import { otlpMetrics } from "./otlp-metrics.ts";

/** The most spans that wait for the next push. Further spans are only logged. */
export const SPANS_MAX = 512;
/**
 * The most log lines of an isolate in one second. Each line is billed, and during an outage every request would write
 * one.
 */
export const LOG_LINES_PER_SECOND_MAX = 10;
const SECOND_MS = 1_000;

/**
 * Operations that are never logged as slow. `watchCluster` lasts as long as the client watches, and the others wait for
 * silent replicas.
 */
const UNTIMED: ReadonlySet<string> = new Set(["watchCluster", "metrics", "status"]);
const ROLES: ReadonlySet<string> = new Set<ReplicaRole>(["leader", "follower", "candidate", "learner"]);
/** The name under which the metrics count requests that were denied access, in place of an operation. */
const DENIED = "denied";

const SERVER_TIMING = "Server-Timing";

/** Workers Analytics Engine, which receives one data point for each request. */
export interface Analytics {
  writeDataPoint(point: { indexes: string[]; blobs: string[]; doubles: number[] }): void;
}

export interface EdgeTelemetryDeps {
  readonly config: TelemetryConfig;
  readonly cluster: string;
  /** Identifies this isolate in labels and pushes. */
  readonly isolate: string;
  readonly version: string;
  now(): number;
  /** Returns a random number in [0, 1). */
  random(): number;
  readonly log: Log<"info">;
  /** Keeps the work going after the request has been answered. */
  background(work: Promise<unknown>): void;
  readonly fetch: OtlpPushDeps["fetch"];
  readonly analytics?: Analytics | undefined;
}

/** The dependencies of an edge that sends its telemetry nowhere. */
export const NO_EXPORT: Omit<EdgeTelemetryDeps, "config" | "cluster" | "now" | "random"> = {
  isolate: "",
  version: "",
  log: () => undefined,
  background: () => undefined,
  fetch: () => Promise.reject(new Error("there is no network here")),
};

/** State of the edge that the metrics include. */
export interface EdgeState {
  readonly epoch: number;
  readonly breakers: readonly BreakerView[];
}

/** A trace that is recorded, as seen by this request. */
export interface ActiveTrace {
  readonly traceId: string;
  readonly spanId: string;
  readonly parentSpanId: string | undefined;
  /** The `traceparent` header for the calls that this request makes. */
  readonly traceparent: string;
}

/** Returns the namespace and key of a request, for the slow log. Both are null if the request is not about one key. */
function keyOfRequest(request: Request): Pick<SlowEntry, "namespace" | "key"> {
  const key = keyOf(request.url);
  if (!key.ok) return { namespace: null, key: null };
  return { namespace: request.headers.get("Halo-Namespace") ?? DEFAULT_NAMESPACE, key: key.value };
}

export class EdgeTelemetry {
  readonly metrics = new EdgeMetrics();
  readonly slowLog: SlowLog;
  readonly isolate: string;
  readonly #deps: EdgeTelemetryDeps;
  readonly #push: OtlpPush | undefined;
  readonly #spans: Span[] = [];
  readonly #stateOf: () => EdgeState;
  #logSecond = 0;
  #logLines = 0;

  constructor(deps: EdgeTelemetryDeps, stateOf: () => EdgeState) {
    this.#deps = deps;
    this.#stateOf = stateOf;
    this.isolate = deps.isolate;
    this.slowLog = new SlowLog(deps.config.slowMs);
    const { otlp } = deps.config;
    if (otlp !== undefined) {
      this.#push = new OtlpPush(otlp, {
        fetch: deps.fetch,
        // Each push runs in another request, and a timer belongs to its request.
        timers: { after: (ms, run) => createTimers().after(ms, run) },
        payload: (signal, nowMs) => (signal === "metrics" ? this.#metricsPayload(nowMs) : this.#tracesPayload()),
        onResult: (signal, isOk) => {
          this.metrics.exports[signal][isOk ? "ok" : "failed"]++;
        },
      });
    }
  }

  /**
   * Answers the request through `handle`, and observes it. `handle` writes into `note` what it knows about the answer.
   * `trace` is undefined if the request is not recorded.
   */
  async observe(
    operation: string,
    request: Request,
    handle: (note: RequestNote, trace: ActiveTrace | undefined) => Promise<Response>,
  ): Promise<Response> {
    const startedMs = this.#deps.now();
    this.metrics.noteStart(startedMs);
    const trace = this.#deps.config.traceSample === undefined ? undefined : this.#traceOf(request);
    const seen: Observed = { operation, request, startedMs, trace, note: {} };
    // Hono has already turned an error of the handler into a response.
    const response = await handle(seen.note, trace);
    const ms = this.#note(seen, response);
    return this.#deps.config.hasServerTiming ? timed(response, ms, trace, seen.note) : response;
  }

  /** Counts a request that the access checks refused. */
  denied(status: number): void {
    this.metrics.noteRequest(DENIED, "", "", status, 0);
  }

  /** Adds `Server-Timing` to a reply that belongs to no operation. */
  unobserved(reply: Response, startedMs: number): Response {
    if (!this.#deps.config.hasServerTiming || reply.headers.has(SERVER_TIMING)) return reply;
    return timed(reply, Math.max(0, this.#deps.now() - startedMs));
  }

  /** The metrics of this isolate. */
  families(nowMs: number): readonly Family[] {
    const set = new FamilySet();
    this.metrics.addTo(set, { nowMs, ...this.#stateOf() });
    return set.families;
  }

  #note(seen: Observed, response: Response): number {
    const { status } = response;
    const { operation, note, startedMs, trace } = seen;
    const nowMs = this.#deps.now();
    // The clock may have been set back.
    const ms = Math.max(0, nowMs - startedMs);
    const level = note.level ?? "";
    const role = roleOf(note, status);
    this.metrics.noteRequest(operation, level, role, status, ms);
    const blobs = [operation, level, role, `${status}`];
    this.#deps.analytics?.writeDataPoint({ indexes: [operation], blobs, doubles: [ms, 1] });
    const isSlow = this.slowLog.isSlow(ms) && !UNTIMED.has(operation);
    if (isSlow) this.#noteSlow(seen, response, nowMs, ms);
    if (trace !== undefined) this.#noteSpan(seen, trace, response, nowMs);
    const push = this.#push?.maybePush(nowMs);
    if (push !== undefined) this.#deps.background(push);
    return ms;
  }

  #traceOf(request: Request): ActiveTrace | undefined {
    const header = request.headers.get("traceparent");
    const parent = header === null ? undefined : parseTraceparent(header);
    const { random } = this.#deps;
    const isSampled = parent === undefined ? random() < (this.#deps.config.traceSample ?? 0) : parent.isSampled;
    if (!isSampled) return undefined;
    const traceId = parent?.traceId ?? newId(16, random);
    const spanId = newId(8, random);
    return { traceId, spanId, parentSpanId: parent?.spanId, traceparent: traceparent(traceId, spanId) };
  }

  #noteSlow({ operation, request, note, trace }: Observed, response: Response, atMs: number, ms: number): void {
    const [status, shard] = [response.status, shardOf(response)];
    this.metrics.slowRequests++;
    const traceId = trace?.traceId ?? null;
    const entry = { atMs, ms, operation, shard, replica: "edge", level: note.level ?? null, traceId };
    this.slowLog.note({ ...entry, ...keyOfRequest(request), status: `${status}` });
    this.#log("slow_request", { operation, ms, shard, status, trace_id: traceId }, atMs);
  }

  #noteSpan({ operation, request, note, startedMs }: Observed, trace: ActiveTrace, response: Response, endMs: number) {
    const { traceId, spanId, parentSpanId } = trace;
    const [status, role, shard] = [response.status, roleOf(note, response.status), shardOf(response)];
    const span: Span = {
      traceId,
      spanId,
      parentSpanId,
      name: operation,
      kind: "server",
      startMs: startedMs,
      endMs,
      isError: status >= FAILED_STATUS,
      attributes: {
        "http.request.method": request.method,
        "http.response.status_code": status,
        ...(note.level === undefined ? {} : { "halo.level": note.level }),
        ...(role === "" ? {} : { "halo.role": role }),
        ...(shard === null ? {} : { "halo.shard": shard }),
      },
    };
    if (this.#push !== undefined && this.#spans.length < SPANS_MAX) this.#spans.push(span);
    this.#log("span", logForm(span), endMs);
  }

  #log(event: LogEventName<"info">, fields: object, nowMs: number): void {
    const second = Math.floor(nowMs / SECOND_MS);
    if (second !== this.#logSecond) {
      this.#logSecond = second;
      this.#logLines = 0;
    }
    this.#logLines += 1;
    if (this.#logLines <= LOG_LINES_PER_SECOND_MAX) this.#deps.log(event, fields);
  }

  #metricsPayload(nowMs: number): Uint8Array {
    const period = { startMs: this.metrics.startedMs ?? nowMs, endMs: nowMs };
    return otlpMetrics(this.families(nowMs), period, this.#resource());
  }

  #tracesPayload(): Uint8Array | undefined {
    if (this.#spans.length === 0) return undefined;
    return otlpTraces(this.#spans.splice(0), this.#resource());
  }

  #resource() {
    const { cluster, isolate, version } = this.#deps;
    return {
      "service.name": "halo-edge",
      "service.namespace": cluster,
      "service.instance.id": isolate,
      "service.version": version,
    };
  }
}

/** A request that is being answered. */
interface Observed {
  readonly operation: string;
  readonly request: Request;
  readonly startedMs: number;
  readonly trace: ActiveTrace | undefined;
  readonly note: RequestNote;
}

/** The status of the reply if a handler throws. */
const FAILED_STATUS = 500;

/** Returns the role of the replica that answered the read, or "" if none did. */
function roleOf({ role }: RequestNote, status: number): string {
  if (role === undefined || (status >= 400 && status !== 404)) return "";
  // A metric's label may only have known values.
  return ROLES.has(role) ? role : "";
}

function shardOf(response: Response): number | null {
  const shard = /shard=(\d+)/.exec(response.headers.get(SERVED_BY) ?? "")?.[1];
  return shard === undefined ? null : Number(shard);
}

/**
 * Adds the W3C's `Server-Timing` header to the reply: the time at the replica, the whole time at the edge, and the
 * trace, if there is one.
 */
function timed(
  response: Response,
  ms: number,
  trace?: ActiveTrace,
  { replicaMs, isNearCacheHit }: RequestNote = {},
): Response {
  let said = `e;dur=${ms}`;
  if (isNearCacheHit === true) said = `nearCache;dur=0, ${said}`;
  else if (replicaMs !== undefined) said = `r;dur=${replicaMs}, ${said}`;
  if (trace !== undefined) said += `, trace;desc=${trace.traceId}`;
  response.headers.set(SERVER_TIMING, said);
  return response;
}
