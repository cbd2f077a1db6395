// The application that serves HTTP: the routes for clients and for operators, and the OpenAPI document. The console and
// the proxy are arguments, so that only a Worker that imports them contains them.

import type { Hono, MiddlewareHandler } from "hono";
import { problem } from "../common/http/problem.ts";
import { ROUTES } from "./admin/routes/all-routes.ts";
import { openApiDocument } from "./admin/routes/openapi.ts";
import { createApp, type EdgeApp } from "./app-factory.ts";
import { byCredentials } from "./middleware/credentials.ts";
import type { EdgeEnv } from "./router/context.ts";
import { problemReply } from "./router/replies.ts";

export interface HttpParts {
  readonly console?: Hono<EdgeEnv> | undefined;
  readonly proxy?: MiddlewareHandler<EdgeEnv> | undefined;
}

const NO_CONSOLE =
  'the console is off: import { haloConsole } from "halo-cache/console", and call createHandler({ console: haloConsole })\n';
const NO_PROXY =
  'HALO_ORIGIN is set, but this handler has no proxy: import { haloProxy } from "halo-cache/proxy", and call ' +
  "createHandler({ proxy: haloProxy })";

/**
 * Refuses all requests if HALO_ORIGIN is set but the handler has no proxy. That includes Halo's own paths, because only
 * the proxy keeps them off the hosts that serve the origin's pages.
 */
const withoutProxy: MiddlewareHandler<EdgeEnv> = async (c, next) =>
  c.env.settings.HALO_ORIGIN === undefined ? next() : problemReply(problem("misconfigured", NO_PROXY));

export function createHttpApp(parts: HttpParts): EdgeApp {
  const app = createApp(ROUTES, byCredentials, parts.proxy ?? withoutProxy);
  app.get("/openapi.json", (c) => c.json(openApiDocument(), 200, { "X-Content-Type-Options": "nosniff" }));
  if (parts.console === undefined) return app.all("/console/*", (c) => c.text(NO_CONSOLE, 404));
  return app.route("/", parts.console);
}
