// CORS for the origins in HALO_CORS_ORIGINS; by default there are none. Every request needs a token and cookies are
// never accepted, so a page can only do what its token allows.

import { cors } from "hono/cors";
import { createMiddleware } from "hono/factory";
import type { EdgeEnv } from "../router/context.ts";
import type { EdgeContext } from "../router/route.ts";
import { HEADERS } from "../router/route-headers.ts";

/** How long browsers may cache a preflight response. Two hours is the most that Chromium accepts. */
const PREFLIGHT_SECONDS = 7_200;

export function crossOrigin(allowMethods: string[]) {
  const middleware = cors({
    origin(origin, c: EdgeContext) {
      const allowed = c.env.settings.HALO_CORS_ORIGINS;
      if (allowed === "*") return allowed;
      return allowed?.has(origin) ? origin : null;
    },
    allowMethods,
    // Allows the three headers that tracing libraries add. Halo ignores them, but a browser would otherwise block the
    // request.
    allowHeaders: ["Authorization", "Content-Type", ...Object.keys(HEADERS), "traceparent", "tracestate", "baggage"],
    exposeHeaders: Object.keys(HEADERS),
    maxAge: PREFLIGHT_SECONDS,
  });
  return createMiddleware<EdgeEnv>((c, next) =>
    c.env.settings.HALO_CORS_ORIGINS !== undefined && c.req.raw.headers.has("Origin") ? middleware(c, next) : next(),
  );
}
