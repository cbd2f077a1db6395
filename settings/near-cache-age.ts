/** The maximum age of a near cache entry. A purge therefore reaches every isolate within this time. */
export const NEAR_CACHE_AGE_MS_MAX = 1_000;
