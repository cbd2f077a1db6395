// Pure. The two limits that adapters need. limits.ts exports them with all others. They have a file of their own, because
// a bundler keeps every computed constant of a file that it includes.

/**
 * Maximum number of bytes of a value in one row. With its key and in a log entry it stays well below 2 MB, the
 * platform's limit for a row. Larger values are stored in parts.
 */
export const VALUE_BYTES_MAX = 1024 * 1024;

/** Longest lifetime: ten years. Sums of such a lifetime and the clock stay exact integers. */
export const TTL_MS_MAX = 10 * 365 * 24 * 60 * 60 * 1000;
