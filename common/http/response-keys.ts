// Pure. Where whole responses are stored (docs/use/responses.md).

/** The beginning of their keys, in every namespace. Writing such a key takes the scope `responses`. */
export const RESPONSE_PREFIX = "halo:response:";

/** Whether the key is that of a page's URL. The keys of its other variants and of its large bodies contain a space. */
export function isPageKey(key: string): boolean {
  return key.startsWith(RESPONSE_PREFIX) && !key.includes(" ");
}

/** The key in the proxy's namespace with the names of the request headers that keep preventing hits, and its lifetime. */
export const MISS_REPORT_KEY = `${RESPONSE_PREFIX}miss-report`;
export const MISS_REPORT_SECONDS = 3_600;
/** The proxy's reads see every change that was acknowledged this long before. */
export const PROXY_BOUND_MS = 700;
/** How long the reply to a purge in that namespace waits: the bound, and 5 % for the rates of clocks. */
export const PROXY_PURGE_WAIT_MS = 735;
