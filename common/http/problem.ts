// Pure. Every error that the edge can return, in one table: problem type → HTTP status and title (RFC 9457). `type` is
// a relative reference (section 3.1.1) that ends in the slug, so that clients can compare one word. A problem never
// contains a stack, a token or the name of an object.

/** All problems by slug. The type checker refuses a slug that is missing here. */
export const PROBLEMS = {
  "malformed-key": { status: 400, title: "Invalid key" },
  "malformed-balance": { status: 400, title: "Unknown load-balancing policy" },
  "key-too-long": { status: 414, title: "Key too long" },
  "unexpected-query": { status: 400, title: "Unexpected query string" },
  "unknown-header": { status: 400, title: "Unknown header" },
  "malformed-namespace": { status: 400, title: "Invalid namespace" },
  "malformed-home": { status: 400, title: "Invalid home" },
  "unknown-home": { status: 422, title: "Home not listed" },
  "malformed-tags": { status: 400, title: "Invalid tags" },
  "malformed-metadata": { status: 400, title: "Invalid metadata" },
  "malformed-fill": { status: 400, title: "Invalid fill options" },
  "malformed-body": { status: 400, title: "Invalid request body" },
  "malformed-query": { status: 400, title: "Invalid query parameters" },
  "malformed-cursor": { status: 400, title: "Invalid cursor" },
  "duplicate-key": { status: 400, title: "Duplicate key in transaction" },
  "too-many-operations": { status: 400, title: "Transaction too large" },
  "body-too-large": { status: 413, title: "Request body too large" },
  "range-not-satisfiable": { status: 416, title: "Range not satisfiable" },
  "malformed-ttl": { status: 400, title: "Invalid TTL" },
  "malformed-consistency": { status: 400, title: "Invalid consistency level" },
  "malformed-condition": { status: 400, title: "Invalid precondition" },
  "malformed-idempotency-key": { status: 400, title: "Invalid idempotency key" },
  "malformed-content-type": { status: 400, title: "Invalid content type" },
  "incomplete-body": { status: 400, title: "Truncated request body" },
  "request-timeout": { status: 408, title: "Request body timed out" },
  "value-too-large": { status: 413, title: "Value too large" },
  "unsupported-encoding": { status: 415, title: "Unsupported content encoding" },
  "partial-put": { status: 400, title: "Partial PUT not supported" },
  unauthorized: { status: 401, title: "Missing or invalid token" },
  forbidden: { status: 403, title: "Insufficient permissions" },
  "rate-limited": { status: 429, title: "Token rate limit exceeded" },
  "no-token-configured": { status: 503, title: "No token configured" },
  misconfigured: { status: 500, title: "Invalid deployment settings" },
  "not-found": { status: 404, title: "Key not found" },
  "unknown-path": { status: 404, title: "Path not found" },
  "method-not-allowed": { status: 405, title: "Method not allowed" },
  "precondition-failed": { status: 412, title: "Precondition failed" },
  "not-a-number": { status: 409, title: "Value is not a valid number" },
  "out-of-range": { status: 409, title: "Counter out of range" },
  "fill-refused": { status: 409, title: "Fill lease no longer valid" },
  "write-overtaken": { status: 409, title: "A later write of the batch came first" },
  "lock-held": { status: 409, title: "Lock already held" },
  "lock-lost": { status: 412, title: "Lock no longer held" },
  "transaction-failed": { status: 409, title: "Transaction operation failed" },
  "purge-incomplete": { status: 503, title: "Purge incomplete" },
  "table-full": { status: 429, title: "Too many fills, purges or namespaces" },
  "storage-full": { status: 507, title: "Storage full" },
  "plan-quota-exceeded": { status: 507, title: "Daily quota of the plan used up" },
  "platform-limit": { status: 507, title: "Subrequest limit or spending limit reached" },
  "repair-refused": { status: 409, title: "Shard was not repaired" },
  "epoch-conflict": { status: 409, title: "Topology has changed" },
  "moves-pending": { status: 409, title: "Slot moves in progress" },
  "nothing-to-change": { status: 409, title: "Nothing to change" },
  "unknown-shard": { status: 422, title: "Unknown shard" },
  "unknown-replica": { status: 422, title: "Unknown replica" },
  "unknown-region": { status: 422, title: "Unknown region" },
  "invalid-change": { status: 422, title: "Invalid topology change" },
  "idempotency-conflict": { status: 422, title: "Idempotency key used for another request" },
  "refused-by-replica": { status: 400, title: "Rejected by the replica" },
  "malformed-import": { status: 422, title: "Invalid export file" },
  "unsupported-import": { status: 422, title: "Unsupported export version" },
  "import-incomplete": { status: 503, title: "Import incomplete" },
  "unknown-outcome": { status: 503, title: "The write may have been applied" },
  unavailable: { status: 503, title: "Shard unavailable" },
  "too-many-streams": { status: 503, title: "Too many open streams" },
  overloaded: { status: 503, title: "Edge or shard overloaded" },
  internal: { status: 500, title: "Internal error" },
} as const satisfies Record<string, { readonly status: number; readonly title: string }>;

export type ProblemSlug = keyof typeof PROBLEMS;

/**
 * A problem to answer with. `slug` names it for programs. `detail` tells a person what was wrong and what was expected.
 */
export interface Problem {
  readonly slug: ProblemSlug;
  readonly detail: string;
  /** Set if this kind of problem is usually temporary, but this one will last until an operator acts. */
  readonly retryable?: false;
}

export const PROBLEM_CONTENT_TYPE = "application/problem+json";
/** The part of `type` before the slug. */
export const PROBLEM_TYPE_PREFIX = "/problems/";

export function problem(slug: ProblemSlug, detail: string): Problem {
  return { slug, detail };
}

/**
 * Removes the words "nothing was changed" from the detail of a refused call. Use it if the same request has made other
 * calls, which may have changed something.
 */
export function withoutUnchanged(detail: string): string {
  return detail.replace(/(; nothing was| before anything was) (changed|done)/, "");
}

export function problemBody(found: Problem, members: object = {}): string {
  const { status, title } = PROBLEMS[found.slug];
  const type = `${PROBLEM_TYPE_PREFIX}${found.slug}`;
  return `${JSON.stringify({ type, title, status, detail: found.detail, retryable: found.retryable, ...members })}\n`;
}

/** The result of parsing part of a request: its value, or the problem to answer with. */
export type Parsed<T> = { readonly ok: true; readonly value: T } | { readonly ok: false; readonly problem: Problem };

export function parsed<T>(value: T): Parsed<T> {
  return { ok: true, value };
}

export function refused<T>(slug: ProblemSlug, detail: string): Parsed<T> {
  return { ok: false, problem: { slug, detail } };
}
