// What origins and browsers send, for the workload `responses` and the calm seeds. docs/reference/http-cache.md says what
// each means to the cache.

/** Statuses that count as an error of the origin. */
export const ERROR_STATUSES = [429, 500, 502, 503, 504, 507, 519, 531];
/** Statuses with which Cloudflare reports that the origin has not answered. */
export const NO_ANSWER_STATUSES = [520, 521, 522, 524, 530];

/** The directives of a reload, a hard reload, an old client, and a script. Only `cache.fetch` obeys them. */
export const RELOADS: readonly Readonly<Record<string, string>>[] = [
  { "cache-control": "max-age=0" },
  { "cache-control": "no-cache", pragma: "no-cache" },
  { pragma: "no-cache" },
  { "cache-control": "no-store" },
];
