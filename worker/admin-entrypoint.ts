// The entrypoint through which the CLI reaches a deployment that serves no HTTP (docs/reference/cli.md). It is separate
// from HaloEntrypoint, so that a binding for data has no access to administration.

import { WorkerEntrypoint } from "cloudflare:workers";
import { ROUTES } from "./admin/routes/all-routes.ts";
import { createApp, type EdgeApp } from "./app-factory.ts";
import { fromBinding } from "./auth/binding-callers.ts";
import { serve } from "./environment.ts";

/** The application with all routes. The first call builds it, because most isolates never receive such a call. */
let app: EdgeApp | undefined;

/**
 * Serves the whole HTTP API, with all permissions, to a service binding that names this entrypoint. Export it, so that
 * `npx halo-cache` works without a token. Never pass a visitor's request to it.
 *
 * @example
 * ```ts
 * export { HaloAdmin } from "halo-cache/worker";
 * ```
 */
export class HaloAdmin extends WorkerEntrypoint<object> {
  /** Answers a request of the command line. A failure is a response with a problem document. */
  override async fetch(request: Request): Promise<Response> {
    app ??= createApp(ROUTES);
    const { url, method, headers, body, signal } = request;
    // Copies the request to drop its `cf`, which describes the operator's machine and not a visitor.
    const copy = new Request(url, { method, headers, body, signal, duplex: "half" } as RequestInit);
    return await serve(app, fromBinding(copy), this.env, this.ctx);
  }
}
