// Decides whether a request may reach its handler: who sends it, whether that caller has the route's scope, and whether
// it is within its rate limits. ../auth/guarded-client.ts checks the permissions for individual keys.

import { createMiddleware } from "hono/factory";
import { problem } from "../../common/http/problem.ts";
import { hasScope, ROOT } from "../../settings/principal.ts";
import { FORBIDDEN } from "../audit/audit.ts";
import { isFromBinding } from "../auth/binding-callers.ts";
import { guardedClient } from "../auth/guarded-client.ts";
import { isSignedUrl } from "../auth/signed-urls.ts";
import type { EdgeEnv } from "../router/context.ts";
import { bearerChallenge, orThrow, problemReply } from "../router/replies.ts";
import type { Route } from "../router/route.ts";

/** Identifies the caller by its bearer token. A service binding needs none, and has all permissions. */
export const authenticate = createMiddleware<EdgeEnv>(async (c, next) => {
  if (isFromBinding(c.req.raw)) c.set("caller", { principal: ROOT });
  if (c.get("caller") !== undefined) return next();
  const authorization = c.req.header("Authorization");
  const caller = await c.env.authenticate(authorization ?? null);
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
export const signedUrl = createMiddleware<EdgeEnv>(async (c, next) => {
  const { verifySignedUrl } = c.env;
  if (verifySignedUrl === undefined || c.req.raw.headers.has("Authorization") || !isSignedUrl(c.req.url)) return next();
  const { principal, request } = orThrow(await verifySignedUrl(c.req.raw));
  c.set("caller", { principal });
  c.req.raw = request;
  await next();
  // A browser can open the URL as a page, at the console's origin and with content that any writer chose. So the page
  // gets an opaque origin, runs no scripts and sends no referrer.
  const { headers } = c.res;
  headers.set("Content-Security-Policy", "sandbox; default-src 'none'");
  headers.set("Referrer-Policy", "no-referrer");
  // A shared cache would serve the response after the URL has expired.
  const cacheControl = headers.get("Cache-Control");
  if (cacheControl !== null && !/\b(?:private|no-store)\b/.test(cacheControl)) {
    headers.set("Cache-Control", `private, ${cacheControl}`);
  }
});

/** Requires the route's scope, and audits refused purges and administrative calls. */
export const authorize = ({ id, path, scope, auditAction }: Route) =>
  createMiddleware<EdgeEnv>(async (c, next) => {
    const { principal } = c.get("caller");
    const { audit, client } = c.env;
    if (hasScope(principal, scope)) {
      // Administrators act on the whole cluster, so permissions for keys do not apply.
      const isUnrestricted = principal === ROOT || scope === "admin";
      c.set("client", isUnrestricted ? client : guardedClient(client, principal, scope === "purge" ? scope : "write"));
      return next();
    }
    const action = auditAction?.(c.req.raw) ?? (path.startsWith("/admin/") ? id : undefined);
    if (action !== undefined) await audit(principal, action, path, { method: c.req.method, scope }, FORBIDDEN);
    return problemReply(problem("forbidden", `the token lacks the scope ${[scope].flat().join(" or ")}`), {
      "WWW-Authenticate": bearerChallenge('error="insufficient_scope"'),
    });
  });

/** Applies the rate limit and the daily quota of the caller's token. */
export const rateLimit = createMiddleware<EdgeEnv>(async (c, next) => {
  const { token } = c.get("caller");
  const limited = token === undefined ? undefined : await c.env.limits.take(token);
  return limited === undefined ? next() : problemReply(limited.problem, limited.headers);
});
