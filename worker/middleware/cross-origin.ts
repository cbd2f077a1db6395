// CORS for the origins in HALO_CORS_ORIGINS; by default there are none. Every request needs a token and cookies are
// never accepted, so a page can only do what its token allows.

import { cors } from "hono/cors";
import { createMiddleware } from "hono/factory";
import { isSignedUrl } from "../auth/signed-urls.ts";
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
  return createMiddleware<EdgeEnv>((c, next) => {
    if (c.env.settings.HALO_CORS_ORIGINS === undefined) return next();
    const respond = () => (c.req.raw.headers.has("Origin") ? middleware(c, next) : next());
    return isSignedUrl(c.req.url) ? varyByOrigin(c, respond) : respond();
  });
}

/**
 * Adds `Origin` to the reply's `Vary`, even if the request has no such header. An `<img>` sends none, so its reply has
 * no CORS headers. The browser would otherwise reuse that reply for a `fetch` of the same URL, and then block it.
 */
async function varyByOrigin(c: EdgeContext, respond: () => Promise<unknown>): Promise<Response> {
  const preflight = await respond();
  const response = preflight instanceof Response ? preflight : c.res;
  if (!response.headers.get("Vary")?.split(", ").includes("Origin")) response.headers.append("Vary", "Origin");
  return response;
}
