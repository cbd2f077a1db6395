/** The greatest age of a copy that is served. A purge therefore reaches the L1 of every isolate within this time. */
export const COPY_MS_MAX = 1_000;
