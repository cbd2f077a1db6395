// Decides whether a request may reach its handler: who sends it, whether that caller has the route's scope, and whether
// it is within its rate limit. ../auth/guarded-client.ts checks the permissions for individual keys.

import type { MiddlewareHandler } from "hono";
import { createMiddleware } from "hono/factory";
import { problem } from "../../common/http/problem.ts";
import { hasScope, ROOT } from "../../settings/principal.ts";
import { FORBIDDEN } from "../auth/audit.ts";
import { isFromBinding } from "../auth/binding-callers.ts";
import type { EdgeEnv } from "../router/context.ts";
import { bearerChallenge, problemReply } from "../router/replies.ts";
import type { Route } from "../router/route.ts";

/** Returns the middleware that sets `caller` for the routes of one path, or refuses the request. */
export type Identify = (path: string, routes: readonly Route[], methods: string[]) => MiddlewareHandler<EdgeEnv>[];

/** Accepts only calls through a service binding, which have all permissions. */
export const requireBinding = createMiddleware<EdgeEnv>(async (c, next) => {
  if (!isFromBinding(c.req.raw)) return problemReply(problem("unauthorized", "expected a call through a binding"));
  c.set("caller", { principal: ROOT });
  return next();
});

/** Requires the route's scope, and audits refused purges and administrative calls. */
export const authorize = ({ id, path, scope, auditAction }: Route) =>
  createMiddleware<EdgeEnv>(async (c, next) => {
    const { principal } = c.get("caller");
    const { audit } = c.env;
    if (hasScope(principal, scope)) {
      c.set("access", { principal, scope });
      return next();
    }
    const action = auditAction ?? (path.startsWith("/admin/") ? id : undefined);
    if (action !== undefined) audit(principal, action, path, { method: c.req.method, scope }, FORBIDDEN);
    return problemReply(problem("forbidden", `the token lacks the scope ${[scope].flat().join(" or ")}`), {
      "WWW-Authenticate": bearerChallenge('error="insufficient_scope"'),
    });
  });

/** Applies the rate limit of the caller's token. */
export const rateLimit = createMiddleware<EdgeEnv>(async (c, next) => {
  const { token } = c.get("caller");
  const limited = token && c.env.limits.take(token, c.env.now());
  return limited === undefined ? next() : problemReply(limited.problem, limited.headers);
});
