// Pure. Every error that the edge can return, in one table: problem type → HTTP status and title (RFC 9457). `type` is
// a relative reference (section 3.1.1) that ends in the slug, so that clients can compare one word. A problem never
// contains a stack, a token or the name of an object.

/** All problems by slug. The type checker refuses a slug that is missing here. */
export const PROBLEMS = {
  "malformed-key": { status: 400, title: "The key is not acceptable" },
  "malformed-balance": { status: 400, title: "There is no such balance policy" },
  "key-too-long": { status: 414, title: "The key is too long" },
  "unexpected-query": { status: 400, title: "The path has an unexpected query" },
  "malformed-namespace": { status: 400, title: "The namespace is not acceptable" },
  "malformed-tags": { status: 400, title: "The tags are not acceptable" },
  "malformed-metadata": { status: 400, title: "The metadata is not acceptable" },
  "malformed-fill": { status: 400, title: "The fill options are not valid" },
  "malformed-body": { status: 400, title: "The body is not what was expected" },
  "malformed-query": { status: 400, title: "The query is not what was expected" },
  "too-many-keys": { status: 422, title: "There are more keys than one reply may list" },
  "malformed-cursor": { status: 400, title: "The cursor cannot be read" },
  "duplicate-key": { status: 400, title: "The transaction names a key twice" },
  "too-many-operations": { status: 400, title: "The transaction has too many keys or operations" },
  "too-many-shards": { status: 400, title: "The transaction has keys of too many shards" },
  "body-too-large": { status: 413, title: "The body is too large" },
  "range-not-satisfiable": { status: 416, title: "The value has no such range" },
  "malformed-ttl": { status: 400, title: "The time to live is not acceptable" },
  "malformed-consistency": { status: 400, title: "The consistency level is not acceptable" },
  "malformed-bookmark": { status: 400, title: "The bookmark cannot be read" },
  "foreign-bookmark": { status: 400, title: "The bookmark belongs to another cluster" },
  "malformed-condition": { status: 400, title: "The precondition cannot be read" },
  "malformed-idempotency-key": { status: 400, title: "The idempotency key is not acceptable" },
  "malformed-content-type": { status: 400, title: "The content type is not acceptable" },
  "incomplete-body": { status: 400, title: "The body was cut short" },
  "request-timeout": { status: 408, title: "The body arrived too slowly" },
  "value-too-large": { status: 413, title: "The value is too large" },
  "unsupported-encoding": { status: 415, title: "The content coding is not supported" },
  "partial-put": { status: 400, title: "A PUT must replace the whole value" },
  unauthorized: { status: 401, title: "A valid token is needed" },
  forbidden: { status: 403, title: "The token is not allowed to do this" },
  "rate-limited": { status: 429, title: "The token has sent too many requests" },
  "no-token-configured": { status: 503, title: "This deployment has no token and is closed" },
  misconfigured: { status: 500, title: "A setting of this deployment is not valid" },
  "not-found": { status: 404, title: "There is no such key" },
  "unknown-path": { status: 404, title: "There is nothing at this path" },
  "method-not-allowed": { status: 405, title: "The method is not allowed here" },
  "precondition-failed": { status: 412, title: "The precondition does not hold" },
  "not-a-number": { status: 409, title: "The value is not a number of this kind" },
  "out-of-range": { status: 409, title: "The number would leave its range" },
  "fill-refused": { status: 409, title: "The fill came too late" },
  "lock-held": { status: 409, title: "Another holder has the lock" },
  "lock-lost": { status: 412, title: "The lock is no longer held" },
  "transaction-failed": { status: 409, title: "An operation of the transaction failed" },
  "purge-incomplete": { status: 503, title: "Not every shard has purged" },
  "table-full": { status: 429, title: "This caller's share of the shard's table is full" },
  "storage-full": { status: 507, title: "The namespace is full" },
  "epoch-conflict": { status: 409, title: "The topology has changed since" },
  "moves-pending": { status: 409, title: "Slots are still moving" },
  "last-shard": { status: 409, title: "No other shard could own the slots" },
  "shard-not-empty": { status: 409, title: "The shard owns slots" },
  "shard-draining": { status: 409, title: "The shard gets no slots" },
  "move-finished": { status: 409, title: "The slot has moved already" },
  "nothing-to-change": { status: 409, title: "The cluster already has this state" },
  "unknown-shard": { status: 422, title: "There is no such shard" },
  "unknown-replica": { status: 422, title: "The shard has no such replica" },
  "unknown-region": { status: 422, title: "There is no such region" },
  "invalid-change": { status: 422, title: "The change cannot be made" },
  "idempotency-conflict": { status: 422, title: "The idempotency key was used for another request" },
  "refused-by-replica": { status: 400, title: "The replica refused the request" },
  "malformed-import": { status: 422, title: "The file is cut, altered or not an export" },
  "unsupported-import": { status: 422, title: "The file has a newer version" },
  "import-incomplete": { status: 503, title: "The import has stopped before its end" },
  "unknown-outcome": { status: 503, title: "The write may have been applied" },
  unavailable: { status: 503, title: "The shard cannot serve this request now" },
  "too-many-streams": { status: 503, title: "Too many streams are open here" },
  overloaded: { status: 503, title: "The edge or the shard is shedding load" },
  internal: { status: 500, title: "The edge failed" },
} as const satisfies Record<string, { readonly status: number; readonly title: string }>;

export type ProblemSlug = keyof typeof PROBLEMS;

/**
 * A problem to answer with. `slug` names it for programs. `detail` tells a person what was wrong and what was expected.
 */
export interface Problem {
  readonly slug: ProblemSlug;
  readonly detail: string;
}

export const PROBLEM_CONTENT_TYPE = "application/problem+json";
/** The part of `type` before the slug. */
export const PROBLEM_TYPE_PREFIX = "/problems/";

export function problem(slug: ProblemSlug, detail: string): Problem {
  return { slug, detail };
}

export function problemBody(found: Problem, members: object = {}): string {
  const { status, title } = PROBLEMS[found.slug];
  const type = `${PROBLEM_TYPE_PREFIX}${found.slug}`;
  return `${JSON.stringify({ type, title, status, detail: found.detail, ...members })}\n`;
}

/** The result of parsing part of a request: its value, or the problem to answer with. */
export type Parsed<T> = { readonly ok: true; readonly value: T } | { readonly ok: false; readonly problem: Problem };

export function parsed<T>(value: T): Parsed<T> {
  return { ok: true, value };
}

export function refused<T>(slug: ProblemSlug, detail: string): Parsed<T> {
  return { ok: false, problem: { slug, detail } };
}
