// The options that many methods share.

/** How fresh a read must be (docs/use/consistency.md). `boundedMs` is the maximum staleness, in milliseconds. */
export type Consistency = "strong" | "eventual" | { readonly boundedMs: number };

/** Options of every method. */
export interface CallOptions {
  /** Aborts the call, which rejects with the signal's reason. A write that was already sent may still be applied. */
  readonly signal?: AbortSignal | undefined;
  /** Time for the whole call, including retries, in milliseconds. Default: the client's. */
  readonly deadlineMs?: number | undefined;
}

/** Options of every read. */
export interface ReadOptions extends CallOptions {
  /** The consistency level of this read. Default: the client's `consistency`, or else the deployment's. */
  readonly consistency?: Consistency | undefined;
}

/** Options of every write. */
export interface WriteOptions extends CallOptions {
  /**
   * Identifies the write, so that it is applied once however often it is sent within 24 hours. At most 255 ASCII
   * characters. Default: a new key for each call. Pass your own key if another process may retry the call.
   */
  readonly idempotencyKey?: string | undefined;
}
