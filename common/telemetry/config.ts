// Pure. Where telemetry is sent, and how much of it.

export interface OtlpConfig {
  /** The collector's URL, without a slash at the end. Pushes go to `/v1/metrics` and `/v1/traces` below it. */
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly intervalMs: number;
}

export interface TelemetryConfig {
  readonly otlp: OtlpConfig | undefined;
  /**
   * Share of the requests without a trace for which a new one begins. Undefined: tracing is off, and traces of requests
   * are ignored, too.
   */
  readonly traceSample: number | undefined;
  readonly hasServerTiming: boolean;
  /** Requests that take at least this long are slow. Infinite: none is. */
  readonly slowMs: number;
}
