// Everything for which the middleware depends on internals of Hono's context. Its tests run on Hono 4 and 5.
//
// Invariant: each hook first checks what it relies on. If a version of Hono differs, the request fails, and nothing is stored.

import type { Context, Env } from "hono";
import type { Variables } from "./page-inputs.ts";

const PROBE = "halo-probe";

function requireThat(holds: boolean, what: string): void {
  if (!holds) throw new Error(`cache() does not support this version of Hono, because it cannot see ${what}`);
}

/**
 * Throws if `c.res` lacks the headers that `c.header` has set, as it does before Hono 4.8. An earlier middleware's
 * `private` would then be overlooked, and its headers would be stored for all visitors. Hono does not export its
 * version, so this sets a test header.
 */
export function requireVisibleHeaders(c: Context): void {
  // Creates the response first. Otherwise Hono would keep a second copy of the header.
  void c.res;
  c.header(PROBE, "1");
  const isVisible = c.res.headers.has(PROBE);
  c.header(PROBE, undefined);
  if (!isVisible)
    throw new Error(
      "cache() needs Hono 4.8 or later, because older versions hide the headers of earlier middleware: upgrade hono",
    );
}

export function replaceResponse(c: Context, response: Response): void {
  // Without the first assignment, Hono would copy the headers of the previous response into this one.
  c.res = undefined;
  c.res = response;
}

/** Replaces the request that later code sees. */
export function replaceRequest(c: Context, request: Request): void {
  c.req.raw = request;
  requireThat(c.req.raw === request, "which request a handler reads");
}

/** Returns the nonce that `secureHeaders` has made for this request. */
export function nonceOf(c: Context): string | undefined {
  return c.get("secureHeadersNonce");
}

/** Returns the request's `waitUntil`, or undefined if the application does not run in a Worker. */
export function waitUntilOf(c: Context): ((work: Promise<void>) => void) | undefined {
  try {
    const context = c.executionCtx;
    return (work) => context.waitUntil(work);
  } catch {
    return undefined;
  }
}

export interface VariableWatcher {
  noteVariable(key: unknown, value: unknown): void;
  /** Called if the code asks which variables are set. */
  noteListing(): void;
}

/** The parts of a request for which a validator can leave data. */
const VALIDATED = ["json", "form", "query", "param", "header", "cookie"];
const validatedName = (target: string) => `req.valid.${target}`;

/** Returns a copy of the variables. The data of validators counts as variables, because it also passes from middleware to handler. */
export function variablesOf(c: Context): Variables {
  const validated = VALIDATED.map((target) => [validatedName(target), c.req.valid(target as never)]);
  return { ...c.var, ...Object.fromEntries(validated.filter(([, data]) => data !== undefined)) };
}

/** Reports each later read of a variable, through `c.get`, `c.var` or `c.req.valid`. */
export function watchVariables(c: Context, watcher: VariableWatcher): void {
  const prototype = Object.getPrototypeOf(c);
  const current = (): Variables => Reflect.get(prototype, "var", c);
  const getOwn: (key: unknown) => unknown = c.get.bind(c) as never;
  const before = current();
  const isSame = (key: PropertyKey) => typeof key === "symbol" || Object.is(before[key], getOwn(key) ?? before[key]);
  requireThat(typeof before === "object" && before !== current() && Reflect.ownKeys(before).every(isSame), "variables");
  const noted = <T>(key: unknown, value: unknown, result: T): T => {
    watcher.noteVariable(key, value);
    return result;
  };
  const get = (key: unknown) => noted(key, getOwn(key), getOwn(key));
  const own = (all: Variables, key: PropertyKey) => (Object.hasOwn(all, key) ? all[key] : undefined);
  const traps: ProxyHandler<Variables> = {
    get: (all, key) => noted(key, own(all, key), all[key]),
    has: (all, key) => noted(key, own(all, key), key in all),
    getOwnPropertyDescriptor: (all, key) => noted(key, own(all, key), Reflect.getOwnPropertyDescriptor(all, key)),
    ownKeys(all) {
      watcher.noteListing();
      return Reflect.ownKeys(all);
    },
  };
  Object.defineProperties(c, { get: { value: get }, var: { get: () => new Proxy(current(), traps) } });
  const validOwn: (target: string) => unknown = c.req.valid.bind(c.req) as never;
  const valid = (target: string) => noted(validatedName(target), validOwn(target), validOwn(target));
  Object.defineProperty(c.req, "valid", { value: valid, writable: true });
}

/**
 * Calls `onStream` if later code uses `stream()`, `streamText()` or `streamSSE()`. They catch the error of their callback,
 * and end the body as if it were complete. Of Hono's helpers, only they pass `newResponse` a stream and nothing else.
 */
export function watchStreamHelper(c: Context, onStream: () => void): void {
  requireThat(typeof c.newResponse === "function", "streams");
  const create = c.newResponse.bind(c) as (...args: unknown[]) => Response;
  const newResponse = (...args: unknown[]) => {
    if (args.length === 1 && args[0] instanceof ReadableStream) onStream();
    return create(...args);
  };
  Object.defineProperty(c, "newResponse", { value: newResponse, writable: true });
}

type Params = Readonly<Record<string, string>>;

/**
 * Returns a function that calls `read` with the parameters of all routes that have run, once for each choice among the
 * values of a name. After `next()`, Hono 4 shows only the last route's, and Hono 5 only the middleware's. `hono/route` lists
 * the routes that match, but not those that have run. So this watches `routeIndex`, which selects the parameters.
 */
export function withAllParams<E extends Env, T>(c: Context<E>, read: (c: Context<E>) => T): () => readonly T[] {
  const { req } = c;
  let [current, last] = [req.routeIndex, req.routeIndex];
  requireThat(Object.hasOwn(req, "routeIndex") && typeof current === "number", "route parameters");
  const set = (index: number) => {
    [current, last] = [index, Math.max(last, index)];
  };
  Object.defineProperty(req, "routeIndex", { get: () => current, set });
  return () => {
    const [index, { param }] = [current, req];
    const paramsAt = (at: number): Params => {
      current = at;
      return param.call(req as never) as Params;
    };
    try {
      requireThat(
        isNoRoute(() => paramsAt(-1)),
        "route parameters",
      );
      return choicesOf(Array.from({ length: last + 1 }, (_, at) => paramsAt(at))).map((all) => {
        req.param = ((name?: string) => (name ? all[name] : { ...all })) as typeof param;
        return read(c);
      });
    } finally {
      [current, req.param] = [index, param];
    }
  };
}

/** Whether Hono finds no route for these parameters. Hono 4.12 and earlier throw then. */
function isNoRoute(params: () => Params): boolean {
  try {
    return Object.keys(params()).length === 0;
  } catch {
    return true;
  }
}

/** Returns each way to choose one value for every name. */
function choicesOf(routes: readonly Params[]): readonly Params[] {
  let choices: readonly Params[] = [Object.create(null)];
  for (const name of new Set(routes.flatMap((params) => Object.keys(params)))) {
    const values = [...new Set(routes.flatMap((params) => (Object.hasOwn(params, name) ? [params[name]] : [])))];
    choices = choices.flatMap((choice) =>
      values.map((value) => Object.assign(Object.create(null), choice, { [name]: value })),
    );
  }
  return choices;
}
