// The edge as a Hono application. It has no state: each request brings the isolate's services as `c.env`. So the
// application is built at start-up, before any request has brought the settings.

import { Hono, type MiddlewareHandler } from "hono";
import { TrieRouter } from "hono/router/trie-router";
import { problem } from "../common/http/problem.ts";
import { authenticate, authorize, rateLimit, signedUrl } from "./middleware/access.ts";
import { crossOrigin } from "./middleware/cross-origin.ts";
import { lifecycle, reserveMemory } from "./middleware/lifecycle.ts";
import { countDenied, observe, serverTiming } from "./middleware/observe.ts";
import { allowMethods, validate } from "./middleware/validate.ts";
import type { EdgeEnv } from "./router/context.ts";
import { ProblemError, problemReply } from "./router/replies.ts";
import { KEY_PARAMETER, operationsOf, type Route } from "./router/route.ts";

export type EdgeApp = Hono<EdgeEnv>;

/** Creates an application with these routes. `proxy` runs before them, and may answer in their place. */
export function createApp(routes: readonly Route[], proxy?: MiddlewareHandler<EdgeEnv>): EdgeApp {
  // Hono's default router compiles its routes in the first request. The trie is built as they are added.
  const app = new Hono<EdgeEnv>({ router: new TrieRouter(), getPath: rawPath });
  app.use(lifecycle);
  if (proxy !== undefined) app.use(proxy);
  app.use(serverTiming);
  app.get("/healthz", (c) => c.text("ok\n", 200, { "Cache-Control": "no-store", "X-Content-Type-Options": "nosniff" }));
  for (const [template, ofPath] of Map.groupBy(routes, ({ path }) => path)) addRoutes(app, template, ofPath);
  app.notFound(() => problemReply(problem("unknown-path", "expected one of the paths in /openapi.json")));
  app.onError((error, c) => {
    if (error instanceof ProblemError) return error.getResponse();
    c.env.onInternalError(error.name);
    return problemReply(problem("internal", "unexpected error; the request may have been carried out"));
  });
  return app;
}

/** Adds the routes of one path, each behind the checks that all routes share. */
function addRoutes(app: EdgeApp, template: string, routes: readonly Route[]): void {
  const path = template.replace(KEY_PARAMETER, "*").replaceAll(/\{(\w+)\}/g, ":$1");
  const methods = routes.flatMap(operationsOf).map(({ method }) => method);
  if (!path.startsWith("/admin/")) app.use(path, crossOrigin(methods));
  app.use(path, countDenied);
  if (routes.some((route) => route.acceptsSignedUrl)) app.use(path, signedUrl);
  app.use(path, authenticate, allowMethods(methods));
  for (const route of routes) {
    app.on(route.method, path, authorize(route), ...(route.middleware ?? []), rateLimit);
    app.on(route.method, path, observe(route), reserveMemory, validate(route), route.handler);
  }
}

/** Returns the path as it was sent. Hono's default decodes it, which would give each route many spellings. */
function rawPath({ url }: Request): string {
  return /^\w+:\/\/[^/]*([^?]*)/.exec(url)?.[1] ?? "";
}
