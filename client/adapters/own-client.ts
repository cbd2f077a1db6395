// A client for data whose lifetime a library decides. It shares the application's transport, but not its default
// lifetimes: with a default stale window, an expired session would still be returned.

import type { Halo } from "../index.ts";
import { ManyClient } from "../many.ts";

export class OwnClient extends ManyClient {
  /**
   * `store`: the name of a store for sessions and counters. The client then reads strongly, in the namespace `kv.<store>`
   * or `kv.<store>.<namespace of halo>`, from which nothing is evicted. Absent: it uses the namespace and level of `halo`.
   */
  constructor(halo: Halo, store?: string) {
    const { core } = halo as ManyClient as OwnClient;
    const { namespace } = core.options;
    super(
      core.with({
        ttlSeconds: undefined,
        staleWhileRevalidateSeconds: undefined,
        staleIfErrorSeconds: undefined,
        earlyRefresh: undefined,
        ...(store && { namespace: namespace ? `kv.${store}.${namespace}` : `kv.${store}`, consistency: "strong" }),
      }),
    );
  }
}
