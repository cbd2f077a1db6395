// The handler of Halo's HTTP interface, for a Worker of its own or mounted below a path of another Worker.

import { urlBelow } from "./router/base-path.ts";

export interface HandlerOptions {
  /** Path of the host Worker below which Halo answers, such as `/cache`. Default: the root. */
  readonly basePath?: string | undefined;
  /**
   * Whether to serve the console at `/console`. Default: false, because the console then shares its origin with the
   * application, whose scripts can open it and read the token that is typed into it.
   */
  readonly console?: boolean | undefined;
}

/** What the handler needs of a request's context. The `ctx` of a Worker has it, and so has Hono's `c.executionCtx`. */
export interface HandlerContext {
  waitUntil(promise: Promise<unknown>): void;
}

type Edge = typeof import("./edge.ts");

/**
 * The module edge.ts. The first request loads it, so that a Worker that only exports the classes starts without delay.
 */
let edge: Edge | undefined;

/** Serves the requests of bindings: the paths for clients. It needs no code for operators. */
export const clientHandler = {
  async fetch(request: Request, env: object, context: ExecutionContext): Promise<Response> {
    edge ??= await import("./edge.ts");
    return await edge.serve(request, env, context);
  },
};

const CONSOLE_URL = /^\w+:\/\/[^/]*\/console(?:[/?]|$)/;

const operatorRoutes = async () => (await import("./admin/operators.ts")).createOperatorRoutes;
const proxy = () => import("./proxy/proxy.ts");

/**
 * Creates the handler. `scheduled` runs the sweep that replaces dead replicas; it needs a cron trigger.
 *
 * @example
 * const halo = createHandler({ basePath: "/cache" });
 * export default {
 *   fetch: (request, env, ctx) =>
 *     new URL(request.url).pathname.startsWith("/cache/") ? halo.fetch(request, env, ctx) : app(request),
 *   scheduled: halo.scheduled,
 * };
 */
export function createHandler(options: HandlerOptions = {}) {
  const base = (options.basePath ?? "").replace(/\/+$/, "");
  const hasConsole = options.console === true;
  if (base !== "" && !base.startsWith("/")) throw new TypeError(`basePath: expected a path like "/cache"`);
  return {
    async fetch(request: Request, env: object, context: HandlerContext): Promise<Response> {
      const url = base === "" ? request.url : urlBelow(base, request.url);
      if (url === undefined) return new Response(`expected a path below ${base}/\n`, { status: 404 });
      if (!hasConsole && CONSOLE_URL.test(url)) {
        return new Response("the console is off; turn it on with createHandler({ console: true })\n", { status: 404 });
      }
      edge ??= await import("./edge.ts");
      const below = base === "" ? request : new Request(url, request);
      return await edge.serve(below, env, context as ExecutionContext, operatorRoutes, proxy);
    },

    async scheduled(_controller: ScheduledController, env: object, _context?: HandlerContext): Promise<void> {
      const { runHealthCheck } = await import("./health-check/run.ts");
      await runHealthCheck(env);
    },
  };
}
