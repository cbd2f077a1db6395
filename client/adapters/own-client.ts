// A client for data whose lifetime a library decides. It shares the application's transport, but not its default
// lifetimes: with a default stale window, an expired session would still be returned.

import { ManyClient } from "../many.ts";

/** Returns `halo`. Throws a TypeError if it is something else, such as the binding from which a client is made. */
export function requireClient<Client extends ManyClient>(halo: Client): Client {
  // A binding answers every property access with a stub.
  if (typeof halo === "object" && halo !== null && Object.hasOwn(halo, "core")) return halo;
  throw new TypeError("expected a Halo client, as in new Halo({ binding })");
}

export class OwnClient extends ManyClient {
  /**
   * `store`: the name of a store for sessions and counters. The client then reads strongly, in the namespace `kv.<store>`
   * or `kv.<store>.<namespace of halo>`, from which nothing is evicted. A function chooses that namespace itself.
   * Absent: the client uses the namespace and level of `halo`.
   */
  constructor(halo: ManyClient, store?: string | ((namespace: string | undefined) => string)) {
    const { core } = requireClient(halo) as OwnClient;
    const { namespace } = core.options;
    const own = typeof store === "string" ? `kv.${store}${namespace ? `.${namespace}` : ""}` : store?.(namespace);
    super(
      core.with({
        ttlSeconds: undefined,
        staleWhileRevalidateSeconds: undefined,
        staleIfErrorSeconds: undefined,
        earlyRefresh: undefined,
        ...(own && { namespace: own, consistency: "strong" }),
      }),
    );
  }
}
