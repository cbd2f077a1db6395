// `halo-cache/hono`: a middleware that caches the responses of the handlers after it (docs/use/responses.md).

import type { Context, Env, MiddlewareHandler, Next } from "hono";
import type { Halo } from "../client/halo.ts";
import type { ResponsePolicy } from "../client/response-policy.ts";

export interface CacheOptions<E extends Env = Env> extends ResponsePolicy {
  /** The client, or a function that creates it from the bindings of a request. */
  readonly halo: Halo | ((c: Context<E>) => Halo);
  /** Tags to purge the response by. A function runs after the handler. */
  readonly tags?: readonly string[] | ((c: Context<E>) => readonly string[]) | undefined;
}

/** Headers that decide about storing. They count even if an earlier middleware has set them. */
const DECIDING = /^(?:(?:cdn-)?cache-control|expires|set-cookie|vary|cache-tag|surrogate-key)$/;

/**
 * Creates the middleware. Put it after authentication: on a hit, nothing after it runs.
 *
 * @example
 * app.use("/api/*", cache({ halo, ttlSeconds: 60, tags: (c) => [c.req.path] }));
 */
export function cache<E extends Env = Env>({ halo, tags, ...policy }: CacheOptions<E>): MiddlewareHandler<E> {
  return async (c, next) => {
    const { url, method, headers } = c.req.raw;
    // Headers of earlier middleware, such as a request's id, belong to this request alone.
    const earlier = [...c.res.headers];
    let hasRun = false;
    const response = await (typeof halo === "function" ? halo(c) : halo).fetch(url, {
      ...policy,
      method,
      headers,
      redirect: "manual",
      keyHeaders: policy.keyHeaders ?? [],
      tags: typeof tags === "function" ? () => tags(c) : tags,
      waitUntil: waitUntilOf(c),
      fetchesOnce: true,
      fetch: async (request, isShared) => {
        hasRun = true;
        await (isShared ? runWith(c, request, next) : next());
        if (!c.finalized) throw new Error("the handler has returned no response");
        if (!isShared) return c.res;
        const own = new Response(c.res.body, c.res);
        for (const [name, value] of earlier) {
          if (!DECIDING.test(name) && own.headers.get(name) === value) own.headers.delete(name);
        }
        return own;
      },
    });
    if (response === c.res) return;
    for (const [name, value] of earlier) {
      const isMissing = name === "set-cookie" ? !hasRun : !response.headers.has(name);
      if (isMissing) response.headers.append(name, value);
    }
    // Without the first assignment, Hono would copy the headers of the handler's response into this one.
    c.res = undefined;
    c.res = response;
  };
}

/** Runs the handlers with the request that all callers of this variant have in common. */
async function runWith(c: Context, shared: Request, next: Next): Promise<void> {
  const { raw } = c.req;
  c.req.raw = shared;
  try {
    await next();
  } finally {
    c.req.raw = raw;
  }
}

/** Undefined: the application does not run in a Worker. */
function waitUntilOf(c: Context): ((work: Promise<void>) => void) | undefined {
  try {
    const context = c.executionCtx;
    return (work) => context.waitUntil(work);
  } catch {
    return undefined;
  }
}
