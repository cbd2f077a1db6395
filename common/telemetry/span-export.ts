// Logs the spans of a replica, and pushes them to a collector if one is configured. Spans wait a moment, so that a
// trace with many spans needs one push. Only recorded traces have spans.

import type { ReplicaTimers } from "../time/port.ts";
import type { OtlpConfig } from "./config.ts";
import type { Log } from "./log.ts";
import { otlpTraces } from "./otlp-json.ts";
import { OtlpPush } from "./otlp-push.ts";
import { logForm, type Span } from "./trace-context.ts";

export const SPANS_WAIT_MS = 1_000;
/** Maximum number of spans that wait for a push. Further ones are only logged. */
const SPANS_MAX = 256;

export interface SpanExportDeps {
  readonly otlp: OtlpConfig | undefined;
  readonly cluster: string;
  readonly replica: string;
  readonly log: Log<"info">;
  readonly timers: Pick<ReplicaTimers, "after">;
  readonly fetch: (url: string, init: RequestInit) => Promise<Response>;
}

export class SpanExport {
  readonly #deps: SpanExportDeps;
  readonly #push: OtlpPush | undefined;
  #spans: Span[] = [];

  constructor(deps: SpanExportDeps) {
    this.#deps = deps;
    const { otlp, cluster, replica, fetch, timers } = deps;
    const resource = {
      "service.name": "halo-replica",
      "service.namespace": cluster,
      "service.instance.id": replica,
    };
    if (otlp !== undefined) {
      this.#push = new OtlpPush(otlp, {
        fetch,
        timers,
        payload: (signal) => {
          if (signal !== "traces" || this.#spans.length === 0) return undefined;
          return otlpTraces(this.#spans.splice(0), resource);
        },
        onResult: (_, isOk) => {
          if (!isOk) deps.log("spans_lost", { replica });
        },
      });
    }
  }

  add(span: Span): void {
    this.#deps.log("span", logForm(span));
    if (this.#push === undefined || this.#spans.length >= SPANS_MAX) return;
    this.#spans.push(span);
    if (this.#spans.length === 1) this.#deps.timers.after(SPANS_WAIT_MS, () => void this.#push?.push());
  }
}
