// `halo-cache/http`: a shared HTTP cache (docs/use/responses.md). It has its own entry point, so that only the
// applications that use it bundle it.

import type { Halo } from "../halo.ts";
import { refuseOptions } from "../options/known.ts";
import { cachedFetch, match, put, remove } from "../responses/client.ts";
import type { FetchOptions, MatchOptions, RequestLike } from "../responses/options.ts";
import { coreOf } from "./roles.ts";

export type { ResponsePolicy } from "../../common/http/response-policy.ts";
export type { FetchOptions, MatchOptions };

/**
 * A cached `fetch`, and the Cache API of Workers, with one cache for all regions. While Halo is unavailable, `fetch`
 * asks the origin, `match` misses, `put` may be lost, and `delete` rejects with a `HaloError`. Stored responses are
 * always evictable.
 */
export interface HttpCache {
  /**
   * Like the global `fetch`, through a shared cache (RFC 9111). Concurrent misses are collapsed into one origin request.
   * The `Cache-Status` header reports the result.
   *
   * @throws The error of the origin request.
   * @throws {HaloInvalidRequestError} If an option is unknown or invalid, or if a GET or HEAD has the option `cf`,
   *   `fetcher`, `encodeResponseBody` or `dispatcher`, which the cache key does not cover. The same holds for a
   *   `Request` with an option in its `cf`, such as `image`.
   * @throws {TypeError} If the URL is not an http or https URL without credentials.
   * @example
   * ```ts
   * import { httpCache } from "halo-cache/http";
   *
   * const response = await httpCache(halo).fetch("https://api.example.com/prices", {
   *   ttlMs: 60_000,
   *   tags: ["prices"],
   *   waitUntil: (work) => ctx.waitUntil(work),
   * });
   * console.log(response.headers.get("Cache-Status"), await response.json());
   * ```
   */
  fetch(request: RequestLike, init?: RequestInit & FetchOptions): Promise<Response>;
  /**
   * Returns the stored response if it is fresh, and otherwise `undefined`. It never asks the origin. It follows `Vary`,
   * `Range`, `If-None-Match` and `If-Modified-Since`. While Halo is unavailable, it misses.
   *
   * @throws {HaloInvalidRequestError} If an option is unknown or invalid.
   * @throws {TypeError} If the URL is not an http or https URL without credentials.
   * @throws {HaloUnauthorizedError} If the token does not allow the call.
   * @example
   * ```ts
   * import { httpCache } from "halo-cache/http";
   *
   * const response =
   *   (await httpCache(halo).match(request)) ??
   *   new Response("Not cached", { status: 404 });
   * ```
   */
  match(request: RequestLike, options?: MatchOptions): Promise<Response | undefined>;
  /**
   * Stores the response, unless its headers forbid it. It consumes the body, so pass a clone if you also return the
   * response. A response that names no lifetime gets the client's `ttlMs`, or two hours. With several homes, it
   * replaces only the copy in the client's home. If Halo has no space for it, or it exceeds the namespace's size limit,
   * the old response is removed.
   *
   * It skips the response to a request with a cookie or `Authorization`, unless that response has `public`, `s-maxage`
   * or `must-revalidate`. With `Vary: Cookie`, it stores a copy for each cookie instead.
   *
   * @throws {TypeError} For a method other than GET, status 206, `Vary: *`, invalid tags, or a body that is already
   *   used, incomplete or too large.
   * @throws {HaloInvalidRequestError} If it is given options. The response's headers set its lifetime and tags.
   * @throws {HaloUnauthorizedError} If the token does not allow the call.
   * @example
   * ```ts
   * import { httpCache } from "halo-cache/http";
   *
   * const headers = { "Cache-Control": "max-age=60", "Cache-Tag": "pages" };
   * const response = new Response("<h1>Hello</h1>", { headers });
   * ctx.waitUntil(httpCache(halo).put(request, response.clone()));
   * ```
   */
  put(request: RequestLike, response: Response): Promise<void>;
  /**
   * Removes the response, and returns whether there was one. `ignoreVary`: removes all variants of the URL. With
   * several homes, it removes all variants in all homes, and the result is that of the client's home.
   *
   * @throws {TypeError} If the URL is not an http or https URL without credentials.
   * @throws {HaloError} If the write fails. After a `HaloUnknownOutcomeError`, it may have been applied.
   * @example
   * ```ts
   * import { httpCache } from "halo-cache/http";
   *
   * const existed = await httpCache(halo).delete("https://api.example.com/prices", {
   *   ignoreVary: true,
   * });
   * ```
   */
  delete(request: RequestLike, options?: MatchOptions & { readonly ignoreVary?: boolean }): Promise<boolean>;
}

/**
 * Returns the HTTP cache in the namespace of `halo`. It has no state of its own, so you may create one for each request.
 *
 * @throws {TypeError} If `halo` is not a client.
 * @throws {HaloInvalidRequestError} If it is given options. They belong to each call of `fetch`.
 * @example
 * ```ts
 * import { httpCache } from "halo-cache/http";
 *
 * const cache = httpCache(halo);
 * const response = await cache.fetch("https://api.example.com/prices", {
 *   ttlMs: 60_000,
 *   tags: ["prices"],
 * });
 * const prices = await response.json();
 * ```
 */
export function httpCache(halo: Halo, ...none: never[]): HttpCache {
  const core = coreOf(halo);
  refuseOptions("httpCache", none, "pass them to each call, as in cache.fetch(url, { ttlMs })");
  return {
    fetch: (request, init) => cachedFetch(core, request, init),
    match: (request, options) => match(core, request, options),
    put: async (request, response, ...extra) => {
      refuseOptions("cache.put", extra, "set the response's Cache-Control and Cache-Tag headers");
      await put(core, request, response);
    },
    delete: (request, options) => remove(core, request, options),
  };
}
