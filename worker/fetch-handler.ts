// The handler of Halo's HTTP interface, for a Worker of its own or mounted below a path of another Worker.

import { known } from "../client/options/known.ts";
import { CHECKED_BY_CALLER, STRING } from "../client/options/option-types.ts";
import type { HaloConsole } from "./console.ts";
import { serve } from "./environment.ts";
import { runCron } from "./health-check/runner.ts";
import type { HaloProxy } from "./proxy.ts";
import { createHttpApp } from "./public-app.ts";
import { mountedAt } from "./router/base-path.ts";

/** The options of {@link createHandler}. */
export interface HandlerOptions {
  /** Path of the host Worker below which Halo answers, such as `/cache`. Default: the root. */
  readonly basePath?: string | undefined;
  /**
   * Pass `haloConsole` of `halo-cache/console` to serve the console at `/console`. It then shares its origin with the
   * application, whose scripts can open it and read the token that is typed into it. Default: no console.
   */
  readonly console?: HaloConsole | undefined;
  /**
   * Pass `haloProxy` of `halo-cache/proxy` to serve the reverse proxy. Without it, the handler refuses all requests
   * while `HALO_ORIGIN` is set.
   */
  readonly proxy?: HaloProxy | undefined;
}

/** What the handler needs of a request's context. The `ctx` of a Worker has it, and so has Hono's `c.executionCtx`. */
export interface HandlerContext {
  /** Keeps work running after the response has been sent. */
  waitUntil(promise: Promise<unknown>): void;
}

/**
 * Creates the handler that serves Halo's HTTP API, for example below a path of your own Worker. Call it at the top
 * level of a module, so that its routes are built at start-up. Its `fetch` answers requests that have a token. Its
 * `scheduled` runs the health check, and needs a cron trigger.
 *
 * @throws {TypeError} If `basePath` does not begin with a slash, or `console` or `proxy` is not the imported value.
 * @throws {HaloInvalidRequestError} If an option is unknown.
 * @example
 * ```ts
 * import { createHandler } from "halo-cache/worker";
 *
 * const handler = createHandler({ basePath: "/cache" });
 *
 * export default {
 *   fetch(request: Request, env: object, ctx: ExecutionContext) {
 *     const isForHalo = new URL(request.url).pathname.startsWith("/cache/");
 *     return isForHalo ? handler.fetch(request, env, ctx) : new Response("Hello");
 *   },
 *   scheduled: handler.scheduled,
 * };
 * ```
 */
export function createHandler(options: HandlerOptions = {}) {
  known(options, { basePath: STRING, console: CHECKED_BY_CALLER, proxy: CHECKED_BY_CALLER });
  const base = (options.basePath ?? "").replace(/\/+$/, "");
  if (base !== "" && !base.startsWith("/")) throw new TypeError(`basePath: expected a path like "/cache"`);
  if (options.console !== undefined && options.console?.option !== "console")
    throw new TypeError('console: expected haloConsole, which "halo-cache/console" exports');
  if (options.proxy !== undefined && options.proxy?.option !== "proxy")
    throw new TypeError('proxy: expected haloProxy, which "halo-cache/proxy" exports');
  const app = createHttpApp({ console: options.console?.createRoutes(), proxy: options.proxy?.middleware });
  if (base === "" && options.console !== undefined) app.get("/", (c) => c.redirect("/console"));
  const atRoot = (request: Request, env: object, context: ExecutionContext) => serve(app, request, env, context);
  const respond = base === "" ? atRoot : mountedAt(base, atRoot).fetch;
  return {
    /** Answers a request of the HTTP API. A failure is a response with a problem document. */
    async fetch(request: Request, env: object, context: HandlerContext): Promise<Response> {
      return await respond(request, env, context as ExecutionContext);
    },

    /** Runs the health check. Call it from a cron trigger. */
    async scheduled(_controller: ScheduledController, env: object, _context?: HandlerContext): Promise<void> {
      await runCron(env);
    },
  };
}
