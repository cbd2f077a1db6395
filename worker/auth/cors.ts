// Pure. Cross-origin requests (Fetch standard, section 3.3): which other origins may use the API from their pages. By
// default none may, until HALO_CORS_ORIGINS names some. Every request needs a token, and cookies are never accepted, so
// a page can only do what its token allows. Pages of other origins cannot use /admin at all.

import type { CorsOrigins } from "../../settings/access.ts";
import { HEADERS } from "../router/route-headers.ts";

/** How long browsers may keep the reply to a preflight. Two hours is the most that Chromium accepts. */
const PREFLIGHT_SECONDS = 7_200;

/**
 * The request headers that pages may send. If a header is missing here, the browser blocks the whole request. Tracing
 * libraries send `tracestate` and `baggage` beside `traceparent`.
 */
const ALLOWED_HEADERS = ["Authorization", "Content-Type", ...Object.keys(HEADERS), "tracestate", "baggage"].join(", ");
const EXPOSED_HEADERS = Object.keys(HEADERS).join(", ");

/**
 * Returns the headers that let a page of this origin read the reply. Undefined: the origin is not allowed, and the
 * browser hides the reply from the page.
 */
export function corsHeaders(origins: CorsOrigins, origin: string): Record<string, string> | undefined {
  if (origins === "*") return { "Access-Control-Allow-Origin": "*", "Access-Control-Expose-Headers": EXPOSED_HEADERS };
  if (!origins.has(origin)) return undefined;
  return {
    "Access-Control-Allow-Origin": origin,
    "Access-Control-Expose-Headers": EXPOSED_HEADERS,
    Vary: "Origin",
  };
}

/**
 * Whether the browser asks if it may send a request. It asks without a token, so the edge answers before it checks
 * tokens.
 */
export function isPreflight({ method, headers }: Request): boolean {
  return method === "OPTIONS" && headers.has("Origin") && headers.has("Access-Control-Request-Method");
}

export function preflightReply(origins: CorsOrigins, origin: string, methods: readonly string[]): Response {
  const allowed = corsHeaders(origins, origin);
  if (allowed === undefined) return new Response(null, { status: 204, headers: { Vary: "Origin" } });
  const { "Access-Control-Expose-Headers": _, ...headers } = allowed;
  return new Response(null, {
    status: 204,
    headers: {
      ...headers,
      "Access-Control-Allow-Methods": methods.join(", "),
      "Access-Control-Allow-Headers": ALLOWED_HEADERS,
      "Access-Control-Max-Age": String(PREFLIGHT_SECONDS),
    },
  });
}
