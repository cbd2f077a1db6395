// Pure. Where whole responses are stored (docs/use/responses.md).

/** The prefix of the keys of stored responses, in every namespace. Writing such a key needs the scope `responses`. */
export const RESPONSE_PREFIX = "halo:response:";

/** Whether this is the main key of a cached page. The keys of its other variants and large bodies contain a space. */
export function isPageKey(key: string): boolean {
  return key.startsWith(RESPONSE_PREFIX) && !key.includes(" ");
}

/**
 * The key under which the proxy lists the request headers that keep causing misses. It is in the proxy's namespace, and
 * expires after MISS_REPORT_SECONDS.
 */
export const MISS_REPORT_KEY = `${RESPONSE_PREFIX}miss-report`;
export const MISS_REPORT_SECONDS = 3_600;
/** The staleness bound of the proxy's reads: they see every change that was acknowledged at least this long ago. */
export const PROXY_BOUND_MS = 700;
/** How long a purge of the proxy's namespace waits before it replies: PROXY_BOUND_MS, plus 5 % for clock drift. */
export const PROXY_PURGE_WAIT_MS = 735;
