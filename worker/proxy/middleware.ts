// Puts the caching proxy in front of Halo's routes if HALO_ORIGIN is set.

import { createMiddleware } from "hono/factory";
import { isFromBinding } from "../auth/binding-callers.ts";
import { verifiersOf } from "../auth/verifiers.ts";
import type { EdgeEnv, EdgeServices } from "../router/context.ts";
import { CachingProxy } from "./proxy.ts";

const proxies = new WeakMap<EdgeServices, CachingProxy>();

export const cachingProxy = createMiddleware<EdgeEnv>(async (c, next) => {
  const { HALO_ORIGIN: origin } = c.env.settings;
  if (origin === undefined || isFromBinding(c.req.raw)) return next();
  const proxy = proxies.get(c.env) ?? new CachingProxy(c.env, origin, verifiersOf(c.env).authenticate);
  proxies.set(c.env, proxy);
  return proxy.serve(c.req.raw, c.get("waitUntil")) ?? next();
});
