// Routes that are loaded together, with the first request for one of them.

import { type Context, Hono } from "hono";
import { problem } from "../../common/http/problem.ts";
import { pathIn } from "./path-in.ts";
import { problemReply } from "./replies.ts";
import type { Route } from "./route.ts";

export const OPENAPI_PATH = "/openapi.json";

/** Answers a request for a route, after the checks that all routes share. */
export type Serve = (route: Route, context: Context) => Response | Promise<Response>;

export interface RouteGroup {
  readonly app: Hono;
  /** Paths that end in a key or a name. */
  readonly namedPaths: readonly string[];
}

export type CreateRouteGroup = (serve: Serve, onError: (error: Error) => Response) => RouteGroup;

export function createRouteGroup(
  routes: readonly Route[],
  serve: Serve,
  onError: (error: Error) => Response,
): RouteGroup {
  const namedPaths = routes.map(({ path }) => path).filter((path) => path.endsWith("/"));
  const app = new Hono({ getPath: (request) => pathIn(request, namedPaths) });
  for (const route of routes) app.all(route.path, (c) => serve(route, c));
  app.notFound(() => problemReply(problem("unknown-path", `expected one of the paths in ${OPENAPI_PATH}`)));
  app.onError(onError);
  return { app, namedPaths };
}
