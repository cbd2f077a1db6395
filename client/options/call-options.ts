// The options that many methods share.

/** How fresh a read must be (docs/use/consistency.md). `boundedMs`: the greatest age of the answer, in milliseconds. */
export type Consistency = "strong" | "session" | "eventual" | { readonly boundedMs: number };

/** Options of every method. */
export interface CallOptions {
  /** Aborts the call, which rejects with the signal's reason. A change that was already sent may still be applied. */
  readonly signal?: AbortSignal | undefined;
  /** Time for the whole call, including retries, in milliseconds. Default: the client's. */
  readonly deadlineMs?: number | undefined;
}

export interface ReadOptions extends CallOptions {
  /** The consistency level of this read. Default: the client's `consistency`, or else the deployment's. */
  readonly consistency?: Consistency | undefined;
}

export interface WriteOptions extends CallOptions {
  /**
   * Identifies the change, so that it can be repeated safely. Default: a new key for each call. Give your own key if
   * another process may repeat the call.
   */
  readonly idempotencyKey?: string | undefined;
}
