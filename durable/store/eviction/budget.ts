// Pure. The storage budget of a replica, in bytes of rows as the log counts them (`accountedBytes`).
//
//   0 ───────────────────────── 96 % ───── 98 % ───── 100 %
//                               eviction   eviction   writes that need room are refused
//                               stops      starts

/**
 * Default budget: a tenth of the platform's limit for an object. SQLite's pages, the log and the idempotency records
 * need room, too.
 */
export const STORAGE_BYTES_MAX_DEFAULT = 1024 * 1024 * 1024;
/** Smallest budget. With less, the largest value would not fit between the percentages above. */
export const STORAGE_BYTES_MIN = 64 * 1024 * 1024;
/**
 * Largest budget. The platform's limit for an object is 10 GB, for all its data. Replaced rows take up to half as much room
 * as the others until they are merged.
 */
export const STORAGE_BYTES_LIMIT = 6 * 1024 * 1024 * 1024;
/**
 * Size of the database from which on writes that need room are refused, whatever the budget counts. The rest of the 10 GB
 * is for votes, deletions and merges: an object that cannot write could not elect a leader for reads either.
 */
export const DATABASE_BYTES_MAX = 9_500_000_000;

export const EVICTION_START_SHARE = 0.98;
export const EVICTION_STOP_SHARE = 0.96;
