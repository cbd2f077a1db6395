// The complete application: the routes for clients and for operators, the OpenAPI document, the console and the proxy.
// A Worker that serves no HTTP is bundled without this module.

import { createConsole } from "./admin/console/serve-console.ts";
import { loadRoutes } from "./admin/routes/all-routes.ts";
import { openApiDocument } from "./admin/routes/openapi.ts";
import { createApp, type EdgeApp } from "./app.ts";
import { byCredentials } from "./middleware/credentials.ts";
import { cachingProxy } from "./proxy/middleware.ts";

const CONSOLE_OFF = "the console is off; turn it on with createHandler({ console: true })\n";

/** `consoleFiles`: the text that console/build.ts writes. Undefined: the console is off. */
export function createHttpApp(consoleFiles: string | undefined): EdgeApp {
  const app = createApp(loadRoutes(), byCredentials, cachingProxy);
  app.get("/openapi.json", (c) => c.json(openApiDocument(), 200, { "X-Content-Type-Options": "nosniff" }));
  if (consoleFiles === undefined) return app.all("/console/*", (c) => c.text(CONSOLE_OFF, 404));
  return app.route("/", createConsole(consoleFiles));
}
