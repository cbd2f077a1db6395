// What `halo.fetch` and `halo.cache` take. Their code is in responses/, and is loaded at its first use.

import type { ResponsePolicy } from "../../common/http/response-policy.ts";

export type RequestLike = Request | URL | string;

export interface FetchOptions extends ResponsePolicy {
  /** Tags to purge the response by, beside those in its `Cache-Tag` and `Surrogate-Key`. */
  readonly tags?: readonly string[] | ((response: Response) => readonly string[]) | undefined;
  /**
   * Keeps storing and refreshing going after the call. In Workers: `(work) => ctx.waitUntil(work)`. Default: the
   * client's. Absent: the body ends when the response is stored, and one caller waits for each refresh.
   */
  readonly waitUntil?: ((work: Promise<void>) => void) | undefined;
  /** Asks the origin. `isShared`: the response may be stored. Default: the global `fetch`. */
  readonly fetch?: ((request: Request, isShared: boolean) => Response | Promise<Response>) | undefined;
  /** Whether `fetch` may run only once, and only before the call returns, like `next` in a middleware. Default: false. */
  readonly fetchesOnce?: boolean | undefined;
}

export interface MatchOptions {
  /** Treats a request with any method as a GET. Default: false. */
  readonly ignoreMethod?: boolean | undefined;
}

/** The Cache API of Workers, for all regions. Each method rejects with a `HaloError` if Halo fails. */
export interface ResponseCache {
  /** Returns the stored response if it is fresh. Follows `Vary`, `Range`, `If-None-Match` and `If-Modified-Since`. */
  match(request: RequestLike, options?: MatchOptions): Promise<Response | undefined>;
  /**
   * Stores the response, unless its headers forbid that. Rejects with a `TypeError` for another method than GET, the
   * status 206, `Vary: *`, invalid tags, and a body that is used, incomplete or too large.
   */
  put(request: RequestLike, response: Response): Promise<void>;
  /** Removes the response, and returns whether there was one. `ignoreVary`: removes all variants of the URL. */
  delete(request: RequestLike, options?: MatchOptions & { readonly ignoreVary?: boolean }): Promise<boolean>;
}
