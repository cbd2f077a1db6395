// The routes for operators: administration, metrics, the OpenAPI document, the console. Loaded when the first request
// for one of them arrives. A Worker that only exports Halo's classes is built without them: no binding reaches them.

import { type CreateRouteGroup, createRouteGroup, OPENAPI_PATH } from "../router/route-group.ts";
import { ADMIN_ROUTES } from "./admin-routes.ts";
import { CONSOLE_PATHS, createConsole } from "./console/serve-console.ts";
import { openApiDocument } from "./openapi.ts";

/** `consoleFiles`: written by tools/console/build.ts; undefined: this edge has no console. */
export function operatorRoutes(consoleFiles: string | undefined): CreateRouteGroup {
  return (serve, onError) => {
    const group = createRouteGroup(ADMIN_ROUTES, serve, onError);
    const { app } = group;
    app.get(OPENAPI_PATH, (c) => c.json(openApiDocument(), 200, { "X-Content-Type-Options": "nosniff" }));
    if (consoleFiles !== undefined) {
      const serveConsole = createConsole(consoleFiles);
      for (const path of CONSOLE_PATHS) app.all(path, (c) => serveConsole(c.req.raw));
    }
    return group;
  };
}
