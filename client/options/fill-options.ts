// The options and the result of `getOrSet` and `getOrSetEntry`.

import type { ReadOptions } from "../wire/call-options.ts";
import type { HaloError } from "../wire/errors.ts";
import type { Lifetime, SetOptions } from "../wire/headers.ts";
import type { FallbackOptions } from "./fallback-options.ts";

/** What the loader of {@link Halo.getOrSet} receives. */
export interface LoadContext {
  /** The key that is being loaded. */
  readonly key: string;
  /** Aborts when the fill lease expires or the caller aborts. Pass it on to `fetch`. */
  readonly signal: AbortSignal;
  /**
   * Changes how the value is stored, after the loader has seen the data. `tags` are added to those of the call and of
   * earlier calls of this function. If there are more than 64 different ones, the value is returned but not stored, and
   * a value within its `staleWhileRevalidateMs` is removed. Any other option replaces the earlier one, and an option
   * that you do not name keeps its value.
   *
   * @throws {HaloInvalidRequestError} If an option is unknown or invalid.
   * @example
   * ```ts
   * const token = await halo.getOrSet("api-token", ({ setOptions }) => {
   *   const issued = { token: "4f1c", validSeconds: 300 };
   *   setOptions({ ttlMs: issued.validSeconds * 1_000 });
   *   return issued.token;
   * });
   * ```
   */
  readonly setOptions: (options: StoreOptions) => void;
  /**
   * Keeps the value out of the cache, and leaves a stale value there. The call still returns the loader's result.
   *
   * @example
   * ```ts
   * const user = await halo.getOrSet("user:7", async ({ skip }) => {
   *   const response = await fetch("https://api.example.com/users/7");
   *   return response.ok ? await response.json() : skip();
   * });
   * ```
   */
  readonly skip: () => undefined;
}

/** How `getOrSet` stores a value. */
export interface StoreOptions extends Lifetime, Pick<SetOptions, "tags" | "metadata"> {}

/** Produces the value of a key that is missing or stale. `undefined` means that there is none. */
export type Loader<T> = (context: LoadContext) => T | Promise<T>;

/** The options of {@link Halo.getOrSet}. Most of them can also be set on the client. */
export interface GetOrSetOptions extends ReadOptions, StoreOptions, FallbackOptions {
  /** Milliseconds that the loader may take. After that, another caller may load. Default: 10,000; at most 60,000. */
  readonly leaseMs?: number | undefined;
  /**
   * Milliseconds to wait for another caller's loader, up to 120,000. By default, the call waits for up to two loads:
   * the current load, and the load that takes over if that fails. It waits for each as long as its lease lasts. If a
   * value within `staleIfErrorMs` can be returned instead, the default is 1,000.
   */
  readonly waitMs?: number | undefined;
  /**
   * What to do if the wait ends while another caller is still loading, and no stale value can be returned: `load`
   * without storing (default), or `throw` a `HaloTimeoutError`. If two loads have failed, or one has stored nothing,
   * the waiting callers run their own loaders even with `throw`.
   */
  readonly onWaitTimeout?: "load" | "throw" | undefined;
  /**
   * Keeps the call running if its visitor leaves, and lets it store and refresh the value after it has returned. In
   * Workers, pass `(promise) => ctx.waitUntil(promise)`. Without this option, the call waits until the value is stored.
   * It then also waits for a refresh, unless the binding is `embedded`, which supplies its own `waitUntil`. With
   * `onUnavailable: "throw"`, a miss always waits until the value is stored.
   */
  readonly waitUntil?: ((refresh: Promise<void>) => void) | undefined;
  /**
   * How early some reads refresh the value before it is stale. 1 is usual, and a larger number refreshes earlier.
   * Default: 0, which refreshes only a popular value that is read below `strong`, in its last three seconds.
   */
  readonly earlyRefresh?: number | undefined;
  /**
   * Called with errors that the call does not throw, because it returned a stale value instead, or had already returned
   * when the refresh or the store failed. Default: logs `refresh_failed`, without the error's message.
   */
  readonly onRefreshError?: ((error: unknown) => void) | undefined;
}

/** The result of `getOrSetEntry`. */
export interface Filled<T> {
  /** The cached or loaded value. */
  readonly value: T;
  /**
   * Where the value comes from. `cache`: the cache, and the value is fresh. `stale`: the cache, but the value is stale.
   * `loaded`: the loader, and the value was stored or is being stored in `waitUntil`. `unstored`: the loader, but the
   * value was not stored.
   */
  readonly source: "cache" | "stale" | "loaded" | "unstored";
  /** Where a local hit was served. It is absent if the value comes from a replica or from the loader. */
  readonly tier?: "isolate" | "data-centre" | undefined;
  /**
   * The version of the entry that was read or stored. It is undefined if the value has not been stored, at least not
   * yet, or if a proxy has removed the reply's `ETag`.
   */
  readonly version: number | undefined;
  /**
   * Why the loaded value was not stored, or why Halo did not confirm that in time. Undefined if the loader skipped it,
   * found nothing or used a purged value, or if another caller has the lease.
   */
  readonly storeError?: HaloError | undefined;
}
