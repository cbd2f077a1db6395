// Identifies HTTP callers by their token or signed URL. Only the HTTP application imports this module, so a Worker that
// uses Halo through its binding does not bundle the JWT library.

import { createMiddleware } from "hono/factory";
import { ROOT } from "../../settings/principal.ts";
import { isFromBinding } from "../auth/binding-callers.ts";
import { isSignedUrl } from "../auth/signed-urls.ts";
import { verifiersOf } from "../auth/verifiers.ts";
import { endingAtAge } from "../http/age.ts";
import type { EdgeEnv } from "../router/context.ts";
import { bearerChallenge, orThrow, problemReply } from "../router/replies.ts";
import type { Identify } from "./access.ts";
import { crossOrigin } from "./cross-origin.ts";

/** Returns the middleware that identifies HTTP callers. CORS comes first, because a preflight has no credentials. */
export const byCredentials: Identify = (path, routes, methods) => [
  ...(path.startsWith("/admin/") ? [] : [crossOrigin(methods)]),
  ...(routes.some((route) => route.acceptsSignedUrl) ? [signedUrl] : []),
  authenticate,
];

/** Identifies the caller by its bearer token. A service binding needs none, and has all permissions. */
const authenticate = createMiddleware<EdgeEnv>(async (c, next) => {
  if (isFromBinding(c.req.raw)) c.set("caller", { principal: ROOT });
  if (c.get("caller") !== undefined) return next();
  const authorization = c.req.header("Authorization");
  const caller = await verifiersOf(c.env).authenticate(authorization ?? null);
  if (caller.ok) {
    c.set("caller", caller.value);
    return next();
  }
  // RFC 6750, section 3.1: the challenge has an error code only if the request had a token.
  const isInvalid = caller.problem.slug === "unauthorized" && authorization !== undefined;
  const challenge = { "WWW-Authenticate": bearerChallenge('error="invalid_token"') };
  return problemReply(caller.problem, isInvalid ? challenge : {});
});

/** Identifies a caller without a token by the signature in its URL. */
const signedUrl = createMiddleware<EdgeEnv>(async (c, next) => {
  const { verifySignedUrl } = verifiersOf(c.env);
  if (verifySignedUrl === undefined || c.req.raw.headers.has("Authorization") || !isSignedUrl(c.req.url)) return next();
  const { principal, request, remainingMs } = orThrow(await verifySignedUrl(c.req.raw));
  c.set("caller", { principal });
  c.req.raw = request;
  await next();
  // A browser can open the URL as a page, at the console's origin and with content that any writer chose. So the page
  // gets an opaque origin, runs no scripts and sends no referrer.
  const { headers } = c.res;
  headers.set("Content-Security-Policy", "sandbox; default-src 'none'");
  headers.set("Referrer-Policy", "no-referrer");
  // Keeps the response out of shared caches, and ends the browser's copy when the URL expires.
  const cacheControl = headers.get("Cache-Control");
  if (cacheControl !== null && !/\b(?:private|no-store)\b/.test(cacheControl)) {
    const lastAgeSeconds = Number(headers.get("Age")) + Math.floor(remainingMs / 1_000);
    headers.set("Cache-Control", `private, ${endingAtAge(cacheControl, lastAgeSeconds)}`);
  }
});
