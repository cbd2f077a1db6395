// Describes every header of the API, for /openapi.json, the documentation and CORS. HEADERS has one line for each
// header, and the lists after it say which routes have it.

export const HEADERS = {
  "Halo-Namespace": "The namespace of keys, tags, locks and limits; absent: the default namespace",
  "Halo-Consistency": "strong, session, bounded=<ms> or eventual; in a reply the level that was really met",
  "Halo-Balance":
    "nearest, round-robin, weighted-round-robin or p2c: how to choose among the replicas that may all answer",
  Priority: "u=0 (first) to u=7 (last), by default u=3: what an overloaded shard sheds last and first (RFC 9218)",
  "Halo-Bookmark": "The last bookmark that the session has seen",
  "If-Match": "Only if the version is one of these entity tags, or * for any",
  "If-None-Match": "Only if the version is none of these entity tags, or * for no value at all",
  "If-Unmodified-Since": "Only if the value was not written after this HTTP date; ignored beside If-Match",
  "If-Modified-Since": "Only if the value was written after this HTTP date; ignored beside If-None-Match",
  "Halo-If-Value": "Only if the value is exactly this: base64 between colons, up to 4 KiB",
  "Halo-Source-Version": "The writer's own version: only if the entry has none or a lower one",
  "Idempotency-Key": "Makes a retry safe: the same key and request have the same outcome for 24 hours",
  "Cache-Control": "s-maxage or max-age, stale-while-revalidate, stale-if-error in seconds; of a read: max-stale",
  Expires: "The end of the lifetime as an HTTP date",
  "Halo-Sliding-TTL": "Seconds that every read gives it again",
  "X-TTL": "unstorage's lifetime in seconds; in a reply what is left of it",
  "Cache-Tag": "Up to 64 tags between commas",
  "Halo-Metadata":
    'The writer\'s own text, up to 4 KiB: visible ASCII as it is, any other as a display string (RFC 9651): %"Zo%c3%ab"',
  "Halo-Return": "previous: answer with the value that was there",
  "Halo-Fill": "lease or lease=<ms>: ask for the right to load what is missing or stale; in a reply granted or held",
  "Halo-Fill-Wait": "Milliseconds to wait while another caller has that right",
  "Halo-Fill-Early": "How eagerly to refresh before the value is stale: 0 to 100",
  "Halo-Fill-Token": "The right under which the value was loaded",
  "Halo-Lock-Token": "The token that came with the lock",
  Range: "One range of bytes",
  "If-Range": "The part only if the value still has this entity tag, or this Last-Modified, otherwise the whole value",
  ETag: "The version",
  "Last-Modified": "When the value was written, as an HTTP date",
  "Accept-Ranges": "bytes",
  "Content-Range": "Which part of the value this is, and how long the whole is",
  Vary: "Which request headers the reply depends on",
  Age: "Seconds since the value was written",
  "Halo-Served-By": "The replica that answered, and its position in the shard's log",
  "Halo-Stale": "revalidate or accepted: the value is stale",
  "Halo-Existed": "true or false: whether there was anything to remove",
  "Halo-Previous-Version": "The version of the value that was replaced or removed",
  "Halo-Fill-Until": "When the right to load the value ends: milliseconds since the epoch",
  "Content-Disposition": "The name of the file",
  "Server-Timing": "Milliseconds at the replica and at the edge",
  "Retry-After": "Seconds after which another try may succeed",
  RateLimit: "What is left of the token's rate or quota",
  "RateLimit-Policy": "The token's rate or quota",
  "WWW-Authenticate": "What is wrong with the token",
  Allow: "The methods that the path has",
  traceparent: "The trace to which the request belongs (W3C Trace Context)",
} as const satisfies Record<string, string>;

export type HeaderName = keyof typeof HEADERS;

/** Headers that /openapi.json calls integers. The others are text. */
export const NUMERIC_HEADERS: ReadonlySet<HeaderName> = new Set([
  "Age",
  "Halo-Fill-Token",
  "Halo-Fill-Until",
  "Halo-Fill-Wait",
  "Halo-Lock-Token",
  "Halo-Sliding-TTL",
  "Halo-Source-Version",
  "Retry-After",
  "X-TTL",
]);

/** Headers of every request. */
export const EVERY_REQUEST: readonly HeaderName[] = ["traceparent"];
/** Headers of every reply. */
export const EVERY_REPLY: readonly HeaderName[] = ["Cache-Control", "Server-Timing"];
export const NAMESPACE: readonly HeaderName[] = ["Halo-Namespace"];
export const MANY: readonly HeaderName[] = [
  ...NAMESPACE,
  "Halo-Consistency",
  "Halo-Balance",
  "Priority",
  "Halo-Bookmark",
];
export const READ: readonly HeaderName[] = [
  ...MANY,
  "If-Match",
  "If-None-Match",
  "If-Unmodified-Since",
  "If-Modified-Since",
  "Cache-Control",
  "Range",
  "If-Range",
];
export const FILL: readonly HeaderName[] = ["Halo-Fill", "Halo-Fill-Wait", "Halo-Fill-Early", "Idempotency-Key"];
export const WRITE: readonly HeaderName[] = [...NAMESPACE, "Halo-Bookmark", "Idempotency-Key"];
export const CONDITIONS: readonly HeaderName[] = [
  "If-Match",
  "If-None-Match",
  "If-Unmodified-Since",
  "Halo-If-Value",
  "Halo-Source-Version",
];
export const LIFETIME: readonly HeaderName[] = ["Cache-Control", "Expires", "Halo-Sliding-TTL"];
export const PROVENANCE: readonly HeaderName[] = ["ETag", "Halo-Consistency", "Halo-Served-By", "Halo-Bookmark"];
export const VALUE: readonly HeaderName[] = [
  "Last-Modified",
  "Vary",
  "Accept-Ranges",
  "Age",
  "Cache-Control",
  "Cache-Tag",
  "Halo-Metadata",
  "Halo-Source-Version",
  "Halo-Stale",
];
/** Headers of a read that describe the fill lease. */
export const FILL_STATE: readonly HeaderName[] = ["Halo-Fill", "Halo-Fill-Token", "Halo-Fill-Until"];
