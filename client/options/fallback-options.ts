// The options that say what a cache or a rate limit does while Halo is unavailable (docs/use/outages.md).

import type { HaloError } from "../wire/errors.ts";

/** What a cache, such as `getOrSet`, does while Halo is unavailable. */
export interface FallbackOptions {
  /** Milliseconds that a cache waits for Halo before it runs the loader or reports a miss. Default: 1,750. */
  readonly fallbackAfterMs?: number | undefined;
  /** What a cache does while Halo is unavailable: `fallback` to the loader or a miss (default), or `throw`. */
  readonly onUnavailable?: "fallback" | "throw" | undefined;
  /**
   * Called with each error of Halo that a cache does not throw. The error's slug is `circuit-open` if the call did not
   * wait for Halo because of a recent failure. Default: logs `cache_fallback` for every error except `circuit-open`.
   */
  readonly onError?: ((error: HaloError) => void) | undefined;
}

/** What a rate limit does while Halo is unavailable. */
export interface LimitFallbackOptions {
  /**
   * What happens to a request that cannot be counted because Halo is unavailable, or has no space for a new count.
   * `throw` (default) rejects with the error. `allow` and `refuse` decide after the client's `fallbackAfterMs`, and pass
   * the error to its `onError`.
   */
  readonly onUnavailable?: "allow" | "refuse" | "throw" | undefined;
}
