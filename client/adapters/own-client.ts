// A client for data whose lifetime a library decides. It shares the application's transport, but not its default
// lifetime.

import { Halo } from "../halo.ts";
import type { Lifetime } from "../wire/headers.ts";
import { coreOf } from "./roles.ts";

export class OwnClient extends Halo {
  /**
   * `store` is the name of a store for sessions and counters. With it, the client reads strongly, in the namespace
   * `kv.<store>` or `kv.<store>.<namespace of halo>`, from which nothing is evicted. If `store` is a function, it
   * returns the namespace. Without `store`, the client uses the namespace and consistency level of `halo`.
   */
  constructor(halo: Halo, store?: string | ((namespace: string | undefined) => string)) {
    const core = coreOf(halo);
    const { namespace } = core.options;
    const own = typeof store === "string" ? `kv.${store}${namespace ? `.${namespace}` : ""}` : store?.(namespace);
    super(
      core.with({
        ttlMs: undefined,
        earlyRefresh: undefined,
        // This client's fills only store a value under a lease, so the rules for nested loads do not apply to them.
        loads: undefined,
        ...(own && { namespace: own, consistency: "strong" }),
      }),
    );
  }

  /** Returns a client whose calls fail promptly while Halo is unavailable. */
  asStore(): Halo {
    return new Halo(this.core.asStore());
  }
}

/**
 * Returns the lifetime without stale windows. It is for a `getOrSet` that only stores a value under a fill lease,
 * because no caller refreshes such a value.
 */
export function withoutStaleWindows(lifetime: Lifetime): Lifetime {
  const hasEnd = (lifetime.ttlMs ?? lifetime.expiresAt) !== undefined;
  return hasEnd ? { ...lifetime, staleWhileRevalidateMs: 0, staleIfErrorMs: 0 } : lifetime;
}
