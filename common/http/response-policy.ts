// Pure. The rules that the middleware, the proxy and `httpCache` share (docs/use/responses.md, "Options").

/** Durations are in milliseconds. They stand in for `Cache-Control` directives, so they are rounded up to whole seconds. */
export interface ResponsePolicy {
  /**
   * The lifetime of a response whose headers give none. Default: a tenth of the time since its `Last-Modified`. Without
   * that header, there is no default.
   */
  readonly ttlMs?: number | undefined;
  /** `stale-while-revalidate` of a response that has none. Default: 0. */
  readonly staleWhileRevalidateMs?: number | undefined;
  /** `stale-if-error` of a response that has none. Default: one hour if the origin does not answer, 0 for a 5xx. */
  readonly staleIfErrorMs?: number | undefined;
  /**
   * Request headers that affect the response. The origin gets them, and Halo stores a separate response for each of
   * their values. Most headers are treated this way by default.
   */
  readonly keyHeaders?: readonly string[] | undefined;
  /** Request headers that are withheld from the origin if its response will be shared with other callers. */
  readonly ignoreHeaders?: readonly string[] | undefined;
  /** Request headers that the origin gets, and that select a stored response only if its `Vary` names them. */
  readonly trustHeaders?: readonly string[] | undefined;
  /** Query parameters that are not part of the key, treated like `ignoreHeaders`. A name may end in `*`. */
  readonly ignoreParams?: readonly string[] | undefined;
  /** Also ignores `utm_*`, `gclid`, `fbclid` and other tracking parameters. Default: false. */
  readonly ignoreTrackingParams?: boolean | undefined;
  /** Sorts query parameters by name, so that their order is not part of the key. Default: false. */
  readonly sortParams?: boolean | undefined;
}
