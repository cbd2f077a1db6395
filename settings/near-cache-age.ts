/** The greatest age of a copy that is served. A purge therefore reaches the NearCache of every isolate within this time. */
export const NEAR_CACHE_AGE_MS_MAX = 1_000;
