// Finds slow requests of a replica, and creates its spans for recorded traces. Runs on every platform. If the slow log
// and traces are switched off, this file adds no delay to requests.

import { parseKey } from "../../../common/keys/keyspace.ts";
import type { SlowEntry } from "../../../common/telemetry/slow-log.ts";
import { newId, parseTraceparent, traceparent } from "../../../common/telemetry/trace-context.ts";
import type { Options, Ports } from "../replica-options.ts";
import type { Services } from "../services.ts";

export interface Watched {
  readonly operation: string;
  readonly level: string | null;
  /** The stored key. Null: the request has no single key. */
  readonly key: string | null;
  /** The trace of the request. Undefined: it is not recorded. */
  readonly trace: ReplicaTrace | undefined;
}

/** This replica's span in a trace. */
export interface ReplicaTrace {
  readonly traceId: string;
  readonly parentSpanId: string;
  readonly spanId: string;
  /** Header for calls that this replica makes for the request. */
  readonly traceparent: string;
}

type RequestTracerDeps = Options<"name" | "random" | "settings" | "shard"> &
  Ports<"onSpan" | "timers"> &
  Services<"leadership" | "telemetry">;

export class RequestTracer {
  readonly #deps: RequestTracerDeps;

  constructor(deps: RequestTracerDeps) {
    this.#deps = deps;
  }

  /**
   * Reads which trace a request belongs to. `header`: `traceparent` of the request. Undefined: the trace is not
   * recorded, or the header is invalid.
   */
  traceOf(header: string | undefined): ReplicaTrace | undefined {
    if (header === undefined || this.#deps.ports.onSpan === undefined) return undefined;
    const parent = parseTraceparent(header);
    if (parent?.isSampled !== true) return undefined;
    const { traceId, spanId: parentSpanId } = parent;
    const spanId = newId(8, this.#deps.options.random);
    return { traceId, parentSpanId, spanId, traceparent: traceparent(traceId, spanId) };
  }

  /** Notes how long `reply` takes. */
  timed<Reply extends { readonly status: string }>(watched: Watched, reply: Promise<Reply>): Promise<Reply> {
    if (this.#deps.options.settings?.HALO_SLOW_MS === undefined && watched.trace === undefined) return reply;
    const startedMs = this.#nowMs;
    return reply.then((settled) => {
      this.ended(watched, settled.status, startedMs);
      return settled;
    });
  }

  ended({ operation, level, key, trace }: Watched, status: string, startedMs: number): void {
    const atMs = this.#nowMs;
    const ms = atMs - startedMs;
    const { leadership, options, ports, telemetry } = this.#deps;
    const { name: replica, shard } = options;
    if (telemetry.slowLog.isSlow(ms)) {
      const traceId = trace?.traceId ?? null;
      telemetry.slowLog.note({ atMs, ms, operation, ...clientKey(key), shard, replica, level, status, traceId });
    }
    if (trace === undefined) return;
    const { traceId, spanId, parentSpanId } = trace;
    ports.onSpan?.({
      traceId,
      spanId,
      parentSpanId,
      name: operation,
      kind: "internal",
      startMs: startedMs,
      endMs: atMs,
      isError: status !== "ok",
      attributes: { "halo.replica": replica, "halo.role": leadership.role, "halo.status": status },
    });
  }

  get #nowMs(): number {
    return this.#deps.ports.timers.now();
  }
}

/** Namespace and key as clients know them. Both are null for parts of values. */
function clientKey(storedKey: string | null): Pick<SlowEntry, "namespace" | "key"> {
  const name = storedKey === null ? undefined : parseKey(storedKey);
  return { namespace: name?.namespace ?? null, key: name?.key ?? null };
}
