// The record of one call of a public interface. Workloads keep these records, and the checkers judge them after the run.

import type { HaloError } from "../../../client/index.ts";
import type { Region } from "../../../routing/regions/region.ts";

/** A namespace in one home. */
export interface Space {
  readonly namespace: string;
  readonly home: Region;
}

export interface CallSpec {
  /** What the timeline shows, such as `set a = v7`. */
  readonly label: string;
  readonly space: Space;
  /** The names that decide which shards the call needs. `home`: all shards of its home. `homes`: those of every home. */
  readonly needs: readonly string[] | "home" | "homes";
  /** What the names stand for. Default: values. */
  readonly of?: "lock" | "limit" | undefined;
  /** For a transaction: the key whose shard coordinates it. */
  readonly coordinator?: string | undefined;
  readonly kind: "read" | "write";
  /**
   * Decides the documented time (docs/use/outages.md). A `client` call has 15 s, and outlasts any faulty minority. A
   * `store` does so in 4 s. A `cache` has less. `impatient`: the caller has chosen options with which the call may fail at any
   * time. Default: `client`.
   */
  readonly role?: "client" | "store" | "cache" | "impatient" | undefined;
  /** It has no idempotency key, so it may wait for a silent replica until its deadline (docs/reference/edge-cases.md). */
  readonly isSentOnce?: boolean | undefined;
  /** A purge is not atomic, so some shards may apply it while others refuse it. */
  readonly isPurge?: boolean | undefined;
  /** The names of errors that are a regular answer to this call, such as `HaloPreconditionFailedError`. */
  readonly expects?: readonly string[] | undefined;
}

/** An error of another isolate's client. Its class differs from that in this module, so compare its `name`. */
export type CallError = Error & Partial<Pick<HaloError, "slug" | "status">>;

export interface Call<T = unknown> extends CallSpec {
  /** The machine on which it was made. */
  readonly edge: string;
  /** The isolate that has made it, and that runs Halo's Worker for it. */
  readonly isolate: object;
  /** How many calls of the run had begun at its start and at its end. That orders the events of one instant. */
  readonly callsAtStart: number;
  callsAtEnd: number;
  readonly startMs: number;
  /** Infinite: it has not returned, for example because its request has ended. */
  endMs: number;
  /** `refused`: its error says that nothing has changed. `unknown`: it may take effect at any later time. */
  outcome: "ok" | "refused" | "unknown";
  value: T | undefined;
  error: CallError | undefined;
  /** The errors that a cache has passed to `onError` instead of throwing them. */
  readonly hidden: CallError[];
  /** Whether its invocation had no calls to objects left when it began, or ran out of them. */
  exhausted: "before" | "during" | undefined;
}

/** The errors with which Halo says that it could not serve a call, and whether the call may have taken effect. */
export const FAILURES: Readonly<Record<string, Call["outcome"]>> = {
  HaloUnavailableError: "refused",
  HaloFullError: "refused",
  HaloTimeoutError: "refused",
  HaloNetworkError: "refused",
  HaloUnknownOutcomeError: "unknown",
  HaloBatchError: "unknown",
};

/** The error that has kept the call from being served, whether it was thrown or hidden. */
export function failureOf({ error, hidden, expects }: Call): CallError | undefined {
  return [error, ...hidden].find((one) => one !== undefined && one.name in FAILURES && !expects?.includes(one.name));
}

/** The latest time at which the call can take effect. */
export function settledMs({ outcome, endMs }: Call): number {
  return outcome === "unknown" ? Number.POSITIVE_INFINITY : endMs;
}
