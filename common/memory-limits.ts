// Pure. The one bound on Halo's memory in an isolate, and its parts. The edge, the client and any number of replicas may
// share an isolate with the application. Each part is for the whole isolate, however many homes it serves, and however
// often its settings change. docs/understand/architecture.md#memory says what the bound leaves out.

/** 64 MiB: half of an isolate. */
export const ISOLATE_BYTES_MAX = 67_108_864;

/** The working memory of requests and replicas. The three budgets at the end of this file share it. */
export const WORKING_BYTES_MAX = ISOLATE_BYTES_MAX * (44 / 64);
/** The near cache, the keys that the proxy has seen, verified tokens, and the refusals of rate limits. */
export const EDGE_CACHES_BYTES_MAX = ISOLATE_BYTES_MAX * (8 / 64);
/** The indexes of stored data: enough for two replicas with a million values each. */
export const INDEXES_BYTES_MAX = ISOLATE_BYTES_MAX * (5.5 / 64);
/** The entries that replicas have recently read. */
export const ENTRIES_BYTES_MAX = ISOLATE_BYTES_MAX * (4 / 64);
/** The loads that clients share while Halo is unavailable. */
export const LOADS_BYTES_MAX = ISOLATE_BYTES_MAX * (1 / 64);
// The rest is for the tables that are limited by their number of rows, such as circuits and metrics.

/** The bodies and replies of requests. */
export const REQUESTS_BYTES_MAX = ISOLATE_BYTES_MAX * (36 / 64);
/**
 * The unwritten rows and recent log entries that replicas retain. An idle replica never frees them, so the largest
 * request must fit into the rest of the working memory.
 */
export const RETAINED_BYTES_MAX = ISOLATE_BYTES_MAX * (18 / 64);
/** The writes that wait in replicas, and the calls that followers forward. */
export const WAITING_BYTES_MAX = ISOLATE_BYTES_MAX * (16 / 64);
