// Puts the proxy in front of Halo's routes if HALO_ORIGIN is set. The first request loads its code.

import type { Hono } from "hono";
import type { Authenticator } from "../auth/authenticator.ts";
import { isFromInside } from "../auth/binding-callers.ts";
import type { KvDeps, Shared } from "../v1/kv/kv-context.ts";
import type { CachingProxy } from "./proxy.ts";

export interface ProxyLoader {
  /** Absent: only bindings reach this edge, so its Worker is built without the proxy. */
  readonly loadProxy?: (() => Promise<{ readonly CachingProxy: typeof CachingProxy }>) | undefined;
}

export function withProxy(app: Hono, loader: ProxyLoader, deps: Shared<KvDeps>, authenticate: Authenticator): Hono {
  const { HALO_ORIGIN: origin } = deps.settings;
  if (origin === undefined) return app;
  const serveOwn = app.fetch;
  let proxy: CachingProxy | undefined;
  app.fetch = (request, env, context) => {
    if (loader.loadProxy === undefined || isFromInside(request)) return serveOwn(request, env, context);
    if (proxy !== undefined)
      return proxy.serve(request, (work) => context?.waitUntil(work)) ?? serveOwn(request, env, context);
    return loader.loadProxy().then(({ CachingProxy }) => {
      // Race: another request may have created the proxy in the meantime.
      proxy ??= new CachingProxy(deps, origin, authenticate);
      return app.fetch(request, env, context);
    });
  };
  return app;
}
